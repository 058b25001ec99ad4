{{- include "simian-army.values" . -}}
{{- $config := include "simian-army.revertConfig" . -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ printf "%s-watchdog" (include "simian-army.fullname" .) | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- /* Argo CD waits for each wave to be healthy: the watchdog goes first, because it generates the agent's key */}}
  {{- include "simian-army.about" (dict "root" . "component" "watchdog" "annotations" (dict "argocd.argoproj.io/sync-wave" "1")) | nindent 2 }}
spec:
  replicas: 1
  strategy:
    type: Recreate # two would be harmless, but when one stops it reports that no watchdog is running
  selector:
    matchLabels:
      {{- include "simian-army.selector" . | nindent 6 }}
      app.kubernetes.io/component: watchdog
  template:
    metadata:
      {{- $notes := dict "simian-army/config" (printf "%s\n%s" $config (toJson .Values.key) | sha256sum) }}
      {{- $_ := set $notes "cluster-autoscaler.kubernetes.io/safe-to-evict" "true" }}
      {{- include "simian-army.about" (dict "root" . "component" "watchdog" "labels" .Values.watchdog.labels "annotations" (merge dict .Values.watchdog.annotations $notes)) | nindent 6 }}
    spec:
      {{- include "simian-army.pod" (dict "root" . "values" .Values.watchdog "account" (include "simian-army.watchdog" .) "apart" true) | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.watchdog.grace }}
      {{- if include "simian-army.makesKey" . }}
      initContainers:
        - name: key
          {{- include "simian-army.container" (dict "root" . "config" "" "resources" .Values.watchdog.resources "withoutKey" true) | nindent 10 }}
          args:
            - init
            - --key-secret
            - {{ printf "%s/%v" (include "simian-army.secret" .) .Values.key.secretKey | quote }}
            {{- if include "simian-army.ownsRecords" . }}
            - --copy-in
            - {{ include "simian-army.records" . | quote }}
            {{- end }}
          volumeMounts:
            {{- include "simian-army.mounts" . | nindent 12 }}
      {{- end }}
      containers:
        - name: watchdog
          {{- include "simian-army.container" (dict "root" . "config" $config "resources" .Values.watchdog.resources) | nindent 10 }}
          args: [watchdog, -c, /etc/simian-army/revert.yaml, --beat, /tmp/beat]
          {{- $heartbeat := list "/tmp/beat" "--beat" "/tmp/beat" }}
          {{- include "simian-army.probes" (dict "liveness" $heartbeat "readiness" $heartbeat) | nindent 10 }}
          volumeMounts:
            - name: config
              mountPath: /etc/simian-army
              readOnly: true
            {{- include "simian-army.mounts" . | nindent 12 }}
      volumes:
        {{- include "simian-army.volumes" . | nindent 8 }}
