"""Prioritise groups that have gone too long without a fault (the ``due_after`` setting)."""

import threading
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import batched

from msgspec import Struct, field

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import NO_RUN, AuditEvent, EventFactory, Phase
from simian_army.core.events.origin import seen_from
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.model.entities import Fault, Finding, Target
from simian_army.core.model.targets import OPTED_IN, OPTED_OUT
from simian_army.core.util.errors import AlreadyThere
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace

NAMED = 20
"""The maximum number of names to include when a ledger event lists the workloads that are due for a fault."""

BATCH = 500
"""The most opt-in and opt-out events in one transaction, so that other writers do not wait long for the ledger."""

FIRST = 50
"""The maximum number of overdue faults that a run moves to the front of its queue.

The ``due_after`` setting gives priority to groups that have gone too long without a fault. These groups stay overdue if
the guards keep denying their faults. Without a limit, other groups might never get a turn.
"""


class Due(Value):
    """The groups (such as Deployments) that are due for a fault, each with a human-readable reason."""

    groups: Mapping[str, str] = field(default_factory=dict)

    def want(self, want: int) -> int:
        """Return the number of targets to select: ``want``, but at least one if a group is due for a fault."""
        return max(want, 1) if self.groups else want

    def named(self) -> list[str]:
        """Return the sorted group names to record in a ledger event.

        A long list is truncated and ends with "N more".
        """
        names = sorted(self.groups)
        more = len(names) - NAMED
        return [*names[:NAMED], f"{more} more"] if more > 0 else names

    def first(self, proposals: Iterable[Fault | Finding], want: int) -> Iterable[Fault | Finding]:
        """Reorder the proposed faults so that overdue groups come first, taking one fault from each group in turn.

        ``want`` is the number of targets that the run would normally select. If it is 0, only the proposals for overdue
        groups are returned.
        """
        if not self.groups:
            return proposals
        proposed = list(proposals)
        round_of = _rounds(proposed, self.groups)  # by index: 0 for a group's first fault, 1 for its second, ...
        overdue = sorted(round_of, key=lambda index: round_of[index])  # stable, so each round keeps its order
        if not want:
            return [proposed[index] for index in overdue]

        front = overdue[:FIRST]  # limited, so that the other groups still get a turn
        rest = sorted(set(range(len(proposed))) - set(front))
        return [proposed[index] for index in (*front, *rest)]


class DueAfter(Value):
    """Finds the groups that are due for a fault, according to the ``due_after`` settings.

    - ``fleet``: a group is due after this long without a fault from any monkey. None disables this check.
    - ``monkeys``: intervals by monkey name. A group is also due if a monkey has not injected a fault into it within
      that monkey's interval.
    - ``cluster_uid``: the current cluster. Faults in other clusters do not count.
    """

    ledger: Ledger
    opted: OptInHistory
    fleet: timedelta | None = None
    monkeys: Mapping[str, timedelta] = field(default_factory=dict)
    cluster_uid: str = ""

    def ever(self, entry: str) -> bool:
        """Return True if ``due_after`` is configured for the monkey named ``entry`` or for the whole fleet."""
        return self.fleet is not None or self.monkeys.get(entry) is not None

    def among(self, entry: str, candidates: Sequence[Target], now: datetime) -> Due:
        """Return the candidate targets' groups that are overdue for a fault.

        The ``due_after`` setting limits how long a group may go without a fault. It can be set for the fleet and for
        each monkey, and a group is overdue when it reaches either limit. ``entry`` is the monkey's name.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        limits = [(self.fleet, ""), (self.monkeys.get(entry), entry)]  # the fleet's limit names no monkey
        configured = [(limit, monkey) for limit, monkey in limits if limit is not None]
        if not configured:
            return Due()
        groups = dict.fromkeys(target.group for target in candidates if target.group)
        if not groups:
            return Due()

        opted_in_since = self.opted.all()
        longest = max(limit for limit, _ in configured)
        attempts = self._faults_since(now - longest)

        due: dict[str, str] = {}
        for limit, monkey in configured:
            # Any monkey's fault counts for the fleet's limit, but only its own faults count for a monkey's limit.
            relevant = [attempt for attempt in attempts if monkey in ("", attempt.entry)]
            had_fault = {attempt.group for attempt in relevant if attempt.open or now - attempt.at < limit}
            for group in groups:
                since = opted_in_since.get(group)
                if since is None or group in had_fault:
                    continue
                if now - since >= limit:  # a group that opted in only recently is not overdue yet
                    due[group] = _reason(since, limit, monkey)
        return Due(due)

    def _faults_since(self, since: datetime) -> Sequence[Attempt]:
        """Return this cluster's faults, without denied ones and without restarts of callers, which test nothing."""
        attempts = self.ledger.attempts(since)
        faults = [attempt for attempt in attempts if attempt.phase is not Phase.DENIED and not attempt.is_restart]
        return seen_from(self.cluster_uid, faults)


