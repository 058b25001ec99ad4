{{- include "simian-army.values" . -}}
{{- $config := include "simian-army.config" . -}}
{{- $ledger := include "simian-army.ledger" . -}}
{{- $name := printf "%s-agent" (include "simian-army.fullname" .) -}}
{{- $identity := include "simian-army.identity" . -}}
{{- /* `helm template` and Argo CD cannot look it up. A value that is outdated only stops the rolling updates. */ -}}
{{- $installedIdentity := dig "metadata" "annotations" "simian-army/identity" .Values.agent.installedIdentity (lookup "apps/v1" "Deployment" .Release.Namespace $name) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- /* Argo CD deletes the highest wave first and waits for its pods: the agent reverts its faults while it still has permissions */}}
  {{- include "simian-army.about" (dict "root" . "component" "agent" "annotations" (dict "argocd.argoproj.io/sync-wave" "2" "simian-army/identity" $identity)) | nindent 2 }}
spec:
  {{- if and (gt (int .Values.agent.replicas) 1) (ne $ledger "postgresql") }}
  {{- fail "agent.replicas above 1 needs ledger.url, because agents cannot share an SQLite ledger" }}
  {{- end }}
  replicas: {{ .Values.agent.replicas }}
  strategy:
    {{- if and (eq $ledger "postgresql") (eq $identity $installedIdentity) }}
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
    {{- else }}
    type: Recreate # old and new agents might not share a ledger and a leader
    {{- end }}
  selector:
    matchLabels:
      {{- include "simian-army.selector" . | nindent 6 }}
      app.kubernetes.io/component: agent
  template:
    metadata:
      {{- $notes := dict "simian-army/config" (printf "%s\n%s" $config (toJson .Values.key) | sha256sum) }}
      {{- $_ := set $notes "cluster-autoscaler.kubernetes.io/safe-to-evict" "true" }}
      {{- include "simian-army.about" (dict "root" . "component" "agent" "labels" .Values.agent.labels "annotations" (merge dict .Values.agent.annotations $notes)) | nindent 6 }}
    spec:
      {{- include "simian-army.pod" (dict "root" . "values" .Values.agent "account" (include "simian-army.agent" .) "apart" true) | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.agent.grace }}
      containers:
        - name: agent
          {{- include "simian-army.container" (dict "root" . "config" $config "resources" .Values.agent.resources "healthDir" "/tmp") | nindent 10 }}
          args: [run, -c, /etc/simian-army/simian.yaml]
          workingDir: /etc/simian-army # so commands that people run here find simian.yaml without -c
          {{- if or (include "simian-army.port" .) (include "simian-army.apiPort" .) }}
          ports:
            {{- with include "simian-army.port" . }}
            - name: metrics
              containerPort: {{ . }}
            {{- end }}
            {{- with include "simian-army.apiPort" . }}
            - name: api
              containerPort: {{ . }}
            {{- end }}
          {{- end }}
          {{- $liveness := list "/tmp/healthz" "-c" "/etc/simian-army/simian.yaml" }}
          {{- $readiness := list "/tmp/readyz" "--ready" "-c" "/etc/simian-army/simian.yaml" }}
          {{- include "simian-army.probes" (dict "liveness" $liveness "readiness" $readiness) | nindent 10 }}
          volumeMounts:
            {{- if eq $ledger "postgresql" }}
            - name: ledger # the agent writes next to its configuration, see docs/guides/ledger.md#postgresql
              mountPath: /etc/simian-army
            - name: config
              mountPath: /etc/simian-army/simian.yaml
              subPath: simian.yaml
              readOnly: true
            {{- else }}
            - name: config
              mountPath: /etc/simian-army
              readOnly: true
            {{- end }}
            - name: ledger
              mountPath: /var/lib/simian-army
            {{- include "simian-army.mounts" . | nindent 12 }}
      volumes:
        - name: ledger
          {{- if has $ledger (list "claim" "volume") }}
          persistentVolumeClaim:
            claimName: {{ default (printf "%s-ledger" (include "simian-army.fullname" .)) .Values.ledger.existingClaim | quote }}
          {{- else }}
          emptyDir:
            sizeLimit: {{ ternary "64Mi" .Values.ledger.size (eq $ledger "postgresql") }}
          {{- end }}
        {{- include "simian-army.volumes" . | nindent 8 }}
