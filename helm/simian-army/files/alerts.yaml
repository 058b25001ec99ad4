# Prometheus rules for all fleets. The chart's PrometheusRule narrows `fleet=~".+"` to the release's own fleet, so that
# two releases do not alert on each other's agents. `make docs` lists the rules in docs/guides/monitoring.md.
groups:
  - name: simian-army
    rules:
      - alert: SimianFaultStuck
        expr: simian_stuck_faults * on (job, instance) group_left (fleet) simian_build_info{fleet=~".+"} > 0
        labels: {severity: critical}
        annotations:
          summary: A fault cannot be reverted.
          runbook: docs/guides/recovery.md#something-is-still-broken
      - alert: SimianBadOutcome
        expr: >-
          max by (fleet, namespace, kind, workload, owner) (simian_awaiting_analysis
          * on (job, instance) group_left (fleet) simian_build_info{fleet=~".+"}) > 0
        labels: {severity: warning}
        annotations:
          summary: A workload failed and has not been analysed. See the namespace, workload and owner labels.
          runbook: docs/guides/fix-a-failure.md
      - alert: SimianNoLeader
        expr: >-
          max by (fleet) (simian_leader * on (job, instance) group_left (fleet) simian_build_info{fleet=~".+"}) < 1
          or absent(simian_build_info{fleet=~".+"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No agent is the leader, so no faults are injected.
          runbook: docs/guides/ledger.md#leader
      - alert: SimianLedgerAway
        expr: simian_ledger_reachable * on (job, instance) group_left (fleet) simian_build_info{fleet=~".+"} < 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The ledger is unreachable or full, so no faults are injected.
          runbook: docs/guides/monitoring.md#health
      - alert: SimianNoticesLost
        expr: >-
          (increase(simian_notices_total{result=~"failed|dropped"}[1h]) > 0 or simian_notice_delay_seconds > 60)
          * on (job, instance) group_left (fleet) simian_build_info{fleet=~".+"} > 0
        labels: {severity: warning}
        annotations:
          summary: Notifications could not be sent. See the agent's log for the reason.
          runbook: docs/guides/monitoring.md#delivery
      - alert: SimianFindings
        expr: >-
          max by (fleet, namespace, rule) (simian_findings{severity="error"}
          * on (job, instance) group_left (fleet) simian_build_info{fleet=~".+"}) > 0
        labels: {severity: info}
        annotations:
          summary: Workloads violate a conformity rule. See the namespace and rule labels.
          runbook: docs/guides/conformity.md#scheduled-checks
