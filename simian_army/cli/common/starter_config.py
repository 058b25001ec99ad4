"""The text of the configuration that `simian init` writes."""

import json
import shlex
from string import Template

from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.settings import IN_CLUSTER

COMMENT_COLUMN = 26
"""The width of a platform's settings in the templates, which aligns their comments with the others."""

FLEET = Template("""\
# Simian Army configuration. In a dry run, faults are planned, checked and logged, but change nothing.
# While the fleet's `dry_run` is false, `simian inject`, game days and any monkey without `dry_run: true` are live.
fleet: my-fleet                # any name; it labels everything that Simian Army writes
$fleet_dry_run # true makes everything a dry run, even faults by hand
timezone: UTC                  # for schedules and blackouts, for example Europe/Berlin
ledger: sqlite:///simian.db
key: $${file:simian.key}        # signs the ledger and fault annotations or tags; back it up
platforms:
${platforms}\
  # toxiproxy: {endpoints: ["http://127.0.0.1:8474"], opt_in: [shop-*]}
safety:
  blackouts:                   # no faults at these times
    - {weekdays: [sat, sun]}
    - {daily: "17:00-09:00"}
  budget: {concurrent: 3, per_day: 60, per_group: 1, max_percent: 34, at_least_one: true, cooldown: 1h}
  waivable: [cooldown, hours]  # a person may lift the cooldown or these blackouts once, with --waive and --reason
  by_hand:                     # limits for `simian inject`, the console and game days' `fault` steps
    max_hold: 1h
    # faults: [pod-evict, pod-delete, service-latency]    # without this list, all faults are allowed
    # approval: {expires: 1h}  # each fault waits for approval; Kubernetes only
  min_age: 0s
${safety}\
  quorum:
${quorum}\
monkeys:
${monkeys}\
# Notifications when a fault starts or fails; `simian check --notify` sends a test message
# notices:
#   - {use: apprise, on: [injected, judged, stuck, halted, pending], with: {urls: ["$${env:SLACK_URL}"]}}
""")

KUBERNETES_PLATFORM = Template("""\
  kubernetes:
    $context # as in `kubectl config get-contexts`, or in-cluster
    $cluster_uid # required when dry_run is false; `simian check` prints it
    namespaces: ["*"]          # names or patterns; prefix one with ! to exclude it
    # proxy_pods: {sidecar: "registry.example.com/simian-army:TAG"}    # your Simian Army image, for the latency monkey
""")

KUBERNETES_SAFETY = """\
  protected: [kube-system, kube-public, kube-node-lease]
  max_tolerance: 30s           # the most that a workload's simian-army/timeout and simian-army/tolerance may allow
"""

KUBERNETES_QUORUM = """\
    hpa: false                 # like a node drain, ignore an autoscaler's minReplicas
"""

KUBERNETES_MONKEYS = Template("""\
  # Chaos: evict one pod at a time, from each workload that has opted in. To opt in:
  #   $kubectl -n NAMESPACE label deployment NAME simian-army/chaos=enabled
  - name: pods
    use: chaos
    on: kubernetes
    $dry_run # while this is true, the monkey only logs what it would do
    schedule: {cron: "*/10 9-14 * * mon-fri"}    # 36 runs a day; the rest of `per_day` is for faults by hand
    budget:
      cooldown: 4d             # at most two evictions a week for each workload
      due_after: 14d           # a workload that has waited this long goes first
    with: {fault: pod-evict, mode: {fixed: 1}}    # or, for a zone: {fault: zone-outage, params: {partial: true}}
    # From inside the cluster, the workload and its opted-in callers get test requests. Give each one a route:
    #   $kubectl -n NAMESPACE annotate deployment NAME simian-army/request=/PATH
  # Conformity: report workloads that would not survive a fault. It changes nothing, and needs no label.
  - {name: rules, use: conformity, on: kubernetes, schedule: {cron: "0 8 * * mon-fri"}}
  # Latency: slow down one Service a day, for all its callers. Set `proxy_pods` above. To opt in:
  #   $kubectl -n NAMESPACE label service/NAME deployment/NAME simian-army/latency=enabled
  # The agent must run inside the cluster. Each caller to test needs both labels, and a route that calls the Service:
  #   $kubectl -n NAMESPACE label deployment CALLER simian-army/latency=enabled simian-army/chaos=enabled
  #   $kubectl -n NAMESPACE annotate deployment CALLER simian-army/request=/PATH
  # - name: slow
  #   use: latency
  #   on: kubernetes
  #   dry_run: $is_dry_run
  #   schedule: {cron: "0 16 * * mon-fri"}    # more than the fleet's cooldown after the last run of `pods`
  #   hold: 5m
  #   restart_callers: true    # restart those callers, because existing connections are not delayed
  #   with: {latency: 300ms}
  # Repeat `simian test` on each opted-in workload, on an extra pod that gets no traffic.
  # To opt in a workload that has no queue consumers or cron jobs, or switches them off when SIMIAN_TEST=1 is set:
  #   $kubectl -n NAMESPACE label deployment NAME simian-army/resilience=enabled
  #   $kubectl -n NAMESPACE annotate deployment NAME 'simian-army/test-env={}'
  # - {name: tests, use: resilience, on: kubernetes, dry_run: $is_dry_run, schedule: {every: 30m}}
""")

