"""The finding for a launcher that hides how its server shuts down."""

from collections.abc import Iterable

from simian_army.core.util.values import replace
from simian_army.features.resilience.observations.lifecycle import Launcher
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.verdicts.check import Verdict, failed


def launcher_verdict(
    launcher: Launcher, loss: str = "", routes: Iterable[Route] = (), *, needs_repeat: bool = False
) -> Verdict:
    """Blame the launcher, and not the server's code. ``loss`` says what was in progress, such as requests."""
    evidence = (
        f"the launcher {launcher.name} exited on the stop signal and left its child, {launcher.server}, to be killed"
    )
    advice = (
        f"The cause is {launcher.name}, which did not pass the signal on and wait. If production uses this launcher, "
        "start the server directly there, or with `exec` in a script. "
        f"To test the server itself, {launcher.direct_test}."
    )
    finding = failed(f"{evidence} with {loss}" if loss else evidence, routes, needs_repeat=needs_repeat)
    return replace(finding, advice=advice)
