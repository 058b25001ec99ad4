"""What every driver shares. A driver shows a history to one source of evidence, and returns a ``Trial``."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from simian_army.core.fault_evidence import FaultEvidence, Release, WorkloadEvidence
from simian_army.core.pass_criteria import PassCriteria
from simian_army.core.retests import EarlierFailure, RetestEvidence
from simian_army.results.verdict import decide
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
    Three more facts test the rules that visible and serious harm do not:

    - ``was_down``: a serious outage could be seen before the fault, and still continued.
    - ``is_permitted``: the harm ended, and took at most half of the allowance or tolerance.
    - ``is_unfixed``: there is clear harm, however small, and neither an allowance nor a tolerance.
    """

    is_visible: bool
    is_serious: bool
    has_clean_traffic: bool
    exemptions: dict[str, str]
    was_down: bool = False
    is_permitted: bool = False
    is_unfixed: bool = False


@dataclass(frozen=True)
class Trial:
    """The product's result for one history.

    ``result`` is ``denied``, ``endless``, ``failed``, ``inconclusive``, ``not tested``, ``passed``, or a weaker pass
    such as ``passed (lost requests)``. ``failure`` is what a retest must meet, if the run failed. ``is_slow``
    is True if the run measured for longer than a healthy one may, and ``lingers`` if for longer than a failed one may.
    """

    history: History
    truth: Truth
    result: str
    closes: bool = False
    failure: EarlierFailure | None = None
    is_slow: bool = False
    lingers: bool | None = None


Driver = Callable[[History, EarlierFailure | None], Trial]
"""Runs a history, as the retest of a failure if one is given."""


def evidence_of(history: History, retested: EarlierFailure | None, **measured: object) -> FaultEvidence:
    """Return the evidence of a fault whose pods behaved, together with what a source ``measured``."""
    workload = WorkloadEvidence(
        WORKLOAD,
        "target",
        "in time",
        release=Release(EPOCH + history.disturbed_at) if history.disturbance == "broken release" else None,
        has_shrunk=history.disturbance == "scale-in",
    )
    return FaultEvidence(
        (workload,),
        criteria=PassCriteria(target=("effect",), allowance=history.allowance),
        recovery_limit=RECOVERY_LIMIT,
        hold=history.seconds if history.fault == "delay" else 0.0,
        retest=RetestEvidence((retested,), (WORKLOAD,)) if retested else RetestEvidence(),
        **measured,
    )


def judge(history: History, truth: Truth, evidence: FaultEvidence, failure: EarlierFailure) -> Trial:
    """Return the trial with the product's verdict. ``failure`` applies if the run fails."""
    verdict = decide(evidence)
    result = f"{verdict.result} ({verdict.qualifier})" if verdict.qualifier else verdict.result
    closes = any(retest.state == "closed" for retest in verdict.workloads[WORKLOAD].retests or ())
    return Trial(history, truth, result, closes, failure if result == "failed" else None)
