"""The weakness ``drops-requests-on-shutdown``."""

from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.features.resilience.fixes import LOAD_BALANCERS, PreStopSleep, sleep_for
from simian_army.features.resilience.observations.start_and_stop import Shutdown
from simian_army.features.resilience.observations.traffic import ENOUGH, describe_missing_path, has_error_status
from simian_army.features.resilience.verdicts.check import Check, Verdict, failed, not_applicable, not_tested, passed


def verdict(shutdown: Shutdown) -> Verdict:
    """Check that new connections were served for the whole drain.

    An overloaded node can hide this weakness, because a late stop signal acts like a preStop sleep.
    """
    nouns = shutdown.nouns
    hook = shutdown.termination.failed_hook
    if shutdown.dropped:
        if shutdown.hook_at_fault:
            return not_applicable("requests were lost because the preStop hook failed")
        note = "; its preStop hook ended with the server that it had stopped" if hook else ""
        return failed(f"{shutdown.describe_drop()}{note}", needs_repeat=has_error_status(shutdown.dropped[:1]))
    if shutdown.lacks_path:
        return not_tested(describe_missing_path(nouns))
    if shutdown.is_too_late:
        delay = shutdown.termination.began - shutdown.deleted
        return not_tested(f"the kubelet took {delay:.1f} s to begin stopping the pod; run the test again")
    requests = [each for route in shutdown.routes for each in route.own(shutdown.within_drain)]
    lost = [each for each in requests if each.has_failed and each not in shutdown.cut_in_flight]
    served = sum(not each.has_failed for each in requests)
    evidence = (
        f"served {served} of {len(requests)} {shutdown.routes[0].noun} in the {shutdown.drain:g} s after {nouns.stop}"
    )
    if len(lost) < ENOUGH and shutdown.served_until_the_end:
        return passed(evidence, is_shown=True)
    if any(route.path in shutdown.readiness_paths and route.own(lost) for route in shutdown.routes):
        return not_tested(f"{evidence}, but a probe's path may fail on purpose; use --request with another")
    return not_tested(f"{evidence}, which is not enough for a verdict; run the test again")


CHECK = Check(
    id="drops-requests-on-shutdown",
    test=SHUTDOWN,
    order=1,
    goal="Keeps serving until traffic has moved away",
    title="Drops requests when it shuts down",
    shown_by=("shutdown",),
    why="Kubernetes still routes new connections to a pod for a moment after deleting it, so every rollout, "
    "scale-down and node drain fails requests.",
    evidence="The pod stops serving new connections within `drain` (2 s) of its deletion",
    verdict=verdict,
    advice="Keep serving requests for a few seconds after the pod starts terminating, until kube-proxy and load "
    "balancers stop routing to it: add a preStop sleep, or delay the shutdown after SIGTERM.",
    fix=lambda shutdown: PreStopSleep(sleep_for(shutdown.drain)),
    fix_summary="preStop sleep",
    caveat=LOAD_BALANCERS,
)
