{{- include "simian-army.values" . -}}
{{- /* Validates the new configuration before an upgrade stops any agent. The release's Secrets, ConfigMap and accounts are still the old ones, so it uses none of them. */}}
{{- if .Values.validate.enabled }}
{{- $notes := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ printf "%s-validate" (include "simian-army.fullname" .) | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" . "annotations" $notes) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 86400 # Helm never deletes a failed hook, not even on uninstall
  template:
    metadata:
      {{- /* A classic Istio sidecar never exits, so the Job would never complete. */}}
      {{- $labels := merge dict .Values.watchdog.labels (dict "sidecar.istio.io/inject" "false") }}
      {{- include "simian-army.about" (dict "root" . "component" "validate" "labels" $labels "annotations" .Values.watchdog.annotations) | nindent 6 }}
    spec:
      {{- include "simian-army.pod" (dict "root" . "values" .Values.watchdog) | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: validate
          {{- include "simian-army.program" (dict "root" . "resources" .Values.validate.resources) | nindent 10 }}
          args:
            - check
            {{- /* Kubernetes would expand $(NAME) in plain text, and Linux limits each argument to 128 KiB. */}}
            {{- $encoded := include "simian-army.config" . | b64enc }}
            {{- range $start := untilStep 0 (len $encoded) 100000 }}
            - --encoded-config={{ substr $start (add $start 100000 | int) $encoded }}
            {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
