# A Canary that advances one step for each `pass` from Simian Army, and is rolled back on `fail`. See docs/guides/releases.md#judge-canaries.
# Requires Flagger 1.34 or later. Replace SECRET with the `secret` of the comparison `web` in simian.yaml.
# For blue-green releases and A/B tests, add the hook `confirm-promotion`.
# By default, the judge compares the Canary's name, NAME, with NAME-primary. If targetRef has another name, every hook
# needs the `metadata` that is shown below.
apiVersion: flagger.app/v1beta1
kind: Canary
metadata:
  name: web
spec:
  targetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  service:
    port: 8080
  analysis:
    interval: 30s
    threshold: 5
    stepWeight: 25
    maxWeight: 50
    webhooks:
      # Flagger also needs a `pass` before the first step, when the canary has no users yet. This hook generates load
      # until then. Later steps are judged on real traffic.
      - name: first-requests
        type: pre-rollout
        url: http://flagger-loadtester.flagger-system/
        metadata: {cmd: "hey -z 1m -q 10 -c 2 http://web-canary.shop:8080/"}
      - name: judge-passes
        type: confirm-traffic-increase
        url: http://army-simian-army-api.simian-army:9106/v1/flagger/web/SECRET/confirm-traffic-increase
        timeout: 10s
        muteAlert: true
        metadata: {new: web, old: web-primary} # named after targetRef, not after the Canary
      - name: judge-fails
        type: rollback
        url: http://army-simian-army-api.simian-army:9106/v1/flagger/web/SECRET/rollback
        timeout: 10s
        metadata: {new: web, old: web-primary}
