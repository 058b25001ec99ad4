"""The payloads of verdicts, measurements, test reports and analyses."""

from collections.abc import Mapping, Sequence
from types import NoneType

from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.fields import (
    NO_KEYS,
    Payload,
    coded,
    flag,
    integer,
    json_object,
    part,
    rows,
    seconds_or_none,
    stored,
    text,
    texts,
    values,
)
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.fault_evidence import PARTLY_MEASURED, FaultEvidence, WorkloadResult
from simian_army.core.evidence.restart_problems import RestartProblem
from simian_army.core.model.call_paths import CallPath
from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.pods import PodReport
from simian_army.core.model.proxy_faults import CallerExposure
from simian_army.core.model.reasons import Reason
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.request_plots import Plot


class ReleaseRow(Payload):
    """One revision of a workload. ``images`` maps each container's name to its image."""

    revision: str = text("revision")
    images: Mapping[str, str] = json_object("images")
    commit: str | None = stored("commit", (str, NoneType), None)


class CaseRow(Payload):
    """The details of a rollout that failed its steady-state checks, including the old and new revisions.

    The same JSON object is sent to hooks and included in notifications.
    """

    id: str = text("id")
    fleet: str = text("fleet")
    run: str = text("run")
    workload: Json = json_object("workload")
    old: ReleaseRow = part("old", ReleaseRow)
    new: ReleaseRow = part("new", ReleaseRow)
    reason: str = text("reason")


class OutcomeData(EventData):
    """The payload of a JUDGED event, which records a fault's outcome.

    - ``recovered``: the recovery time of the target's group, in seconds; None if unknown. ``limit``: the recovery time
      limit, in seconds.
    - ``group_seconds``: each affected group's recovery time. ``unrecovered``: the groups that missed the limit.
    - ``result``: the result to report (see simian_army/results). Set only if it cannot be derived from ``outcome``.
    - ``cluster_uid``: the Kubernetes cluster in which the fault was injected.
    - ``case``, ``response``: for a failed rollout, its details and the action taken.
    - ``pods``: what happened to the pods; None if they were not watched.
    - ``failed_callers``: the callers that crashed, or whose requests failed. ``only_callers_failed``: nothing else
      failed, so the failure does not count against the target.
    - ``passed_callers``: the callers whose requests were measured and passed. They count only if the fault passed.
    - ``exposures``: whether each caller and HTTP probe felt the delay of a fault with proxy pods.
    - ``restart_problems``: the failed health checks during the restarts of its callers.
    - ``evidence``, ``results``: what decided the outcome, and each workload's result. Earlier releases stored neither.
    - ``causes``: why each workload failed, or lost requests.
    - ``qualifier``, ``lost_at_shutdown``, ``unmeasured_callers``, ``unproven_routes``, ``counter_gaps``: see
      ``FaultVerdict``.
    - ``route_uses``: the workloads that each caller's route was seen to use, by its name.
    - ``awaits_probes``: a game day will replace this outcome with one that includes its own probes.
    - ``was_interrupted``: a halt or a restart disturbed this retest of an earlier failure.
    - ``previous``: the outcome that this one revises; empty if there is none, or if that one awaited probes.
    """

    outcome: str = text("outcome")
    fault: str = text("kind")
    group: str = text("group")
    scope: str = text("scope")
    detail: str = text("detail")
    coded_detail: Reason = coded("detail")
    recovered: float | None = seconds_or_none("recovered")
    limit: float | None = seconds_or_none("limit")
    left_running: Mapping[str, str] = values("left_running", dict[str, str], NO_KEYS)
    group_seconds: Mapping[str, float | None] = json_object("groups")
    unrecovered: Sequence[str] = texts("lost", optional=True)
    result: str = text("result", optional=True)
    cluster_uid: str = text("cluster", optional=True)
    case: CaseRow = part("case", CaseRow)
    response: str = text("response")
    pods: PodReport | None = values("pods", PodReport, None)
    failed_callers: Sequence[str] = texts("failed_callers", optional=True)
    only_callers_failed: bool = flag("only_callers_failed")
    passed_callers: Sequence[str] = texts("passed_callers", optional=True)
    exposures: Sequence[CallerExposure] = values("exposures", tuple[CallerExposure, ...], ())
    restart_problems: Sequence[RestartProblem] = values("restart_problems", tuple[RestartProblem, ...], ())
    evidence: FaultEvidence | None = values("evidence", FaultEvidence, None)
    results: Mapping[str, WorkloadResult] = values("results", dict[str, WorkloadResult], NO_KEYS)
    causes: Sequence[FailureCause] = values("causes", tuple[FailureCause, ...], ())
    qualifier: str = text("qualifier", optional=True)
    lost_at_shutdown: Sequence[str] = texts("lost_at_shutdown", optional=True)
    unmeasured_callers: Sequence[str] = texts("unmeasured_callers", optional=True)
    counter_gaps: Sequence[str] = texts("counter_gaps", optional=True)
    unproven_routes: Sequence[str] = texts("unproven_routes", optional=True)
    route_uses: Mapping[str, Sequence[str]] = values("route_uses", dict[str, list[str]], NO_KEYS)
    awaits_probes: bool = flag("awaits_probes", optional=True)
    was_interrupted: bool = flag("interrupted", optional=True)
    previous: str = text("previous", optional=True)

    @property
    def shown_qualifier(self) -> str:
        """The text in parentheses after ``passed``, if any."""
        is_partial = self.unmeasured_callers or self.unproven_routes or self.counter_gaps
        return PARTLY_MEASURED if is_partial else self.qualifier

    @property
    def felt_by(self) -> list[str]:
        """The workloads that felt the fault."""
        return [name for name, workload in self.results.items() if workload.felt]

    @property
    def to_analyse(self) -> tuple[str, ...]:
        """The workloads that need an analysis. A target that merely harmed others, such as a node, needs none."""
        if self.outcome != "bad":
            return ()
        target = self.group or self.target.name
        failed = [name for name, workload in self.results.items() if workload.result == "failed"]
        names: Sequence[str] = (*failed, *self.failed_callers, *self.unrecovered)
        if not (failed or self.only_callers_failed):
            names = (target, *names)
        return tuple(dict.fromkeys(filter(None, names)))

    @property
    def tested_nothing(self) -> bool:
        """True if the outcome is clean, although no workload passed. Earlier releases stored no ``results``."""
        has_passed = any(workload.result == "passed" for workload in self.results.values())
        return self.outcome == "clean" and bool(self.results) and not has_passed

    @property
    def has_requests(self) -> bool:
        """True if the evidence includes HTTP requests."""
        evidence = self.evidence
        return evidence is not None and any(probe.requests for probe in evidence.probes)

    def cause_of(self, workload: str) -> FailureCause | None:
        """Return the first recognised cause of a workload's failure."""
        known = (cause for cause in self.causes if cause.code is not CauseCode.UNKNOWN)
        return next((cause for cause in known if cause.workload == workload), None)

    def without_verdict(self) -> OutcomeData:
        """Return a copy without the optional fields that a revised outcome must not inherit."""
        return self.from_json({key: value for key, value in self.data.items() if key not in _VERDICT_KEYS})


