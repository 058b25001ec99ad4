{{- include "simian-army.values" . -}}
{{- $ownSecret := printf "%s-key" (include "simian-army.fullname" .) }}
{{- $values := dict }}
{{- $keepsOwnSecret := false }}
{{- range $number, $earlier := .Values.key.earlier }}
  {{- with $earlier.value }}{{ $_ := set $values (printf "key-%d" $number) . }}{{ end }}
  {{- if eq (toString $earlier.existingSecret) $ownSecret }}{{ $keepsOwnSecret = true }}{{ end }}
{{- end }}
{{- if $values }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ printf "%s-earlier-keys" (include "simian-army.fullname" .) | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" .) | nindent 2 }}
type: Opaque
stringData:
  {{- toYaml $values | nindent 2 }}
{{- end }}
{{- if $keepsOwnSecret }}
{{- if not .Values.key.existingSecret }}
{{- fail (printf "key.earlier names the Secret %s, which the chart also uses for the new key: put the new key in another Secret, and set key.existingSecret" $ownSecret) }}
{{- end }}
---
{{- /* The chart's own Secret holds an earlier key. Without this object, an upgrade or a GitOps tool could delete it. */}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $ownSecret | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" . "annotations" (dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Delete=false")) | nindent 2 }}
type: Opaque
{{- end }}
