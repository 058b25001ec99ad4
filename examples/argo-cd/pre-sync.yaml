# Blocks an Argo CD sync while the workload has an active fault or a failed run to analyse. See docs/guides/releases.md#argo-cd.
# Add it to the application's manifests, and set WORKLOAD and SIMIAN_URL. The Secret must exist in its namespace before
# the first sync.
apiVersion: batch/v1
kind: Job
metadata:
  name: web-ready
  annotations:
    argocd.argoproj.io/hook: PreSync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation  # keeps the log until the next sync
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 900  # longer than WAIT_SECONDS; also covers a pod that cannot start
  template:
    metadata:
      labels:
        simian-army/opt-out: "true"
        sidecar.istio.io/inject: "false"  # a classic sidecar never exits, so the Job would never complete
      annotations:
        linkerd.io/inject: disabled
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: ready
          image: curlimages/curl:8.11.1
          env:
            - {name: WORKLOAD, value: shop/web}  # NAMESPACE/NAME
            - {name: ALLOW_NEW, value: "false"}  # "true" for a first release, which is not in the ledger yet
            - {name: WAIT_SECONDS, value: "600"}
            - {name: SIMIAN_URL, value: "http://army-simian-army-api.simian-army:9106"}
            - name: SIMIAN_TOKEN
              valueFrom:
                secretKeyRef: {name: simian-army-api, key: token}
          command:
            - sh
            - -c
            - |
              end=$(( $(date +%s) + WAIT_SECONDS ))
              while true; do
                # pass the token on stdin to keep it out of the process list
                answer=$(printf 'Authorization: Bearer %s' "$SIMIAN_TOKEN" |
                  curl --silent --show-error --max-time 30 --header @- --write-out ' HTTP %{http_code}' \
                    "$SIMIAN_URL/v1/ready/$WORKLOAD?allow_new=$ALLOW_NEW")
                printf '%s\n' "$answer"
                case "$answer" in
                  *" HTTP 200") exit 0 ;;
                  *" HTTP 409" | *" HTTP 429" | *" HTTP 503" | *" HTTP 000") ;;  # not ready, busy, unknown, no response
                  *) exit 1 ;;
                esac
                [ "$(date +%s)" -lt "$end" ] || exit 1
                sleep 10
              done
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 64Mi}
