"""The weakness ``ignores-sigterm``."""

from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.features.resilience.observations.start_and_stop import Shutdown
from simian_army.features.resilience.verdicts.check import Check, Verdict, failed, not_applicable, not_tested, passed
from simian_army.features.resilience.verdicts.launcher import launcher_verdict


def verdict(shutdown: Shutdown) -> Verdict:
    """Report a killed container, unless more time or a closed client connection lets it exit."""
    nouns = shutdown.nouns
    end = shutdown.termination
    longer = shutdown.longer
    if not end.ended:
        return not_tested(f"the {nouns.replica}'s exit was not observed")
    if not end.killed:
        return _judge_exit(shutdown)
    if shutdown.is_capped:
        return not_tested(f"was still running after {end.grace} s; the test did not wait for the full grace period")
    if longer and longer.ended and not longer.killed:
        if shutdown.needs_more_time:
            return not_applicable("the process exits, but needs more time than its grace period")
        if shutdown.was_kept_busy:
            return passed("exits only once its clients have closed their keep-alive connections", is_shown=True)
        return not_tested(
            f"{shutdown.describe_kill()}, but a second {nouns.replica} exited in time; run the test again"
        )
    if not (longer and longer.killed) and (shutdown.was_kept_busy or shutdown.sleep > end.grace / 2):
        return not_tested(f"{shutdown.describe_kill()}, possibly because of its preStop hook or the test's requests")
    return failed(shutdown.describe_kill())


def _judge_exit(shutdown: Shutdown) -> Verdict:
    end = shutdown.termination
    under_load = shutdown.slowed or shutdown
    if end.launcher and under_load.cut_in_flight:  # one cause gets one finding
        return not_applicable("the launcher exited before the server could shut down")
    if end.launcher:
        return launcher_verdict(end.launcher)
    # Some servers, such as Uvicorn, drain and then raise the signal again.
    has_drained = under_load.finished_in_flight and not under_load.cut_in_flight
    if end.may_lack_handler and not has_drained:
        reason = "the stop signal itself ended the process; without a handler, it would ignore that signal as PID 1"
        if under_load.cut_in_flight:
            return not_applicable(reason)
        return not_tested(f"{reason}. To see whether it drains, add --request with a path that takes a second")
    return passed(f"exited with code {end.exit_code}" if end.exit_code else "exited cleanly", is_shown=True)


CHECK = Check(
    id="ignores-sigterm",
    test=SHUTDOWN,
    order=5,
    goal="Exits on the stop signal",
    title="Ignores the stop signal",
    shown_by=("shutdown",),
    why="Every rollout and node drain waits for the whole grace period, and then kills the process in the middle of "
    "its work.",
    evidence="A container is killed at the end of the grace period, and also with a longer one. Locally, a "
    "launcher exits and leaves its server running",
    verdict=verdict,
    advice="Handle SIGTERM: finish in-flight requests, close connections, cancel timers, and exit. If the program is "
    "started from a shell, use `exec` so that it receives the signal.",
)
