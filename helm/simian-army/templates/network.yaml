{{- include "simian-army.values" . -}}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "simian-army.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "simian-army.selector" . | nindent 6 }}
  policyTypes: [Ingress{{ if .Values.networkPolicy.egress }}, Egress{{ end }}]
  {{- with .Values.networkPolicy.egress }}
  egress:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with list (include "simian-army.port" .) (include "simian-army.apiPort" .) | compact }}
  ingress:
    - ports:
        {{- range . }}
        - port: {{ . }}
        {{- end }}
      {{- with $.Values.networkPolicy.from }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
  {{- end }}
{{- end }}
