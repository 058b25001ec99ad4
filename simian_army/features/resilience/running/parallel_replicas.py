"""Let several replicas run side by side, but start them one after another, since each may migrate a database."""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager

from msgspec import Struct, field

from simian_army.core.model.resilience.model import Progress, ResilienceReport, VerifiedPatch
from simian_army.features.resilience.fixes import Fix
from simian_army.features.resilience.observations.traffic import finished
from simian_army.features.resilience.replica import Replica, Replicas, Setup, Stopped, Waiting, wait_silently

type OpenReplicas = Callable[[Progress], AbstractContextManager[Replicas]]

_STOP_POLL = 0.2
"""The seconds within which a thread that waits for its turn notices Ctrl-C."""


class ParallelReplicas(Struct):
    """Opens independent sources of replicas, one for each thread. Setting ``is_closed`` stops all their experiments."""

    open_replicas: OpenReplicas
    progress: Progress
    is_closed: bool = False
    starting: threading.Lock = field(default_factory=threading.Lock)
    _opening: threading.Lock = field(default_factory=threading.Lock)

    @contextmanager
    def open(self) -> Iterator[Replicas]:
        """Yield a source of replicas, and remove its last replica afterwards."""
        turn = _Turn(self)
        with ExitStack() as closing:
            closing.callback(turn.release)
            with self._opening:  # so that no two sources choose the same port
                replicas = closing.enter_context(self.open_replicas(turn))
            yield _ThreadReplicas(replicas, turn)


class _Turn(Struct):
    """One thread's turn to start a ``replica``. As that replica's ``Progress``, it is called before each poll."""

    owner: ParallelReplicas
    replica: Replica | None = None
    _is_held: bool = False

    def acquire(self) -> None:
        self.replica = None
        while not self._is_held:
            self._is_held = self.owner.starting.acquire(timeout=_STOP_POLL)
            if self.wait(0):
                raise Stopped

    def release(self) -> None:
        if self._is_held:
            self._is_held = False
            self.owner.starting.release()

    def wait(self, seconds: float) -> bool:
        if self._is_held and self.replica and _has_started(self.replica):
            self.release()
        return self.owner.progress.wait(seconds) or self.owner.is_closed

    def update(self, report: ResilienceReport, activity: str = "") -> None:
        self.owner.progress.update(report, activity)

    def last_tested(self, title: str) -> float:
        return self.owner.progress.last_tested(title)

    def pool_lock(self, server: str) -> threading.Lock:
        return self.owner.progress.pool_lock(server)


class _ThreadReplicas(Struct):
    replicas: Replicas
    turn: _Turn

    def start(self, setup: Setup, waiting: Waiting = wait_silently) -> Replica:
        self.turn.acquire()
        self.turn.replica = self.replicas.start(setup, waiting)
        return self.turn.replica

    def patch(self, fixes: Sequence[Fix]) -> VerifiedPatch | None:
        return self.replicas.patch(fixes)


def _has_started(replica: Replica) -> bool:
    """Return whether a replica has served something. Many servers open their port before they load the application."""
    if not replica.ready:
        return False
    since_ready = finished(replica.requests(replica.ready))
    return any(not request.has_failed for request in since_ready)
