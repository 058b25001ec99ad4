# Copies the chart's SQLite ledger into PostgreSQL. Set your own image, fleet name and database URL, and
# follow docs/guides/ledger.md#with-the-chart, which first stops the agent.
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
