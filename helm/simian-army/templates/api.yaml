{{- include "simian-army.values" . -}}
{{- with include "simian-army.apiPort" . }}
{{- if not $.Values.config.serve.token }}
{{- fail "config.comparisons and config.serve accept connections from other pods, which needs config.serve.token: set it to ${env:NAME}, and define NAME under env" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ printf "%s-api" (include "simian-army.fullname" $) | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" $ "component" "agent") | nindent 2 }}
spec:
  publishNotReadyAddresses: true # an agent whose ledger is down still compares releases
  sessionAffinity: ClientIP # each agent tracks the steps of the rollouts that poll it
  selector:
    {{- include "simian-army.selector" $ | nindent 4 }}
    app.kubernetes.io/component: agent
  ports:
    - name: api
      port: {{ . }}
      targetPort: api
{{- end }}
