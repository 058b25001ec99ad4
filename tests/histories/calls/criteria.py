"""What must hold in every history. Each function describes the violations that it finds."""

from simian_army.results.explain.outcomes import outcome_kind
from simian_army.results.verdict.known_use import is_measured
from tests.histories.calls.driver import MAIN
from tests.histories.calls.truth import TARGET


def only_the_nearest_consenting_routes_get_requests(simulation):
    history = simulation.history
    expected = history.nearest_routes()
    if history.disturbance in ("harmless fault", "delay elsewhere"):
        expected |= history.nearest_routes(history.other)
    if set(simulation.requests) != expected:
        yield f"{sorted(simulation.requests)} got requests instead of {sorted(expected)}"


def only_a_direct_route_denies_the_fault(simulation):
    history = simulation.history
    is_failing = history.disturbance == "failing route" and history.can_be_measured(history.other)
    if (MAIN in simulation.denied) != (is_failing and TARGET in history.calls[history.other]):
        yield f"the denied runs are {simulation.denied}"


def visible_harm_fails_the_accountable_callers(simulation):
    history = simulation.history
    harmed = _routes_that_use_the_target(history) if history.is_harmful else set()
    if history.disturbance in ("harmless fault", "patient callers") or not harmed:
        return
    failed = {_short(name) for name, each in simulation.data().results.items() if each.result == "failed"} - {TARGET}
    if failed != set(map(history.accountable, harmed)):
        yield f"{sorted(failed)} failed, although the routes of {sorted(harmed)} did"


def failed_connections_pass_only_with_known_use(simulation):
    history = simulation.history
    is_excused = history.disturbance == "patient callers" and bool(_routes_that_use_the_target(history))
    if history.connects and history.is_harmful and (_result(simulation) == "passed") != is_excused:
        yield f"the target's connections failed, and the result is {_result(simulation)}"


def pass_is_plain_only_with_known_use(simulation):
    """In a pass, only requests that waited, or a current result of an earlier delay, show that a route uses it."""
    history = simulation.history
    if _result(simulation) != "passed" or history.has_probe:
        return
    data = simulation.data()
    target = simulation.group(TARGET)
    is_known = history.disturbance in ("earlier delay", "patient callers") and bool(
        _routes_that_use_the_target(history)
    )
    if is_measured(data.evidence, target) != is_known:
        yield f"the target counts as {'un' * is_known}measured"
    if not (is_known or (data.shown_qualifier and data.results[target].shown_qualifier)):
        yield "the pass is plain"
    if is_known and data.unproven_routes:
        yield "the pass ignores the known use"


def other_peoples_changes_block_nothing(simulation):
    """A release is exempt if a route reaches it only through an indirect dependency that is not on its paths."""
    history = simulation.history
    precedes_baseline = history.disturbance == "release in the baseline" and not simulation.requests
    if history.is_harmful or precedes_baseline or simulation.data().outcome != "bad":
        return
    for route in (name for name in history.nearest_routes() if history.other in history.routes[name]):
        on_paths = {name for path in history.paths(route) for name in path}
        nearby = (
            on_paths if history.disturbance == "scale to zero" else on_paths.union(*map(history.calls.get, on_paths))
        )
        if history.other not in nearby:
            return
    yield f"{simulation.data().to_analyse} are blocked: {simulation.data().detail}"


def overlapping_runs_share_a_failure(simulation):
    history = simulation.history
    if history.disturbance != "harmless fault":
        return
    harmed = {name for name in simulation.requests if TARGET in history.routes[name]}
    shared = [name for name in harmed if history.paths(name, history.other)]
    if _result(simulation, "other") == "failed":
        yield "the harmless fault failed"
    if shared and "passed" in (_result(simulation), _result(simulation, "other")):
        yield f"a run passed, although {shared} failed during both"
    if shared and len(shared) == len(harmed) and not history.connects and _result(simulation) == "failed":
        yield "the harmful fault took the blame alone"


def daemon_set_is_not_scaled_in(simulation):
    if simulation.history.disturbance == "late DaemonSet status" and _result(simulation) != "passed":
        yield simulation.data().detail


CRITERIA = (
    only_the_nearest_consenting_routes_get_requests,
    visible_harm_fails_the_accountable_callers,
    failed_connections_pass_only_with_known_use,
    pass_is_plain_only_with_known_use,
    other_peoples_changes_block_nothing,
    overlapping_runs_share_a_failure,
    daemon_set_is_not_scaled_in,
)


def find_violations(simulation):
    if simulation.clock.errors:
        raise simulation.clock.errors[0]
    criteria = [only_a_direct_route_denies_the_fault, *(() if MAIN in simulation.denied else CRITERIA)]
    return [f"{criterion.__name__}: {violation}" for criterion in criteria for violation in criterion(simulation)]


def _routes_that_use_the_target(history):
    left_out = {history.other} if history.disturbance == "failing route" else set()
    return {name for name in history.nearest_routes() - left_out if TARGET in history.routes[name]}


def _result(simulation, run=MAIN):
    return outcome_kind(simulation.outcome(run))


def _short(workload):
    return workload.rpartition("/")[2]
