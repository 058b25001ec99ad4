# Installs the agent, the watchdog, their RBAC roles, the configuration, the fleet key and a volume for the ledger.

# To build your own image, run `make push IMAGE=registry.example/team/simian-army:VERSION` in a clone of the repository.
image:
  repository: simian-army      # a published chart sets this to the published image
  tag: ""                      # defaults to the chart's appVersion; ignored if digest (sha256:...) is set
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []           # - name: my-secret
# global.imageRegistry replaces the registry of this image and of the faults' default images.
# global.imagePullSecrets adds to imagePullSecrets.

nameOverride: ""
fullnameOverride: ""

# Added to every object, including those that the agent and its faults create.
commonLabels: {}
commonAnnotations: {}

# The contents of simian.yaml, except `key`, `earlier_keys` and `ledger`, which the chart sets. See docs/reference/configuration.md.
# Do not put secrets here: write ${env:NAME}, and define NAME under env.
config:
  fleet: ""                    # must be unique in the cluster; defaults to the release name
  # dry_run: false             # defaults to true: the agent plans, checks and logs, but changes nothing
  platforms:
    kubernetes:
      context: in-cluster
      # cluster_uid: ...       # required if dry_run is false: kubectl --context CONTEXT get namespace kube-system -o jsonpath='{.metadata.uid}'
      namespaces: ["*"]        # without wildcards, the chart creates a Role in each namespace instead of cluster-wide rules
  # watchdog: {namespace: ...}  # an existing namespace for the watchdog's records; by default the chart creates one
  #                             # change it only while no fault is active
  # console: {start: true}     # the agent serves the console on loopback, for kubectl simian console; {listen: ""} disables it
  # observe: {summaries: true} # a ConfigMap in each namespace, so that engineers can run `kubectl simian why` with the view role
  # journeys: {order: {workload: shop/frontend, steps: [GET /]}}  # see docs/guides/journeys.md
  monkeys: []
  # - name: pods
  #   use: chaos
  #   on: kubernetes
  #   schedule: {every: 2h}
  #   with: {fault: pod-evict}

# The fleet key signs marks, records and the ledger. If you provide none, the watchdog generates one and stores it in a Secret.
key:
  value: ""                    # openssl rand -hex 32
  existingSecret: ""
  secretKey: key
  earlier: []                  # the keys that it replaced, each as {value: KEY} or {existingSecret: NAME, secretKey: key}

# The ledger is an SQLite file on a volume, or a PostgreSQL database if url is set.
# Without a default StorageClass it uses an emptyDir, which allows only dry runs.
ledger:
  # postgresql://simian:${env:DB_PASSWORD}@db.example.com/simian?sslmode=verify-full&sslrootcert=/etc/company/ca.crt, with DB_PASSWORD defined under env
  url: ""
  existingClaim: ""
  size: 1Gi
  storageClass: ""             # empty for the cluster's default, "-" for no StorageClass
  volumeName: ""               # an existing PersistentVolume to use, with storageClass "-"
  accessModes: [ReadWriteOnce]
  keep: true                   # if false, `helm uninstall` and Argo CD delete the claim and the generated key

rights:
  create: true                 # to apply the output of `simian rbac` yourself, set this and both serviceAccounts' create to false
  faults: []                   # additional faults that only game days or `simian inject` use
  owners: []                   # custom resources that own pods, such as {group: argoproj.io, resource: rollouts}
  more:                        # additional ClusterRole rules, such as those for plug-ins
    agent: []
    watchdog: []
    leaver: []

# Lets teams create GameDay objects in their namespaces, using what config.game_day_objects allows. See docs/guides/game-days.md.
gameDays:
  enabled: false
  crd: true                    # install the CustomResourceDefinition; `helm uninstall` keeps it
  aggregate: false             # if true, the built-in edit and admin roles can run game days, and view can read them

# Who may use `kubectl simian` without being an administrator. See docs/guides/operators.md.
operators:
  restricted: false            # limits everyone who may not read the key's Secret; needs config.safety.by_hand.faults
  groups: []                   # add these in a second upgrade, once `kubectl simian check` has seen the policy in force

serviceAccounts:
  agent: {create: true, name: "", annotations: {}}
  watchdog: {create: true, name: "", annotations: {}}

# To use a private CA, mount it, and name its file in a probe's `ca`, the ledger's `sslrootcert`, or the variables
# REQUESTS_CA_BUNDLE (for notifications) and AWS_CA_BUNDLE.
env: []                        # for ${env:NAME} in config: - {name: NAME, valueFrom: {secretKeyRef: ...}}
volumes: []                    # added to all pods, for example for your CA certificates: - {name: company, configMap: {name: company-ca}}
volumeMounts: []               # - {name: company, mountPath: /etc/company, readOnly: true}

agent:
  replicas: 1                  # more than 1 requires ledger.url; one is the leader, and the others stand by
  installedIdentity: ""        # lets Argo CD and `helm template` roll the agents; see docs/reference/chart.md#rolling-updates
  grace: 60                    # termination grace period in seconds; the agent reverts its faults before it exits
  resources:
    requests: {cpu: 50m, memory: 192Mi}
    # The commands of `kubectl simian` share this limit. The default admits five long-running commands, such as `inject`,
    # and two short ones, such as `why`. Any further command waits up to 10 s, and then exits with 3. Commands that stop
    # faults are never refused, and neither are `resume`, `status`, `approve` and a game day's controls.
    limits: {memory: 1792Mi}
  annotations: {}
  labels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}                 # by default, prefers nodes without the watchdog or another agent
  priorityClassName: ""

watchdog:
  grace: 30
  resources:
    requests: {cpu: 25m, memory: 128Mi}
    limits: {memory: 256Mi}
  annotations: {}
  labels: {}
  nodeSelector: {}
  tolerations:                 # reschedule after 30 s instead of 300 s, because faults may be waiting for a revert
    - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
    - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
  affinity: {}                 # by default, prefers nodes without an agent
  priorityClassName: ""

# The pre-upgrade Job. It validates the new configuration, so that a mistake stops the upgrade instead of the agents.
# It mounts no volumes, so turn it off if a volume provides your plug-ins.
validate:
  enabled: true
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 256Mi}

# The pre-delete Job. It halts the fleet, reverts all faults, stops the agent and the watchdog, and deletes the Lease,
# the records, the summaries and the halt ConfigMap.
leave:
  enabled: true
  seconds: 240                 # the Job, and the uninstall, fail if a fault is not reverted within this time
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 256Mi}

# Denies ingress, except to the ports of config.observe and config.serve. `from` restricts who can connect to those.
networkPolicy:
  enabled: true
  from: []                     # - {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}
  # Egress rules; by default, egress is unrestricted. For DNS, the API server, PostgreSQL and Prometheus:
  # - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 443}, {port: 6443}, {port: 5432}, {port: 9090}]
  # Test requests also need the container ports of the workloads that they measure.
  egress: []

# For the Prometheus operator and Grafana. Monitors require config.observe.token to come from a Secret. See docs/guides/monitoring.md#prometheus-and-grafana.
monitoring:
  podMonitor: {enabled: false, labels: {}, interval: ""}      # labels must match your Prometheus selector
  serviceMonitor: {enabled: false, labels: {}, interval: ""}  # an alternative to podMonitor; also creates a Service
  prometheusRule: {enabled: false, labels: {}}
  dashboard: {enabled: false, labels: {grafana_dashboard: "1"}, annotations: {}}

securityContext:               # on OpenShift, 65532 is omitted so that the namespace's assigned IDs apply
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
