"""Find the descendants of a supervisor, also in other process groups and sessions, and kill them."""

from __future__ import annotations

import os
from collections import defaultdict
from contextlib import suppress

import psutil

from simian_army.core.clock import Clock, wait_until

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
        self._adopters = {1, *(each.pid for each in self._supervisor.parents())}
        self._members: list[psutil.Process] = []

    def members(self) -> list[psutil.Process]:
        """Return the running members, parents before their children."""
        children = _children_by_parent()
        found = [each for each in (self._supervisor, *self._members) if each.is_running()]
        if self._marker:
            orphans = [each for pid in self._adopters for each in children[pid] if each not in found]
            found += filter(self._is_ours, orphans)
        for parent in found:  # the list grows by each generation
            found.extend([child for child in children[parent.pid] if child not in found])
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


def _children_by_parent() -> defaultdict[int, list[psutil.Process]]:
    # Process.children() would read the whole process table again for each orphan.
    children = defaultdict(list)
    for pid in psutil.pids():
        with suppress(psutil.Error):
            process = psutil.Process(pid)
            children[process.ppid()].append(process)
    return children


def _is_alive(process: psutil.Process) -> bool:
    with suppress(psutil.Error):
        # Linux shows a zombie once the main thread has ended, even if other threads still hold the sockets.
        return process.status() != psutil.STATUS_ZOMBIE or process.num_threads() > 1
    return False
