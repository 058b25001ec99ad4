{{- include "simian-army.values" . -}}
{{- /* Reject settings that the agent would reject at startup, before an upgrade stops the old agent. */}}
{{- $kubernetes := dig "platforms" "kubernetes" dict .Values.config }}
{{- if and $kubernetes (not $kubernetes.cluster_uid) (not (include "simian-army.dryRun" .)) }}
{{- fail "config.dry_run: false needs config.platforms.kubernetes.cluster_uid. To get it, run: kubectl --context CONTEXT get namespace kube-system -o jsonpath='{.metadata.uid}'" }}
{{- end }}
{{- if and (include "simian-army.port" .) (not .Values.config.observe.token) }}
{{- fail "config.observe.listen accepts connections from other pods, which needs config.observe.token: set it to ${env:NAME}, and define NAME under env" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ printf "%s-config" (include "simian-army.fullname" .) | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" .) | nindent 2 }}
data:
  simian.yaml: |
    {{- include "simian-army.config" . | nindent 4 }}
  revert.yaml: |
    {{- include "simian-army.revertConfig" . | nindent 4 }}
