# Copies the chart's SQLite ledger into PostgreSQL. See docs/guides/ledger.md#move-to-another-ledger.
#
# 1. Save this file as copy.yaml, with your own image, fleet name and database URL. Do not set the chart's ledger.url yet.
# 2. Pause any GitOps tool that would restart the agent. Then stop the agent, and start the copy once its pod is gone:
#
#    kubectl --context my-context -n simian-army scale deployment army-simian-army-agent --replicas 0
#    kubectl --context my-context -n simian-army wait --for delete pod -l app.kubernetes.io/component=agent --timeout 5m
#    kubectl --context my-context -n simian-army apply -f copy.yaml
#
# 3. When the pod's log reports that the events were copied and verified, delete the pod and its ConfigMap.
# 4. Set ledger.url, and run `helm upgrade`, with --force-conflicts on Helm 4.
apiVersion: v1
kind: ConfigMap
metadata: {name: ledger-copy}
data:
  simian.yaml: |
    fleet: army
    key: ${env:SIMIAN_KEY}
    ledger: postgresql://simian:${env:SIMIAN_DB_PASSWORD}@db.example.com/simian
    platforms: {kubernetes: {context: in-cluster}}
---
apiVersion: v1
kind: Pod
metadata: {name: ledger-copy}
spec:
  restartPolicy: Never
  serviceAccountName: army-simian-army-agent
  securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: copy
      image: registry.example.com/simian-army:0.2.0
      args: [audit, copy, -c, /work/simian.yaml, --from, "sqlite:////old/simian.db"]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      env:
        - {name: SIMIAN_KEY, valueFrom: {secretKeyRef: {name: army-simian-army-key, key: key}}}
        - {name: SIMIAN_DB_PASSWORD, valueFrom: {secretKeyRef: {name: database, key: password}}}
      volumeMounts:
        - {name: old, mountPath: /old}
        - {name: work, mountPath: /work}
        - {name: config, mountPath: /work/simian.yaml, subPath: simian.yaml}
  volumes:
    - {name: old, persistentVolumeClaim: {claimName: army-simian-army-ledger}}
    - {name: work, emptyDir: {}}
    - {name: config, configMap: {name: ledger-copy}}
