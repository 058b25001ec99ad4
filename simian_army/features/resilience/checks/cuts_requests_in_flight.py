"""The weakness ``cuts-requests-in-flight``."""

from collections.abc import Sequence

from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.core.util.text import counted
from simian_army.core.util.values import replace
from simian_army.features.resilience.fixes import LongerGracePeriod
from simian_army.features.resilience.observations.start_and_stop import Shutdown
from simian_army.features.resilience.observations.traffic import Route, usual_error
from simian_army.features.resilience.planning.libraries import NET_HTTP, NODE_HTTP
from simian_army.features.resilience.verdicts.advice import Setting
from simian_army.features.resilience.verdicts.check import (
    Check,
    Verdict,
    cannot_occur,
    failed,
    not_applicable,
    not_tested,
    passed,
)
from simian_army.features.resilience.verdicts.launcher import launcher_verdict


def verdict(shutdown: Shutdown) -> Verdict:
    """Check that every request in flight was answered to its last byte, and without an error."""
    last = shutdown.slowed or shutdown
    if last.cut_in_flight:
        return _judge_cut(last)
    if last.termination.launcher:
        return not_applicable("the launcher exited before the server could shut down")
    if last.finished_in_flight:
        return _judge_finished([shutdown, last])
    if last.sleep_outlasts_requests:
        return cannot_occur("finished its requests during the preStop sleep, before the stop signal")
    if last.lacks_requests_in_flight:
        return not_tested(f"no request was in flight at the stop signal{_describe_delay(last)}; run the test again")
    if shutdown.cannot_slow:
        return not_tested(
            f"no request was in flight at the stop signal, because delaying the replies of {shutdown.cannot_slow} made "
            "requests fail or left them quick; add --request with a path that takes a second"
        )
    return not_applicable(
        "no request was in flight at the exit; add --dependency for a server that a route uses, or --request with a "
        "path that takes a second"
    )


def _judge_cut(shutdown: Shutdown) -> Verdict:
    """Return a finding that a second replica must confirm."""
    if shutdown.termination.killed and shutdown.is_capped:
        return not_tested(
            f"requests were still in flight when the test stopped waiting for the {shutdown.nouns.replica}"
        )
    cut = shutdown.cut_in_flight
    routes = [route for route in shutdown.routes if route.own(cut)]
    if launcher := shutdown.termination.launcher:
        return launcher_verdict(launcher, f"{counted(len(cut), 'request')} in flight", routes, needs_repeat=True)
    return failed(f"{_describe_loss(shutdown, routes)}{_describe_delay(shutdown)}", routes, needs_repeat=True)


def _judge_finished(shutdowns: Sequence[Shutdown]) -> Verdict:
    """Return a pass for the routes that had a request in flight in any of these shutdowns."""
    paths = []
    for shutdown in shutdowns:
        answered = shutdown.finished_in_flight
        if any(route.is_short(request) for route in shutdown.routes for request in route.own(answered)):
            return not_tested("a response was shorter than usual, but without a Content-Length it may have been whole")
        paths += [route.path for route in shutdown.routes if route.own(answered)]
    last = shutdowns[-1]
    longest = max(request.seconds for request in last.finished_in_flight)
    evidence = f"finished its requests in flight, which took up to {longest:.1f} s{_describe_delay(last)}"
    return replace(passed(evidence, is_shown=True), routes=tuple(dict.fromkeys(paths)))


def _describe_delay(shutdown: Shutdown) -> str:
    return f", while the replies of {shutdown.slowed_by} were delayed" if shutdown.slowed_by else ""


def _describe_loss(shutdown: Shutdown, routes: Sequence[Route]) -> str:
    cut = shutdown.cut_in_flight
    requests = f"{counted(len(cut), 'request')} to {', '.join(route.path for route in routes)}"
    last_end = max(request.end for request in cut)
    when = f"{max(0.0, last_end - shutdown.deleted):.1f} s after {shutdown.nouns.stop}"
    if all(each.has_failed and not each.error for each in cut):
        return f"answered {requests} in flight with {usual_error(cut)}, {when}"
    return f"{'was killed' if shutdown.termination.killed else 'exited'} {when}, with {requests} in flight"


def fix(shutdown: Shutdown) -> LongerGracePeriod | None:
    """Propose more time if the process was killed, and exits cleanly when it has that time."""
    longer = shutdown.longer
    return LongerGracePeriod(longer.grace) if longer and not longer.killed else None


CHECK = Check(
    id="cuts-requests-in-flight",
    test=SHUTDOWN,
    order=3,
    goal="Finishes the requests in flight",
    title="Cuts off requests in flight when it exits",
    shown_by=("slowed_shutdown", "shutdown"),
    why="Slow requests, uploads and streams break off in every rollout, and a client cannot tell whether they took "
    "effect.",
    # A connection that is reset in the listen backlog does not count.
    evidence="A request or stream from before the stop signal (in a cluster, from within `drain`) is cut, or a "
    "request in flight at the signal gets an error status, on two replicas in a row",
    verdict=verdict,
    advice="On SIGTERM, stop accepting connections, and close pools and exit only when the requests in flight have "
    "finished. Make sure that the signal reaches the server, and that the grace period outlasts the slowest request.",
    fix=fix,
    fix_summary="Longer grace period, if the container was killed",
    settings=(
        Setting("Node.js", "`server.close()` on SIGTERM, started with `node` instead of `npm start`", (NODE_HTTP,)),
        Setting("Go", "`server.Shutdown` on SIGTERM", (NET_HTTP,)),
    ),
)
