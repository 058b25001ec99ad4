"""The weakness ``optional-dependency-is-required``."""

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
    """Check the owner's declaration against the table."""
    if outage.usage.dependency.need != "optional":
        return cannot_occur("the dependency is not declared optional")
    for route, outcome in outage.outcomes.items():
        if outage.period.is_throttled(route):
            return not_tested(f"{route.path} returned HTTP 429, which the test's own rate may have caused")
        if outcome == "hangs" and Trait.SILENCE in outage.traits:
            return not_applicable(f"requests to {route.path} never returned")
        if outcome != "works":
            effect = f"{route.path} {outcome} once it begins to {outage.verb}"
            return failed(f"{outage.name} is declared optional, but {effect}", [route], needs_repeat=True)
    if reason := outage.usage.no_route:
        return not_tested(reason)
    return passed(f"served every route without {outage.name}", is_shown=True)


CHECK = Check(
    id="optional-dependency-is-required",
    test=DEPENDENCY,
    order=3,
    goal="Works without it, if it is optional",
    title="Fails without {dependency}, which is declared optional",
    shown_by=("refusal", "hangs"),
    why="An outage that the team has planned to survive takes the service down.",
    evidence="The dependency is declared optional, and a route fails without it, on two pods in a row",
    needs=Trait.ERRORS | Trait.SILENCE,
    verdict=verdict,
    advice="Catch this dependency's connection errors, error responses and timeouts, and answer without it. If the "
    "route cannot, declare the dependency required, and exempt this weakness.",
)
