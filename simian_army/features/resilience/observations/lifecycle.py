"""How a replica is probed and stopped, and how it ended.

Times are Unix times on the replica's clock, and durations are in seconds.
"""

from simian_army.core.util.values import Value


class HookFailure(Value):
    """A preStop hook that failed at the time ``at``. ``only_sleeps`` is True if it is meant to do nothing but wait."""

    container: str
    at: float
    only_sleeps: bool


class Launcher(Value):
    """A program that exited on the stop signal, and left its ``server`` running.

    ``direct_test`` says how to test that server without the launcher.
    """

    name: str
    server: str
    direct_test: str


class Termination(Value):
    """How a replica ended after it was asked to stop, with ``grace`` seconds to do so.

    - ``ended``: when the last container exited, or 0 if that was not observed.
    - ``killed``: the containers that were killed at the end of the grace period.
    - ``exit_code``: an exit code that reports a problem, otherwise 0.
    - ``began``: when the stop signal was sent, or the kubelet began to stop the containers; 0 if that is not known.
    - ``may_lack_handler``: True if the stop signal itself ended the process, which it cannot do to a container's PID 1.
    - ``unverified_hook``: a container whose preStop hook may have failed without the platform reporting it.
    - ``launcher``: the started process, if it exited before the server that it had launched.
    """

    grace: int
    ended: float = 0.0
    killed: tuple[str, ...] = ()
    exit_code: int = 0
    failed_hook: HookFailure | None = None
    began: float = 0.0
    may_lack_handler: bool = False
    unverified_hook: str = ""
    launcher: Launcher | None = None


class Lifecycle(Value):
    """The timing of a replica's probes and termination, according to its manifest.

    - ``sleep``: how long the preStop hooks are known to delay the stop signal of every container.
    - ``liveness_window``, ``readiness_window``: how long it takes until a probe that starts failing now has its
      effect; 0 without such a probe.
    """

    grace: int = 30
    sleep: float = 0.0
    liveness_window: float = 0.0
    readiness_window: float = 0.0
    has_hook: bool = False
    has_startup_probe: bool = False
