"""Waivers, with which a person lifts a limit that protects only against an unattended monkey."""

import shlex
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import datetime
from typing import Protocol

from simian_army.core.util.errors import UsageError
from simian_army.core.util.remote_user import remote_user
from simian_army.core.util.text import one_line, suggest_or_list
from simian_army.core.util.values import Value

COOLDOWN = "cooldown"
"""Lifts the fleet's and the monkey's cooldown, for the target and for any callers that the run restarts."""

HOURS = "hours"
"""Lifts the fleet's weekly blackouts that are active at the injection."""

WAIVABLE = (COOLDOWN, HOURS)

LONGEST_REASON = 300  # characters; the reason appears in notifications

_hours_waived_at: ContextVar[datetime | None] = ContextVar("hours_waived_at", default=None)


class Waiver(Value):
    """The limits that a person has waived for one command (``what``), with the person's name and reason."""

    what: tuple[str, ...]
    who: str
    why: str

    def __str__(self) -> str:
        """Return a phrase such as ``ann@laptop waived cooldown and hours: retest after the fix``."""
        return f"{self.who} waived {' and '.join(self.what)}: {self.why}"

    @property
    def note(self) -> str:
        """The waiver as a sentence for a result. The person's name keeps its case."""
        return f"{str(self).removesuffix('.')}."

    def check(self, waivable: Collection[str]) -> None:
        """Check the waiver against ``safety.waivable``.

        Raises:
            UsageError: a limit is unknown, the fleet does not allow waiving it, or the reason is missing.
        """
        for name in self.what:
            if "," in name:
                raise UsageError(f"{name!r} cannot be waived; repeat the option, as in --waive cooldown --waive hours")
            if name not in WAIVABLE:
                raise UsageError(f"{name!r} cannot be waived; {suggest_or_list(name, WAIVABLE)}")
            if name not in waivable:
                key = "the chart value config.safety.waivable" if remote_user() else "safety.waivable"
                raise UsageError(f"this fleet does not allow waiving {name}; the platform team can add it to {key}")
        if not self.why:
            raise UsageError("a waiver needs a reason for the workload's owners, such as --reason 'retest after a fix'")


class Ruling(Protocol):
    """A guard's decision, or its row in the ledger."""

    @property
    def allowed(self) -> bool: ...

    @property
    def lifted_by(self) -> str: ...


def new_waiver(what: Iterable[str] | None, who: str, why: str, waivable: Collection[str]) -> Waiver | None:
    """Return the waiver that a person has requested, or None if ``what`` is empty.

    Raises:
        UsageError: see ``Waiver.check``.
    """
    names = tuple(sorted(set(what or ())))
    if not names:
        return None
    waiver = Waiver(names, who, one_line(why, LONGEST_REASON))
    waiver.check(waivable)
    return waiver


def needed_waivers(decisions: Iterable[Ruling]) -> tuple[str, ...]:
    """Return the waivers that together would allow a denied fault; empty if any of its denials cannot be waived."""
    names = {decision.lifted_by for decision in decisions if not decision.allowed}
    return () if "" in names else tuple(sorted(names))


def waive_options(names: Collection[str], reason: str = "TEXT") -> str:
    """Return `` --waive cooldown --reason TEXT`` or the like, to append to a command; empty for no names."""
    options = "".join(f" --waive {name}" for name in WAIVABLE if name in names)
    return f"{options} --reason {shlex.quote(reason)}" if options else ""


@contextmanager
def waiving(waived: Collection[str], injected_at: datetime) -> Iterator[None]:
    """Apply a fault's waiver to the changes that this thread makes for that fault.

    A platform stops a slow change, such as a drain, during a blackout. It is shared by all runs, and by rollbacks, so
    it cannot hold the waiver itself.
    """
    token = _hours_waived_at.set(injected_at if HOURS in waived else None)
    try:
        yield
    finally:
        _hours_waived_at.reset(token)


def hours_waived_at() -> datetime | None:
    """Return when this thread's fault was injected, or None unless the thread works for a fault that waives hours."""
    return _hours_waived_at.get()
