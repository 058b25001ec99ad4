"""Locks that let other processes check whether the process running a game day or `simian inject` is alive.

That process holds a file lock. If the ledger is in PostgreSQL, it also holds an advisory lock there.

Advisory locks do not work through a pooler such as PgBouncer. Other machines then cannot tell whether the process is
alive, so they can restart an unfinished game day with ``--restart``, but cannot resume it.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from simian_army.agent.leader.file import FileLeaseStore
from simian_army.agent.leader.lease import LeaseStore
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.game_days import DayStartData
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.files import beside
from simian_army.core.util.threads import PeriodicTask
from simian_army.core.util.values import Value

if TYPE_CHECKING:
    from simian_army.results.runs.game_day_progress import GameDayProgress

# The renewal interval and time to live for a PostgreSQL lock, in seconds.
RENEW_EVERY = 2.0
LOCK_LASTS = 30.0


class DayLocks(Value):
    """Locks that show whether the process running a game day is still alive.

    Each lock is a file in the same directory as ``file``. If the process dies, the lock is released but the file
    remains.

    Other machines cannot see a file lock. If the ledger is on a database server, the process therefore also acquires a
    database lock with the same name. ``on_server`` is the factory for that lock.
    """

    file: Path
    actor: str
    clock: Clock
    on_server: Callable[[str], LeaseStore] | None = None

    @contextmanager
    def keep(self, name: str) -> Iterator[DayStartData | None]:
        """Hold the named lock for the duration of the ``with`` block.

        Yield the lock's details to record in the ledger, or None if another process holds the lock. If locking fails
        with an error, the block still runs, but other processes may be unable to detect that this one is alive.
        """
        file = self._file_lock(name)
        is_shared = False
        with ExitStack() as releasing:
            releasing.callback(file.release)
            is_ours = True
            with suppress(LedgerError):
                is_ours = file.acquire()
            if is_ours and self.on_server:
                shared = self.on_server(name)
                releasing.callback(shared.release)
                with suppress(LedgerError):
                    is_ours = is_shared = shared.acquire()
                if is_shared:
                    renewing = PeriodicTask(_Renewal(shared), self.clock, RENEW_EVERY)
                    renewing.start()
                    releasing.callback(renewing.stop)
            yield DayStartData(lock=name, is_lock_shared=is_shared) if is_ours else None

    def remove(self, name: str) -> None:
        """Delete a lock file. The caller must hold the lock and ensure that no unfinished game day needs it."""
        with suppress(OSError):
            self._file_lock(name).path.unlink()

    def is_kept(self, day: GameDayProgress) -> bool | None:
        """Return whether a live process holds the game day's lock, or None if this process cannot check the lock."""
        name = day.lock or day.id  # earlier versions named the lock after the day
        return self._is_held(name, is_shared=day.is_lock_shared)

    def is_attended(self, request: RequestData) -> bool | None:
        """Return whether a request's sender holds its lock, or None if the database server cannot be queried.

        If the sender is gone, delete any lock file that it left.
        """
        if self._is_held(request.lock, is_shared=False):  # a file lock survives a restart of the server
            return True
        is_held = request.is_lock_shared and self._is_held(request.lock, is_shared=True)
        if is_held is False:
            self.remove(request.lock)
        return is_held

    def _is_held(self, name: str, *, is_shared: bool) -> bool | None:
        if is_shared and self.on_server:
            try:
                return self.on_server(name).is_taken()
            except LedgerError:
                return None
        lock = self._file_lock(name)
        return bool(lock.is_taken()) if lock.path.exists() else None

    def _file_lock(self, name: str) -> FileLeaseStore:
        return FileLeaseStore(beside(self.file, name), self.actor, self.clock)


class _Renewal(Value):
    """A periodic task that renews a game day's PostgreSQL lock.

    If the lock was lost, for example because the database server restarted, the task acquires it again.
    """

    lock: LeaseStore

    def run_once(self) -> None:
        with suppress(LedgerError):
            if not self.lock.renew():
                self.lock.release()
                self.lock.acquire()
