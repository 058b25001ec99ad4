"""The weakness ``needs-dependency-to-start``."""

from simian_army.core.model.resilience.names import DEPENDENCY
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.verdicts.check import (
    Check,
    Verdict,
    failed,
    not_applicable,
    not_recovered,
    not_tested,
    passed,
)


def verdict(outage: Outage) -> Verdict:
    """Check that a new pod needs no more than a running one, and catches up when the dependency returns."""
    nouns = outage.nouns
    usage = outage.usage
    if (problem := _problem(outage)) and usage.is_dispensable:
        return failed(f"a new {nouns.replica} {problem} while {outage.name} is down, although {usage.why_dispensable}")
    if outage.recovery and not outage.recovery.serves(usage.routes):
        return _explain(outage, outage.recovery)
    if problem and usage.is_need_unknown:
        return not_applicable(
            f"a new {nouns.replica} {problem} without {outage.name}, but it is unknown whether it needs it"
        )
    if problem:
        return passed(f"{problem} at startup without {outage.name}, which is required, so that is acceptable")
    return passed(f"starts without {outage.name}")


def _problem(outage: Outage) -> str:
    if restart := outage.period.restart:
        return "is restarted by a probe" if restart.cause == "probe" else f"exits with code {restart.exit_code}"
    if not outage.start or outage.start.outcome == "waits":
        return "does not become ready"
    return "" if outage.start.works else "fails its requests"


def _explain(outage: Outage, recovery: Period) -> Verdict:
    """Return the verdict on a new pod that did not serve after the dependency had returned."""
    nouns = outage.nouns
    if recovery.restart and outage.usage.is_dispensable:
        return failed(
            f"a {nouns.replica} that started while {outage.name} was down is restarted when it returns",
            needs_repeat=True,
        )
    if recovery.restart:  # no worse than exiting at startup, which is acceptable without a required dependency
        return not_applicable(f"the new {nouns.replica} was restarted")
    if recovery.unreachable:
        return not_tested(
            f"the {nouns.proxy} could not reach {outage.name}, so the new {nouns.replica}'s recovery was not tested"
        )
    stuck = [route for route in outage.usage.routes if recovery.recovered_after(route) is None]
    is_flapping = all(any(map(route.works, recovery.late_requests(route))) for route in stuck)
    if recovery.ends_ready and (is_flapping or recovery.throttled):
        return not_tested(
            f"the new {nouns.replica} had only partly recovered {recovery.seconds:.0f} s after {outage.name} returned"
        )
    return not_recovered(
        f"a {nouns.replica} that started while {outage.name} was down still does not serve {recovery.seconds:.0f} s "
        "after it returned",
        stuck,
    )


CHECK = Check(
    id="needs-dependency-to-start",
    test=DEPENDENCY,
    order=10,
    goal="Starts during an outage, unless it is required",
    title="Cannot start while {dependency} is down",
    shown_by=("cold_start",),
    why="Running pods survive the outage, but no rollout, scale-up or replaced node does.",
    # As a control, a start with the dependency must succeed.
    evidence="A new pod cannot start while a dispensable dependency is down. Or a pod that was started while a "
    "dependency of any kind was down still does not serve after that dependency has returned",
    needs=Trait.START,
    verdict=verdict,
    advice="Connect to this dependency on first use or in the background, and keep retrying, instead of connecting "
    "once at startup.",
)
