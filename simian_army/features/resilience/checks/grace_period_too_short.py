"""The weakness ``grace-period-too-short``."""

from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.features.resilience.fixes import LongerGracePeriod
from simian_army.features.resilience.observations.start_and_stop import Shutdown
from simian_army.features.resilience.verdicts.check import Check, Verdict, failed, not_applicable, passed


def verdict(shutdown: Shutdown) -> Verdict:
    """Report a killed container that exits cleanly when it has more time."""
    nouns = shutdown.nouns
    end = shutdown.termination
    if shutdown.needs_more_time:
        hook = f", including {shutdown.sleep:g} s in its preStop hook" if shutdown.sleep else ""
        return failed(f"{shutdown.describe_kill()}; it needs about {shutdown.longer_took:.0f} s to exit{hook}")
    if end.ended and not end.killed:
        return passed(
            f"exited {max(0.0, end.ended - shutdown.deleted):.0f} s after {nouns.stop}, within its grace period"
        )
    return not_applicable(f"no {nouns.replica} exited that needed more than the grace period")


CHECK = Check(
    id="grace-period-too-short",
    test=SHUTDOWN,
    order=6,
    goal="Exits within the grace period",
    title="Needs longer to stop than its grace period allows",
    shown_by=("shutdown",),
    why="The process is killed before it has finished shutting down, in every rollout.",
    evidence="A container is killed, and exits cleanly in a retest with a longer grace period",
    verdict=verdict,
    advice="Set terminationGracePeriodSeconds higher than the preStop hook and the shutdown take together. "
    "In Compose, raise stop_grace_period.",
    fix=lambda shutdown: LongerGracePeriod(shutdown.longer.grace) if shutdown.longer else None,
    fix_summary="Longer grace period",
)
