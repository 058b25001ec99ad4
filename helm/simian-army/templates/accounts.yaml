{{- include "simian-army.values" . -}}
{{- range $who := list "agent" "watchdog" }}
{{- $account := get $.Values.serviceAccounts $who }}
{{- if $account.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include (printf "simian-army.%s" $who) $ | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" $ "annotations" $account.annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
{{- end }}
