"""The weakness ``killed-while-starting``."""

from simian_army.core.model.resilience.names import STARTUP
from simian_army.features.resilience.fixes import StartupProbe
from simian_army.features.resilience.observations.start_and_stop import Startup
from simian_army.features.resilience.verdicts.check import Check, Verdict, cannot_occur, failed, passed


def verdict(startup: Startup) -> Verdict:
    """Report a container that started only once it was given more time."""
    ready = f"ready after {max(0.0, startup.ready - startup.started):.1f} s"
    if startup.killed:
        return failed(
            f"a failing probe restarts {startup.nouns.container(startup.killed)} while it is starting; with more time "
            f"it is {ready}"
        )
    if not startup.can_be_restarted:
        return cannot_occur(f"has no liveness or startup probe, and was {ready}")
    return passed(f"was {ready}", is_shown=True)


CHECK = Check(
    id="killed-while-starting",
    test=STARTUP,
    order=1,
    goal="Starts without being restarted",
    title="Is restarted before it has finished starting",
    shown_by=("probe",),
    why="New pods restart in a loop, so the service cannot roll out, scale up or replace a lost pod.",
    evidence="A probe restarts the container before it is ready, although it can start if given more time",
    verdict=verdict,
    advice="Add a startup probe that allows enough time for the slowest startup.",
    fix=lambda startup: StartupProbe(startup.killed),
    fix_summary="Startup probe",
)
