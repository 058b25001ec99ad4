{{- include "simian-army.values" . -}}
{{- if gt (int .Values.agent.replicas) 1 }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ printf "%s-agent" (include "simian-army.fullname" .) | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" . "component" "agent") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "simian-army.selector" . | nindent 6 }}
      app.kubernetes.io/component: agent
{{- end }}
