"""The weakness ``ready-too-early``."""

from simian_army.core.model.resilience.names import STARTUP
from simian_army.features.resilience.observations.start_and_stop import Startup
from simian_army.features.resilience.observations.traffic import (
    ENOUGH,
    describe_missing_path,
    failed_share,
    has_error_status,
    usual_error,
)
from simian_army.features.resilience.verdicts.check import Check, Verdict, failed, not_tested, passed


def verdict(startup: Startup) -> Verdict:
    """Look for a route whose first requests after readiness nearly all failed."""
    nouns = startup.nouns
    for route in startup.routes:
        requests = route.own(startup.requests)
        failures = [each for each in requests if (each.error if route.is_probe else each.has_failed)]
        early = [each for each in requests if failures and each.start <= failures[-1].start]
        if len(failures) >= ENOUGH and requests[0].has_failed and len(failures) >= 0.8 * len(early):
            seconds = failures[-1].end - startup.ready
            return failed(
                f"{len(failures)} {route.noun} failed in the {seconds:.1f} s after the {nouns.replica} became ready "
                f"({usual_error(failures)})",
                [route],
                needs_repeat=has_error_status(failures),
            )
    evidence = failed_share(startup.requests, startup.routes[0].noun)
    if sum(each.has_failed for each in startup.requests) >= ENOUGH:
        return not_tested(f"{evidence}, but the failures were intermittent, so the cause is unclear")
    if (route := startup.routes[0]).is_probe:
        return not_tested(
            f"{evidence}, but {route.path} is a probe's path, which may respond before the other routes do; "
            "add --request with one of those"
        )
    return not_tested(describe_missing_path(nouns)) if startup.lacks_path else passed(evidence, is_shown=True)


CHECK = Check(
    id="ready-too-early",
    test=STARTUP,
    order=2,
    goal="Serves requests as soon as it is ready",
    title="Reports ready before it can serve requests",
    shown_by=("startup",),
    why="Each new pod gets traffic before it can serve it, so every rollout and scale-up fails requests.",
    evidence="Requests fail after the pod reports ready, and succeed later. Error statuses must repeat on a second pod",
    verdict=verdict,
    advice="Add a readiness probe that succeeds only once the application can serve requests.",
)
