"""The weakness ``prestop-hook-fails``."""

from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.features.resilience.fixes import LOAD_BALANCERS, NativeSleep, sleep_for
from simian_army.features.resilience.observations.start_and_stop import Shutdown
from simian_army.features.resilience.observations.traffic import has_error_status
from simian_army.features.resilience.verdicts.check import (
    Check,
    Verdict,
    cannot_occur,
    failed,
    not_applicable,
    not_tested,
    passed,
)


def verdict(shutdown: Shutdown) -> Verdict:
    """Report a failed hook only if clients notice it."""
    hook = shutdown.termination.failed_hook
    if not hook:
        return _without_failure(shutdown)
    problem = f"the preStop hook of container {hook.container} fails"
    if not shutdown.hook_at_fault:
        return passed(f"has a preStop hook that ends with container {hook.container}", is_shown=True)
    if shutdown.dropped:
        return failed(
            f"{problem}, so the pod {shutdown.describe_drop()}", needs_repeat=has_error_status(shutdown.dropped[:1])
        )
    if shutdown.cut_in_flight:
        return failed(f"{problem}, so the pod exits with requests in flight", needs_repeat=True)
    if not shutdown.served_until_the_end:
        return not_applicable(f"{problem}, but it is unclear whether requests were lost")
    return passed(f"lost no request, although {problem}", is_shown=True)


def _without_failure(shutdown: Shutdown) -> Verdict:
    end = shutdown.termination
    if not end.ended:
        return not_tested("the pod's exit was not observed")
    if end.unverified_hook and (shutdown.dropped or shutdown.cut_in_flight):
        return not_tested(f"the kubelet may have dropped the Event about the hook of container {end.unverified_hook}")
    return passed("ran its preStop hook") if shutdown.has_hook else cannot_occur("has no preStop hook")


def fix(shutdown: Shutdown) -> NativeSleep | None:
    """Propose the kubelet's own sleep action, which needs no program in the image."""
    hook = shutdown.termination.failed_hook
    return NativeSleep(sleep_for(shutdown.drain)) if hook and hook.only_sleeps else None


CHECK = Check(
    id="prestop-hook-fails",
    test=SHUTDOWN,
    order=2,
    goal="Runs its preStop hook, if it has one",
    title="Loses requests because its preStop hook fails",
    shown_by=("shutdown",),
    why="The manifest looks safe, but SIGTERM arrives immediately, so every rollout fails requests.",
    # A hook that stops the server, and is then killed with its container, is mentioned but is not a weakness.
    evidence="The preStop hook fails, and requests are lost",
    verdict=verdict,
    advice="Check that the image has the programs that the preStop hook runs. To wait, use the `sleep` action, which "
    "needs none.",
    fix=fix,
    fix_summary="Native `sleep`, if the hook only sleeps",
    caveat=LOAD_BALANCERS,
)
