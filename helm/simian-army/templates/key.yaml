{{- include "simian-army.values" . -}}
{{- if not .Values.key.existingSecret }}
{{- /* Without a value, the watchdog generates the key once. A template would generate a new one on each Argo CD sync. */}}
{{- $secret := include "simian-army.secret" . }}
{{- $keep := include "simian-army.keepsKey" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- /* a ledger that outlives the release can only be opened with this key */}}
  {{- include "simian-army.about" (dict "root" . "annotations" (ternary (dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Delete=false") dict (not (empty $keep)))) | nindent 2 }}
type: Opaque
{{- if .Values.key.value }}
{{- /* Not `data`: Helm would delete the key once key.value is unset. GitOps tools compare stringData with the stored data. */}}
stringData:
  {{ .Values.key.secretKey }}: {{ .Values.key.value | quote }}
{{- else }}
{{- if not .Values.rights.create }}
{{- fail "set key.value (openssl rand -hex 32) or key.existingSecret: with rights.create: false, the watchdog has no permission to store a generated key" }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $secret | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" .) | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ $secret | quote }}]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $secret | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" .) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $secret | quote }}
subjects:
  - kind: ServiceAccount
    name: {{ include "simian-army.watchdog" . | quote }}
    namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- end }}