_VERDICT_KEYS = (
    *("result", "detail_seen", "detail_scope", "lost", "qualifier", "lost_at_shutdown", "awaits_probes", "late"),
    *("failed_callers", "only_callers_failed", "passed_callers", "causes", "unmeasured_callers", "counter_gaps"),
    *("unproven_routes", "route_uses"),
)

REVISED = "judged-"
"""The key prefix of a JUDGED event that replaces an earlier outcome of its fault."""

USES_KEY = "route_uses"
"""The JSON key of ``OutcomeData.route_uses``, which few outcomes have."""

RESULTS_KEY = "results"
"""The JSON key of ``OutcomeData.results``."""

OUTCOME_KEYS = (
    *("group", "kind", "outcome", "result", "cluster", "lost", RESULTS_KEY),
    *("failed_callers", "only_callers_failed", "passed_callers"),
)
"""The JSON keys of an ``OutcomeData`` payload by which the ledger's SQL queries group, to find the latest outcomes."""

REACHED_KEY = "groups"
"""The JSON key of ``OutcomeData.group_seconds``, which those queries also read."""


class ResilienceData(EventData):
    """The payload of the events that a resilience test writes, such as the TESTED event with its results.

    In the INTENDED event, or the SKIPPED event of a dry run, ``report`` lists the planned tests. While the tests run,
    OBSERVED events carry the results so far in ``report``, and the next step in ``detail``. Each plot is stored once,
    in the ``plots`` of an OBSERVED event, because coverage parses every TESTED event.
    """

    fault: str = text("kind")
    detail: str = text("detail")
    report: ResilienceReport | None = values("report", ResilienceReport, None)
    plots: tuple[Plot, ...] = values("plots", tuple[Plot, ...], ())


class CauseRow(Payload):
    """One cause of a failed run, with its remedy (corrective action) and the remedy's owner. Both may be empty."""

    why: str = text("why")
    remedy: str = text("remedy")
    owner: str = text("owner")

    def describe(self) -> str:
        """Return the cause, with its remedy if it has one."""
        return f"{self.why} (remedy: {self.remedy}; owner: {self.owner})" if self.remedy else self.why


class AnalysisData(EventData):
    """The payload of an event that records why a run failed; see ``core/events/analyses.py``.

    ``groups`` lists the workloads that the analysis unblocked. If ``workload`` is set, the causes are only its own.
    If its owner recorded them, ``annotation`` is the annotation's key, and ``digest`` identifies its value.
    """

    author: str = text("author")
    causes: Sequence[CauseRow] = rows("whys", CauseRow)
    groups: Sequence[str] = texts("lines")
    workload: str = text("workload", optional=True)
    annotation: str = text("annotation", optional=True)
    digest: str = text("digest", optional=True)
    rule: str = text("rule", optional=True)
    severity: str = text("severity", optional=True)
    detail: str = text("detail")


class SteadyStateData(EventData):
    """The payload of MEASURED and CONCLUDED events, which record the results of steady-state checks.

    It holds the fields of a ``Measurement`` or a ``Conclusion``, plus the following:

    - ``step``: the game day step number, or 0 for the whole game day.
    - ``subject``: set if something other than a fault, such as a rollout, triggered the checks.
    - ``runs``: the runs that a game day's conclusion covers.
    - ``unmeasured``: why no test requests were sent to a workload's Service. If set, the event has no measurement.
    - ``is_test_traffic``: the measurement is of a workload's test requests, rather than of a configured probe.
    - ``workload``: that workload. ``unaffected``: the targets, by ID, whose faults these requests cannot fail.
    - ``path``: how the requests reach the fault's target, if they go to an indirect caller.
    """

    step: int = integer("number")
    runs: Sequence[str] = texts("runs", optional=True)
    unmeasured: Reason = coded("unmeasured", optional=True)
    subject: str = text("kind")
    probe: str = text("probe")
    result: str = text("result")
    reason: str = text("reason")
    is_test_traffic: bool = flag("test_traffic", optional=True)
    workload: str = text("workload", optional=True)
    unaffected: Sequence[str] = texts("unaffected", optional=True)
    path: CallPath | None = values("path", CallPath, None)
