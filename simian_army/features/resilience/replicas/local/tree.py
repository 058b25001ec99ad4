"""Find the descendants of a supervisor, also in other process groups and sessions, and kill them."""

import os
from contextlib import suppress

import psutil

from simian_army.core.util.clock import Clock, wait_until

MARKER = "SIMIAN_PROCESS_TREE"
"""The variable by which a daemon is recognised, where the supervisor cannot adopt orphans."""

KILL_LIMIT = 10.0
"""The seconds after which to give up on a process that is stuck in the kernel, or belongs to another user."""


class ProcessTree:
    """The processes that a ``supervisor`` has started, directly or not. The supervisor must lead its own session.

    A process stays a member when its parent exits. An orphan that was never seen with its parent is recognised by the
    supervisor's session, or by the value ``marker`` in its environment. psutil compares start times, so a process that
    reuses a member's PID is never signalled.
    """

    def __init__(self, supervisor: int, marker: str) -> None:
        self._supervisor = psutil.Process(supervisor)
        self._marker = marker
        self._adopters = self._supervisor.parents() if marker else []  # usually PID 1 adopts the orphans
        self._members: list[psutil.Process] = []

    def members(self) -> list[psutil.Process]:
        """Return the running members, parents before their children."""
        orphans = [each for adopter in self._adopters for each in _children(adopter) if self._is_ours(each)]
        found: list[psutil.Process] = []
        for root in (self._supervisor, *self._members, *orphans):
            if root not in found and root.is_running():
                found += [each for each in (root, *_children(root, recursive=True)) if each not in found]
        self._members = [each for each in found if each != self._supervisor and _is_alive(each)]
        return self._members

    def kill(self, clock: Clock) -> list[int]:
        """Kill all members, including those that they start meanwhile, and return their PIDs."""
        killed = set()

        def kill_remaining() -> bool:
            members = self.members()
            for member in members:
                killed.add(member.pid)
                with suppress(psutil.Error):
                    member.kill()
            return not members

        wait_until(clock, kill_remaining, KILL_LIMIT, every=0.02)
        return sorted(killed)

    def _is_ours(self, orphan: psutil.Process) -> bool:
        with suppress(psutil.Error, OSError):
            if orphan.create_time() < self._supervisor.create_time():
                return False
            is_in_session = os.getsid(orphan.pid) == self._supervisor.pid and self._supervisor.is_running()
            return is_in_session or orphan.environ().get(MARKER) == self._marker
        return False


def _children(process: psutil.Process, *, recursive: bool = False) -> list[psutil.Process]:
    with suppress(psutil.Error):
        return process.children(recursive)
    return []


def _is_alive(process: psutil.Process) -> bool:
    with suppress(psutil.Error):
        # Linux shows a zombie once the main thread has ended, even if other threads still hold the sockets.
        return process.status() != psutil.STATUS_ZOMBIE or process.num_threads() > 1
    return False