class _LastEvent(Value):
    """A group's latest opt-in or opt-out event.

    ``since`` is when the group opted in, or None if it opted out. ``entry`` names the monkey that noticed the change,
    and ``seq`` is the event's row in the ledger.
    """

    since: datetime | None
    entry: str
    seq: int


class OptInHistory(Struct):
    """Uses the ledger to track when each group opted in. Each call reads only the events added since the last call."""

    ledger: Ledger
    _last_events: dict[str, _LastEvent] = field(default_factory=dict)
    _read_to: int = field(default=0)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def all(self) -> Mapping[str, datetime]:
        """Return when each group last opted in to faults. Groups that are not currently opted in are omitted.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        return {group: last.since for group, last in self._read().items() if last.since}

    def remember(self, candidates: Iterable[Target], event_factory: EventFactory, entry: str = "") -> None:
        """Record an opt-in for each candidate's group, unless the group is already recorded as opted in.

        ``candidates`` are the targets that are eligible for a fault, and ``entry`` is the monkey's name.

        Raises:
            LedgerError: the ledger cannot be written.
        """
        groups = {target.group for target in candidates} - {""}
        known = self._read() if groups else {}
        new = sorted(group for group in groups if group not in known or known[group].since is None)
        self._write([_event(OPTED_IN, group, known.get(group), event_factory, entry) for group in new])

    def forget(self, groups: Collection[str], event_factory: EventFactory, entry: str) -> None:
        """Record that these groups are no longer opted in to faults, as observed by the monkey named ``entry``.

        Groups whose opt-in was recorded by another monkey are skipped, because they may still be opted in to that
        monkey.

        Raises:
            LedgerError: the ledger cannot be written.
        """
        known = self._read() if groups else {}
        last_events = {group: known[group] for group in sorted(groups) if group in known}
        gone = [group for group, last in last_events.items() if last.since and last.entry in ("", entry)]
        self._write([_event(OPTED_OUT, group, last_events[group], event_factory, entry) for group in gone])

    def _read(self) -> Mapping[str, _LastEvent]:
        with self._lock:
            # Query by key rather than phase: findings of read-only monkeys share the phase, and can be very numerous.
            for event in self.ledger.with_key("opted-", after=self._read_to):
                self._read_to = event.seq
                self._apply(event)
            return dict(self._last_events)

    def _apply(self, event: AuditEvent) -> None:
        data = FindingData.of(event)
        rule = data.rule
        group = data.group
        known = self._last_events.get(group)
        if rule == OPTED_IN and (known is None or known.since is None):
            self._last_events[group] = _LastEvent(event.at, event.entry, event.seq)
        elif rule == OPTED_OUT:
            self._last_events[group] = _LastEvent(None, event.entry, event.seq)

    def _write(self, events: Sequence[AuditEvent]) -> None:
        for batch in batched(events, BATCH, strict=False):
            with suppress(AlreadyThere):  # another process recorded one; the next run records the rest
                self.ledger.append(*batch)


def _event(rule: str, group: str, last: _LastEvent | None, event_factory: EventFactory, entry: str) -> AuditEvent:
    """Build the event that records a group's opt-in or opt-out. ``last`` is its previous such event, if any."""
    if rule == OPTED_OUT:
        detail = f"{group} opted out"
    elif last:
        detail = f"{group} opted in again"
    else:
        detail = f"{group} opted in"
    # The key includes the previous event, so that each change has a key of its own.
    key = f"{rule}/{group}/after-{last.seq}" if last else f"{rule}/{group}"
    run = replace(NO_RUN, entry=entry)
    data = FindingData(rule=rule, severity="info", group=group, detail=detail)
    return event_factory.create(Phase.FOUND, run, payload=data, key=key)


def _reason(since: datetime, limit: timedelta, monkey: str) -> str:
    by = f" from {monkey}" if monkey else ""
    days = limit / timedelta(days=1)
    return (
        f"no fault{by} in the last {days:g} d (the `due_after` limit), although the group has been opted in since "
        f"{format_time(since, TimeForm.DATE_MINUTE)}"
    )


def _rounds(proposals: Sequence[Fault | Finding], groups: Mapping[str, str]) -> dict[int, int]:
    """Number each group's proposed faults from 0, so that the caller can interleave the groups round-robin.

    Return ``{index in proposals: number}``. Proposals whose group is not in ``groups`` are left out.
    """
    seen: Counter[str] = Counter()
    rounds: dict[int, int] = {}
    for index, proposal in enumerate(proposals):
        group = proposal.target.group
        if group in groups:
            rounds[index] = seen[group]
            seen[group] += 1
    return rounds
