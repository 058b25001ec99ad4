"""The codes in a namespace's summary, and their fixed texts. Other versions read the codes, so do not rename them."""

from collections.abc import Mapping

ELIGIBLE = "eligible"
READ_ONLY = "read-only"
OPTED_IN = "opted-in"
NOT_OPTED_IN = "not-opted-in"
OPTED_OUT = "opted-out"
LABELS_UNREADABLE = "labels-unreadable"
TOO_FEW_REPLICAS = "too-few-replicas"
TOO_FEW_SELECTED = "too-few-selected"
UNSUITABLE = "unsuitable"
OTHER_GUARD = "other-guard"
PAUSED = "paused"
WITHDRAWN = "withdrawn"
# These are also the names of the guards that would deny the fault.
OPT_IN = "opt-in"
BLOCKED = "recovery"
HALTED = "halt"
STUCK = "stuck"

STEP_TEXTS: Mapping[str, str] = {
    "measurement": "the run could not measure any caller; each needs the latency label and a route",
    "approval": "the fault was not approved",
    "namespace": "the fault of a GameDay object would have affected another namespace",
    "retest-wait": "a failed workload's fix was still rolling out, or its request for a retest had been removed",
    "applies": "the monkey's faults do not apply to the workload",
    "present": "the target was deleted before the fault began",
    "platform": "a request to the API server failed",
}
"""The text for each denial that comes from no guard. A guard declares its own, and its name is the code."""

RECOVERED = "recovered"
NOT_RECOVERED = "not-recovered"
OTHER_NOT_RECOVERED = "other-not-recovered"
ONLY_CALLERS_FAILED = "only-callers-failed"
HARMFUL = "harmful"
NOT_REVERTED = "not-reverted"
NO_EFFECT = "no-effect"
ENDED_EARLY = "ended-early"
NO_EVIDENCE = "no-evidence"
IN_PROGRESS = "in-progress"
CALLER_PASSED = "caller-passed"
CALLER_FAILED = "caller-failed"
RESTART_HARM = "restart-harm"
STALLED = "stalled"
NOT_EXPOSED = "not-exposed"
NOT_MEASURED = "not-measured"
POSSIBLE_CAUSE = "possible-cause"

CODE_TEXTS: Mapping[str, str] = {
    ELIGIBLE: "the monkey can select the workload; budgets and quorum may still deny a fault",
    READ_ONLY: "the monkey inspects the workload, and injects no faults",
    NOT_OPTED_IN: "the workload has not opted in",
    OPTED_OUT: "the workload, its pods or its namespace has the label simian-army/opt-out",
    LABELS_UNREADABLE: "the agent cannot read the labels of the workload or its namespace",
    TOO_FEW_REPLICAS: "one pod exceeds the share of the workload that may have a fault (budget.max_percent); add "
    "replicas, or ask the platform team to set safety.budget.at_least_one",
    TOO_FEW_SELECTED: "the monkey selects only some of the workload's pods, and one exceeds the share of those that "
    "may have a fault (budget.max_percent); ask the platform team to select more, or to set safety.budget.at_least_one",
    UNSUITABLE: "the fault's own checks, or the API server, refused it",
    WITHDRAWN: "the run was rejected or cancelled while it awaited approval",
    OTHER_GUARD: "a guard from a plug-in denied the fault",
    PAUSED: "failed workloads that have not recovered hold all slots of the budget (safety.budget.concurrent)",
    RECOVERED: "the workload recovered in time",
    NOT_RECOVERED: "the workload did not recover in time",
    OTHER_NOT_RECOVERED: "another affected workload did not recover in time",
    ONLY_CALLERS_FAILED: "a caller failed, but the workload itself did not",
    HARMFUL: "the steady state was violated, or a pod crashed",
    NOT_REVERTED: "the fault could not be reverted",
    NO_EFFECT: "the fault had no effect",
    ENDED_EARLY: "the fault ended early",
    NO_EVIDENCE: "there is not enough evidence for a result",
    IN_PROGRESS: "there is no result yet",
    CALLER_PASSED: "the workload was exposed to the fault, and kept working",
    CALLER_FAILED: "the workload's requests failed, or its pods crashed; check its timeouts and fallbacks",
    RESTART_HARM: "the workload did not recover, or kept failing, after the run restarted callers",
    STALLED: "the workload's progress counter did not rise again; it stopped working, or its queue ran empty",
    NOT_EXPOSED: "the workload was not exposed to the fault",
    NOT_MEASURED: "the effect on the workload was not measured",
    POSSIBLE_CAUSE: "the fault is a possible cause of problems at that time, but its effect was not measured",
}
