{{- include "simian-army.values" . -}}
{{- /* An existing claim is kept even if the ledger moves. */}}
{{- if or (eq (include "simian-army.ledger" .) "volume") (include "simian-army.claimExists" .) }}
{{- /* In the agent's sync wave, because many volumes are bound only once a pod uses them. */}}
{{- $notes := dict "argocd.argoproj.io/sync-options" "Prune=false" "argocd.argoproj.io/sync-wave" "2" }}
{{- $_ := set $notes "argocd.argoproj.io/compare-options" "IgnoreExtraneous" }}
{{- if .Values.ledger.keep }}
{{- $_ := set $notes "helm.sh/resource-policy" "keep" }}
{{- $_ := set $notes "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
{{- end }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ printf "%s-ledger" (include "simian-army.fullname" .) | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" . "annotations" $notes) | nindent 2 }}
spec:
  accessModes: {{ toJson .Values.ledger.accessModes }}
  {{- with .Values.ledger.storageClass }}
  storageClassName: {{ ternary "" . (eq . "-") | quote }}
  {{- end }}
  {{- with .Values.ledger.volumeName }}
  volumeName: {{ . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.ledger.size }}
{{- end }}
