{{- include "simian-army.values" . -}}
{{- if .Values.leave.enabled }}
{{- $notes := dict "helm.sh/hook" "pre-delete" "helm.sh/hook-weight" "-5" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $name := include "simian-army.leaver" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" . "annotations" (merge dict $notes .Values.serviceAccounts.watchdog.annotations)) | nindent 2 }}
automountServiceAccountToken: false
{{- if .Values.rights.create }}
{{- include "simian-army.roles" (dict "root" . "who" "leaver" "account" $name "annotations" $notes) }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "simian-army.about" (dict "root" . "annotations" (merge (dict "helm.sh/hook-weight" "0") $notes)) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add .Values.leave.seconds 60 }}
  template:
    metadata:
      {{- /* A classic Istio sidecar never exits, so the Job would never complete. */}}
      {{- $labels := merge dict .Values.watchdog.labels (dict "sidecar.istio.io/inject" "false") }}
      {{- include "simian-army.about" (dict "root" . "component" "leaver" "labels" $labels "annotations" .Values.watchdog.annotations) | nindent 6 }}
    spec:
      {{- include "simian-army.pod" (dict "root" . "values" .Values.watchdog "account" $name) | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: leaver
          {{- include "simian-army.container" (dict "root" . "config" (include "simian-army.revertConfig" .) "resources" .Values.leave.resources) | nindent 10 }}
          args:
            - leave
            - -c
            - /etc/simian-army/revert.yaml
            - --seconds
            - {{ .Values.leave.seconds | quote }}
            - --agent
            - {{ printf "%s-agent" (include "simian-army.fullname" .) | quote }}
            - --watchdog
            - {{ printf "%s-watchdog" (include "simian-army.fullname" .) | quote }}
            - --reason
            - {{ printf "helm uninstall %s" .Release.Name | quote }}
            - --json
          volumeMounts:
            - name: config
              mountPath: /etc/simian-army
              readOnly: true
            {{- include "simian-army.mounts" . | nindent 12 }}
      volumes:
        {{- include "simian-army.volumes" . | nindent 8 }}
{{- end }}
