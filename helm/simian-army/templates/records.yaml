{{- include "simian-army.values" . -}}
{{- /* The agent and the watchdog can read every Secret in the records' namespace, so the records get their own. Some clusters copy Secrets to every namespace. */}}
{{- if include "simian-army.ownsRecords" . }}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ include "simian-army.records" . | quote }}
  {{- include "simian-army.about" (dict "root" . "labels" (dict "pod-security.kubernetes.io/enforce" "restricted")) | nindent 2 }}
{{- end }}
