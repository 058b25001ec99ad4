# Polls Simian Army every 30 s to check whether the canary is worse than the stable release. See docs/guides/releases.md#judge-canaries.
# `pass` continues the rollout and `fail` aborts it. After 15 minutes without either, the rollout pauses.
# Use it as a step, never as a background analysis: that would stop at the first `pass`, and Argo Rollouts treats a
# background analysis that is still inconclusive when the rollout ends as successful.
apiVersion: argoproj.io/v1alpha1
kind: AnalysisTemplate
metadata:
  name: simian-army
spec:
  args:
    - name: comparison # a name under `comparisons` in simian.yaml
    - name: new
    - name: old
    - name: namespace # for $namespace in the comparison's queries
      value: ""
    - name: step
      value: ""
    - name: url # for the Helm release `army` in the namespace `simian-army`
      value: http://army-simian-army-api.simian-army:9106
    - name: secret
      valueFrom:
        secretKeyRef: {name: simian-army-judge, key: secret}
  metrics:
    - name: judge
      successCondition: result startsWith "pass:"
      failureCondition: result startsWith "fail:"
      interval: 30s
      count: 31 # verdicts; errors do not count
      inconclusiveLimit: 30 # one less than count. By default, the first `inconclusive` pauses the rollout
      consecutiveSuccessLimit: 1 # the first `pass` ends the analysis; requires Argo Rollouts 1.8
      failureLimit: 0 # the first `fail` aborts the rollout
      consecutiveErrorLimit: 360 # aborts the rollout if the judge is unreachable for an hour. The default allows 50 s
      provider:
        web:
          url: "{{args.url}}/v1/comparisons/{{args.comparison}}?new={{args.new}}&old={{args.old}}&namespace={{args.namespace}}&step={{args.step}}&timeout=8"
          timeoutSeconds: 10 # longer than the timeout in the URL
          headers:
            - {key: Authorization, value: "Bearer {{args.secret}}"}
          jsonPath: "{$.summary}"
