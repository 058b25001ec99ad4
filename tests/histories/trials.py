"""What every driver shares. A driver shows a history to one source of evidence, and returns a ``Trial``."""

import math
from collections.abc import Callable
from dataclasses import dataclass

from simian_army.core.evidence.fault_evidence import DependencyRelease, FaultEvidence, Release, WorkloadEvidence
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.evidence.retests import EarlierFailure, RetestEvidence
from simian_army.core.util.values import replace
from simian_army.counters.waiting import AFTER_FAILURE, PROXY_TIMEOUT, ReadSchedule, ScrapePending
from simian_army.engine.evidence.real_work import STOPPED_TOO_EARLY
from simian_army.results.base.result import qualified
from simian_army.results.verdict.real_work import failing_services
from simian_army.results.verdict.rules import decide
from tests.histories.truth import RECOVERY_LIMIT, History

EPOCH = 1_800_000_000.0
"""The Unix time at which every fault takes effect."""

WORKLOAD = "shop/Deployment/api"

LONGEST_RUN = 1000.0
"""A driver gives up after measuring for this many seconds after the fault."""


@dataclass(frozen=True)
class Truth:
    """What a source could have seen. A driver computes this from the history, without the product's rules.

    ``exemptions`` maps a criterion's name to the reason why no judge could meet it in this history.
    Five more facts test the rules that visible and serious harm do not:

    - ``was_down``: a serious outage could be seen before the fault, and still continued.
    - ``is_permitted``: the harm ended, and took at most half of the allowance or tolerance.
    - ``is_unfixed``: there is clear harm, however small, and neither an allowance nor a tolerance.
    - ``has_gap``: the source lost its evidence of a part of the fault, so it may have missed any harm.
    - ``has_ended``: requests failed, but none in the last seconds of the measurement.
    """

    is_visible: bool
    is_serious: bool
    has_clean_traffic: bool
    exemptions: dict[str, str]
    was_down: bool = False
    is_permitted: bool = False
    is_unfixed: bool = False
    has_gap: bool = False
    has_ended: bool = False


@dataclass(frozen=True)
class Trial:
    """The product's result for one history.

    ``result`` is ``denied``, ``endless``, ``failed``, ``inconclusive``, ``not tested``, ``passed``, or a weaker pass
    such as ``passed (lost requests)``. ``failure`` is what a retest must meet, if the run failed. ``is_slow``
    is True if the run measured for longer than a healthy one may, and ``lingers`` if for longer than a failed one may.
    ``with_other_route`` is the result if test requests, which the harm spares, are added to the counters.
    """

    history: History
    truth: Truth
    result: str
    closes: bool = False
    failure: EarlierFailure | None = None
    is_slow: bool = False
    lingers: bool | None = None
    with_other_route: str = ""
    is_still_failing: bool = False


Driver = Callable[[History, EarlierFailure | None], Trial]
"""Runs a history, as the retest of a failure if one is given."""


def evidence_of(history: History, retested: EarlierFailure | None, **measured: object) -> FaultEvidence:
    """Return the evidence of a fault whose pods behaved, together with what a source ``measured``."""
    backend = DependencyRelease("shop/Deployment/backend", EPOCH + (history.disturbed_at or 0))
    workload = WorkloadEvidence(
        WORKLOAD,
        "target",
        "in time",
        release=Release(EPOCH + history.disturbed_at) if history.disturbance == "broken release" else None,
        has_shrunk=history.disturbance == "scale-in",
        dependency_releases=(backend,) if history.disturbance == "broken dependency" else (),
    )
    return FaultEvidence(
        (workload,),
        criteria=PassCriteria(target=("effect",), allowance=history.allowance),
        recovery_limit=RECOVERY_LIMIT,
        hold=history.seconds if history.fault == "delay" else 0.0,
        retest=RetestEvidence((retested,), (WORKLOAD,)) if retested else RetestEvidence(),
        **measured,
    )


def follow_counters(
    history: History,
    subject: UserRequests,
    read: Callable[[float], UserRequests | ScrapePending],
    start: float = EPOCH,
    retry_for: float = PROXY_TIMEOUT,
) -> tuple[UserRequests | None, float, str]:
    """Read counters from the recovery on, as the engine does, for a fault that took effect at the Unix time ``start``.

    Return the counts, or None if the reading never ends, the Unix time of the last read, and what rules out a pass.
    """
    now = recovered = start + history.seconds
    halt = start + history.disturbed_at if history.disturbance == "halt" else math.inf
    unread = replace(subject, gap="prometheus down")
    schedule = ReadSchedule(unread, retry_until=now + retry_for)
    cutoff = math.inf

    def shows_harm() -> bool:
        return bool(failing_services(evidence_of(history, None, user_requests=(schedule.counted,))))

    while now <= recovered + LONGEST_RUN:
        schedule.add(unread if history.is_unreadable(now - start) else read(now), now)
        if shows_harm():
            cutoff = min(cutoff, now + AFTER_FAILURE)
            schedule.skip_hangs()
        if schedule.is_complete or schedule.due > cutoff or now >= halt:
            return schedule.counted, now, STOPPED_TOO_EARLY if cutoff < math.inf and not shows_harm() else ""
        now = min(schedule.due, halt)
    return None, now, ""


def judge(history: History, truth: Truth, evidence: FaultEvidence, failure: EarlierFailure) -> Trial:
    """Return the trial with the product's verdict. ``failure`` applies if the run fails."""
    verdict = decide(evidence)
    result = qualified(verdict.result, verdict.workloads[WORKLOAD].shown_qualifier or verdict.qualifier)
    closes = any(retest.state == "closed" for retest in verdict.workloads[WORKLOAD].retests or ())
    return Trial(
        history,
        truth,
        result,
        closes,
        failure if result == "failed" else None,
        is_still_failing=bool(evidence.still_failing),
    )
