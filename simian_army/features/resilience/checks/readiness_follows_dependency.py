"""The weakness ``readiness-follows-dependency``."""

from simian_army.core.model.resilience.names import DEPENDENCY
from simian_army.features.resilience.fixes import TcpProbe
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.verdicts.check import (
    Check,
    Verdict,
    cannot_occur,
    failed,
    not_applicable,
    not_tested,
    passed,
)


def verdict(outage: Outage) -> Verdict:
    """Report a pod that leaves the Service although it could still serve."""
    period = outage.period
    if not outage.lifecycle.readiness_window:
        return cannot_occur("has no readiness probe")
    if period.restart:
        return not_applicable("the process exited before the readiness probe could fail")
    if period.unready:
        return _explain(outage, f"unready {period.unready_after:.0f} s after {outage.onset}")
    if period.seconds < outage.lifecycle.readiness_window:
        reason = f"the outage of {period.seconds:.0f} s was too short for the readiness probe to fail"
        return not_tested(reason) if outage.usage.is_dispensable else not_applicable(reason)
    if reason := outage.not_exercised:
        return not_tested(reason)
    return passed(f"stayed ready during an outage of {int(period.seconds)} s")


def _explain(outage: Outage, unready: str) -> Verdict:
    nouns = outage.nouns
    usage = outage.usage
    if usage.is_need_unknown:
        return not_applicable(
            f"the {nouns.replica} turned {unready}, but it is unknown whether it could serve without it"
        )
    if not usage.is_dispensable:
        return passed(f"turned unready without {outage.name}, which it needs", is_shown=True, weight=1)
    if outage.unready_without_requests:
        return failed(f"the readiness probe makes the {nouns.replica} {unready}, although {usage.why_dispensable}")
    if outage.unready_without_requests is None:
        return not_applicable(f"the {nouns.replica} turned {unready}, possibly because of the waiting requests")
    return passed(f"turned {unready}, but only while requests occupied its workers", is_shown=True, weight=1)


CHECK = Check(
    id="readiness-follows-dependency",
    test=DEPENDENCY,
    order=4,
    goal="Stays ready, if it can serve without it",
    title="Stops getting traffic when {dependency} fails",
    shown_by=("unready",),
    why="All pods leave the Service together, so a failure that they could serve through becomes a full outage.",
    evidence="The pod turns unready during any failure of a dispensable dependency, even with no request waiting",
    needs=Trait.RUNNING,
    verdict=verdict,
    advice="Leave this dependency out of the readiness check. If the pod should not serve without it, declare the "
    "dependency required, and exempt this weakness.",
    fix=lambda outage: TcpProbe(outage.period.unready, "readiness"),
    fix_summary="TCP readiness probe",
)
