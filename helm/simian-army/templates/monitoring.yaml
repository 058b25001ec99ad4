{{- include "simian-army.values" . -}}
{{- $name := include "simian-army.fullname" . }}
{{- $monitoring := .Values.monitoring }}
{{- $agents := include "simian-army.selector" . | fromYaml | merge (dict "app.kubernetes.io/component" "agent") }}
{{- if include "simian-army.isScraped" . }}
{{- if and $monitoring.podMonitor.enabled $monitoring.serviceMonitor.enabled }}
{{- fail "enable monitoring.podMonitor or monitoring.serviceMonitor, not both: Prometheus would scrape each agent twice" }}
{{- end }}
{{- if not (include "simian-army.port" .) }}
{{- fail "Prometheus cannot reach config.observe.listen: remove it, or set it to [::]:9105" }}
{{- end }}
{{- $token := include "simian-army.tokenSecret" . | fromYaml }}
{{- if not $token }}
{{- fail "Prometheus reads the metrics token from a Secret: set config.observe.token to ${env:NAME}, and define NAME under env with valueFrom.secretKeyRef" }}
{{- end }}
{{- $kind := ternary "PodMonitor" "ServiceMonitor" $monitoring.podMonitor.enabled }}
{{- $monitor := ternary $monitoring.podMonitor $monitoring.serviceMonitor $monitoring.podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: {{ $kind }}
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" . "labels" $monitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- toYaml $agents | nindent 6 }}
  {{ ternary "podMetricsEndpoints" "endpoints" $monitoring.podMonitor.enabled }}:
    - port: metrics
      honorLabels: true # `namespace` is that of a fault
      {{- with $monitor.interval }}
      interval: {{ . }}
      {{- end }}
      authorization:
        credentials:
          {{- toYaml $token | nindent 10 }}
{{- end }}
{{- if $monitoring.serviceMonitor.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ printf "%s-metrics" $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" . "component" "agent") | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- toYaml $agents | nindent 4 }}
  ports:
    - name: metrics
      port: {{ include "simian-army.port" . }}
      targetPort: metrics
{{- end }}
{{- if $monitoring.prometheusRule.enabled }}
{{- $fleet := .Values.config.fleet }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" . "labels" $monitoring.prometheusRule.labels) | nindent 2 }}
spec:
  {{- .Files.Get "files/alerts.yaml" | replace `fleet=~".+"` (printf "fleet=%q" $fleet) | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- if $monitoring.dashboard.enabled }}
{{- /* Grafana stops provisioning if two dashboards have the same uid or title, and its sidecar names files by their key. */}}
{{- $release := printf "%s/%s" .Release.Namespace .Release.Name }}
{{- $uid := printf "simian-army-%s" (sha256sum $release | trunc 12) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ printf "%s-dashboard" $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" . "labels" $monitoring.dashboard.labels "annotations" $monitoring.dashboard.annotations) | nindent 2 }}
data:
  {{ $uid }}.json: |
    {{- .Files.Get "files/dashboard.json"
      | replace `"uid": "simian-army"` (printf `"uid": %q` $uid)
      | replace "/d/simian-army?" (printf "/d/%s?" $uid)
      | replace `"title": "Simian Army"` (printf `"title": "Simian Army (%s)"` $release)
      | nindent 4 }}
{{- end }}
