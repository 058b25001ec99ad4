"""The weakness ``liveness-follows-dependency``."""

from simian_army.core.model.resilience.names import DEPENDENCY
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
    """Report a restart by the probe that waiting requests do not explain."""
    nouns = outage.nouns
    if restart := outage.probe_restart:
        if not restart.without_requests:
            return passed("was not restarted while no request was waiting")
        return failed(
            f"the liveness probe restarted {nouns.container(restart.container)} {restart.period.seconds:.0f} s after "
            f"{outage.onset}"
        )
    if outage.relapse and (late := outage.relapse.period.restart) and late.cause == "probe":
        return not_tested(
            f"the liveness probe restarted {nouns.container(late.container)}, but only in one of two {nouns.replicas}"
        )
    if reason := outage.not_exercised:
        return without_probe(outage) or not_tested(reason)
    return without_probe(outage) or passed(f"was not restarted during an outage of {int(outage.period.seconds)} s")


def without_probe(outage: Outage) -> Verdict | None:
    """Return the verdict if no liveness probe had the chance to restart the replica."""
    period = outage.period
    if outage.is_probe_removed:
        return not_applicable("the liveness probe had been removed, so that it would hide no other weakness")
    if not outage.lifecycle.liveness_window:
        return cannot_occur("has no liveness probe")
    if period.restart:
        return not_applicable("the process exited before the liveness probe could fail")
    if period.seconds < outage.lifecycle.liveness_window:
        return not_tested(f"the outage of {period.seconds:.0f} s was too short for the liveness probe to take effect")
    return None


CHECK = Check(
    id="liveness-follows-dependency",
    test=DEPENDENCY,
    order=2,
    goal="Is not restarted during an outage",
    title="Is restarted when {dependency} fails",
    shown_by=("probe",),
    why="The kubelet restarts all pods together, which repairs nothing and prolongs the outage.",
    evidence="The liveness probe restarts the container while the dependency is failing, even with no request waiting",
    needs=Trait.RUNNING,
    verdict=verdict,
    advice="Make the liveness probe check only the process, not its dependencies.",
    fix=Outage.tcp_liveness_probe,
    fix_summary="TCP liveness probe",
)