AWS_PLATFORM = Template("""\
  aws:
    $regions # where to look for targets
    $accounts # credentials for any other account are refused
    load_balancer_metrics: true    # judge faults by real requests; this takes minutes, and CloudWatch bills the reads
    # profile: NAME            # without it, credentials are found as by the AWS CLI
""")

AWS_QUORUM = """\
    min_size: true             # set to false to allow faults on Auto Scaling groups that are at their minimum size
"""

AWS_MONKEYS = Template("""\
  # Chaos: every 2 hours, terminate one instance of an Auto Scaling group that has opted in. To opt in:
  #   $opt_in
  - name: instances
    use: chaos
    on: aws
    $dry_run # while this is true, the monkey only logs what it would do
    schedule: {every: 2h}
    with: {fault: instance-terminate, mode: {fixed: 1}}
  # Conformity: report resources that would not survive a fault. It changes nothing, and needs no tag.
  - name: aws-rules
    use: conformity
    on: aws
    schedule: {cron: "0 8 * * mon-fri"}
    select: {kinds: [asg, instance, service, database, cache]}
""")


class Cluster(Value):
    """The cluster of a new configuration. The defaults are placeholders for the user to replace."""

    context: str = "my-context"
    uid: str = ""

    @property
    def kubectl(self) -> str:
        """The start of a kubectl command for this cluster."""
        return "kubectl" if self.context == IN_CLUSTER else f"kubectl --context {shlex.quote(self.context)}"


class Account(Value):
    """The AWS account and region of a new configuration."""

    id: str
    region: str

    @property
    def opt_in_command(self) -> str:
        """The command that opts the Auto Scaling group NAME in to the chaos monkey."""
        group = "ResourceType=auto-scaling-group,ResourceId=NAME"
        tag = "Key=simian-army/chaos,Value=enabled,PropagateAtLaunch=false"
        return f"aws autoscaling create-or-update-tags --region {self.region} --tags {group},{tag}"


def starter_config(cluster: Cluster | None, account: Account | None, *, live: bool) -> str:
    """Return the text of a configuration for the cluster, the account, or both.

    Faults by hand are real, unless the cluster is a placeholder. Scheduled faults are real only with ``live``.
    """
    dry_run = _setting("dry_run", not live)
    platforms = ""
    safety = ""
    monkeys = ""
    quorum = ""
    if cluster:
        platforms += KUBERNETES_PLATFORM.substitute(
            context=_setting("context", cluster.context),
            cluster_uid=_setting("cluster_uid", cluster.uid or None),
        )
        safety += KUBERNETES_SAFETY
        quorum += KUBERNETES_QUORUM
        monkeys += KUBERNETES_MONKEYS.substitute(
            kubectl=cluster.kubectl, dry_run=dry_run, is_dry_run=json.dumps(not live)
        )
    if account:
        platforms += AWS_PLATFORM.substitute(
            regions=_setting("regions", [account.region]),
            accounts=_setting("accounts", [account.id]),
        )
        quorum += AWS_QUORUM
        monkeys += AWS_MONKEYS.substitute(opt_in=account.opt_in_command, dry_run=dry_run)
    fleet_dry_run = _setting("dry_run", cluster == Cluster()).ljust(COMMENT_COLUMN + 4)  # this key is not indented
    return FLEET.substitute(
        fleet_dry_run=fleet_dry_run, platforms=platforms, safety=safety, quorum=quorum, monkeys=monkeys
    )


def is_placeholder(content: bytes) -> bool:
    """Return True if plain `simian init` wrote this file, and it has not been edited since."""
    return content == starter_config(Cluster(), None, live=False).encode()


def _setting(key: str, value: object) -> str:
    """Return a YAML setting, commented out if its value is unknown."""
    # JSON is valid YAML, and keeps a name such as `123` or `no` a string.
    text = f"# {key}: ..." if value is None else f"{key}: {json.dumps(value)}"
    return text.ljust(COMMENT_COLUMN)
