{{- include "simian-army.values" . -}}
{{- /* `helm test`: `simian check` with the agent's account and configuration, and a separate ledger. */}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ printf "%s-test" (include "simian-army.fullname" .) | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- $notes := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- /* A classic Istio sidecar never exits, so the test would never complete. */}}
  {{- $labels := merge dict .Values.agent.labels (dict "sidecar.istio.io/inject" "false") }}
  {{- include "simian-army.about" (dict "root" . "component" "test" "labels" $labels "annotations" (merge dict $notes .Values.agent.annotations)) | nindent 2 }}
spec:
  {{- include "simian-army.pod" (dict "root" . "values" .Values.agent "account" (include "simian-army.agent" .)) | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: check
      {{- include "simian-army.container" (dict "root" . "config" (include "simian-army.config" .) "resources" .Values.agent.resources) | nindent 6 }}
      args: [check, -c, /etc/simian-army/simian.yaml]
      volumeMounts:
        - name: ledger
          mountPath: /etc/simian-army
        - name: config
          mountPath: /etc/simian-army/simian.yaml
          subPath: simian.yaml
          readOnly: true
        - name: ledger
          mountPath: /var/lib/simian-army
        {{- include "simian-army.mounts" . | nindent 8 }}
  volumes:
    - name: ledger
      emptyDir:
        sizeLimit: 64Mi
    {{- include "simian-army.volumes" . | nindent 4 }}
