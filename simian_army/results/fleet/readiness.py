"""Decide whether a workload may be released now, for ``simian ready`` and the agent's HTTP server."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, Literal, Protocol

from msgspec import to_builtins

from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.model.entities import Target
from simian_army.core.model.namespaced_names import confine, confining_namespace
from simian_army.core.model.targets import LONGEST_NAME, NAMESPACE_PREFIXES, OPTED_IN, is_called, parse_group
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.text import one_line, suggest
from simian_army.core.util.values import Value, replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.base.result import sentence
from simian_army.results.fleet.release_blockers import ReleaseWait, groups_in, read_waits, target_in
from simian_army.results.resilience.history import WorkloadTests, summarize_tests

type Answer = Literal["ready", "not ready", "unknown"]

EXIT_CODES: Mapping[Answer, int] = {"ready": 0, "not ready": 3, "unknown": 4}

SEARCHED = 100_000
"""How many recent ledger events to search for a workload name before reporting the name as unknown.

The search is needed only for workloads that have not opted in. Such a workload is recognised if a recent event shows
that it was affected by a fault.
"""

NOT_CHECKED = ("whether the workload is healthy now", "faults that start after this check")


class Records(Protocol):
    """The faults that the watchdog has on record, independently of the ledger."""

    @property
    def held(self) -> Sequence[HeldFault]:
        """The faults in the watchdog's records, except those that have already ended according to the ledger."""
        ...

    @property
    def place(self) -> str:
        """Where the watchdog's records are stored, in a form suitable for messages."""
        ...

    @property
    def error(self) -> str:
        """The error from reading the watchdog's records, or an empty string if there was none."""
        ...


class KnownWeakness(Value):
    """An unresolved weakness, such as ``no-timeout``, with the test that found it and its exemption, if any."""

    workload: str
    id: str
    test: str
    exempt: str = ""


class Readiness(Value):
    """The result of `simian ready`: whether a new release may be deployed to a workload or namespace.

    - ``waits``: the conditions that block the release.
    - ``checked``: the sources that were consulted.
    - ``known``: whether the ledger mentions this workload or namespace; None if the ledger could not be read.
    - ``weaknesses``: what resilience tests have found. They block nothing, because their fix is a release.
    - ``weaknesses_error``: why that list may be out of date.
    """

    name: str
    result: Answer
    reason: str
    waits: tuple[ReleaseWait, ...] = ()
    checked: tuple[str, ...] = ()
    known: bool | None = None
    weaknesses: tuple[KnownWeakness, ...] = ()
    weaknesses_error: str = ""

    def __str__(self) -> str:
        return self.reason

    @property
    def exit_code(self) -> int:
        """The exit code for ``simian ready``."""
        return EXIT_CODES[self.result]

    @property
    def failed(self) -> list[str]:
        """The workloads that have an open weakness that is not exempt."""
        return sorted({each.workload for each in self.weaknesses if not each.exempt})

    def with_tests(self, tested: Mapping[str, WorkloadTests]) -> Readiness:
        """Return the same answer with the unresolved weaknesses of these workloads."""
        found = (
            KnownWeakness(workload, each.weakness.id, each.found.test.title, each.weakness.exempt)
            for workload, tests in sorted(tested.items())
            for each in tests.weaknesses.values()
        )
        return replace(self, weaknesses=tuple(found))

    def as_json(self) -> dict[str, Any]:
        """Return the result of the readiness check as a dictionary for JSON output."""
        return {
            "name": self.name,
            "result": self.result,
            "reason": self.reason,
            "exit_code": self.exit_code,
            "known": self.known,
            "waits": [wait.as_json() for wait in self.waits],
            "checked": list(self.checked),
            "not_checked": list(NOT_CHECKED),
            "failed": self.failed,
            "weaknesses": to_builtins(list(self.weaknesses)),
            "weaknesses_error": self.weaknesses_error or None,
        }


def check_ready(  # noqa: PLR0913 - the options are keyword-only
    ledger: SqlLedger, records: Records, name: str, now: datetime, *, allow_new: bool = False, cluster: str = ""
) -> Readiness:
    """Return whether a workload, or a whole namespace, may be released. This is read-only and never raises.

    If the name matches several workloads, all of them are checked. A name that is not in the ledger may be a typo, so
    it counts as ready only if ``allow_new`` is true. If ``cluster`` (a UID) is given, faults in other clusters are
    ignored.
    """
    name = confine(one_line(name, LONGEST_NAME), confining_namespace(name))
    try:
        return _decide(ledger, records, name, now, allow_new=allow_new, cluster=cluster)
    except LedgerError as error:
        return unknown(name, str(error))


def unknown(name: str, why: str) -> Readiness:
    """Build the result for a workload whose readiness cannot be determined from the ledger and watchdog records."""
    return Readiness(name, "unknown", sentence(f"cannot determine whether {name} is ready: {why}"))


def read_weak_workloads(ledger: SqlLedger, name: str, cluster: str) -> Mapping[str, WorkloadTests]:
    """Return the stored test results of the workloads that ``name`` means, if they have an unresolved weakness.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    events = ledger.read({"phase": Phase.TESTED}, json=_end_of(name))
    tested = summarize_tests(events, cluster)
    return {group: tests for group, tests in tested.items() if tests.weaknesses and _means(name, [group])}


def unresolved_failures(
    ledger: SqlLedger, tests: Sequence[tuple[str, str]], now: datetime, cluster: str
) -> list[ReleaseWait]:
    """Return the failures that no user has analysed yet, and the faults that could not be reverted.

    ``tests`` lists the ``(monkey, target name)`` pairs to look for. If a pair names a target, any failure on that
    target counts, whichever monkey caused it. If the target name is empty, any failure in that monkey's runs counts.

    If ``cluster`` (a UID) is set, failures in other clusters are ignored.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    targets = [target for _, target in tests if target]
    monkeys = {monkey for monkey, target in tests if not target}
    runs = {attempt.run for attempt in ledger.attempts(now) if attempt.entry in monkeys}
    return [
        wait
        for wait in read_waits(ledger, (), now, cluster)
        if wait.state in ("failed", "stuck")
        and (wait.run in runs or any(_means(target, wait.groups, [wait.target]) for target in targets))
    ]


def _decide(  # noqa: PLR0913 - as above
    ledger: SqlLedger, records: Records, name: str, now: datetime, *, allow_new: bool, cluster: str
) -> Readiness:
    label = ledger.database.label
    last = ledger.last_seq()
    read_records = () if records.error else (f"the watchdog's records in {records.place}",)
    checked = (f"the ledger {label} up to row {last}", *read_records)
    all_waits = read_waits(ledger, records.held, now, cluster)
    waits = tuple(wait for wait in all_waits if _means(name, wait.groups, [wait.target] if wait.blocks_target else ()))
    if waits:
        more = f"; and {len(waits) - 1} more" if len(waits) > 1 else ""
        reason = f"{name} is not ready: {waits[0].reason.rstrip('.')}{more}."
        return Readiness(name, "not ready", reason, waits, checked, known=True)
    if not ledger.is_in_use():
        why = (
            f"no agent has used the ledger {label} (dry runs do not count). Set `ledger` to the one that your agent "
            "uses"
        )
        return replace(unknown(name, why), known=False)
    if records.error:
        return replace(unknown(name, f"the watchdog's records cannot be read: {records.error}"), checked=checked)

    opted_in = {FindingData.of(event).group for event in ledger.with_key(f"{OPTED_IN}/")}
    if _means(name, opted_in) or _had_fault(ledger, name, cluster, after=max(0, last - SEARCHED)):
        reason = f"{name} is ready: it has no active faults and no failed runs awaiting analysis."
        return Readiness(name, "ready", reason, checked=checked, known=True)
    meant = _miswritten(name, (group for wait in all_waits for group in wait.groups))
    why = f"no workload with this name has opted in or been tested recently{_hint(name, opted_in)}"
    if allow_new and not meant:
        reason = (
            f"{name} is reported as ready only because you passed --allow-new (or ?allow_new=true over HTTP): {why}"
        )
        return Readiness(name, "ready", reason, checked=checked, known=False)
    how = (
        "If the workload is new or is not tested with fault injection, pass --allow-new (for HTTP requests, add "
        "?allow_new=true)"
    )
    why = (
        f"this workload name is not in the ledger; did you mean {meant}, which is currently not ready?"
        if meant
        else f"{why} {how}"
    )
    return replace(unknown(name, why), checked=checked, known=False)


def _means(name: str, groups: Iterable[str], targets: Iterable[Target] = ()) -> bool:
    """Return True if ``name`` identifies one of the given workloads or targets, or a namespace that contains one."""
    return any(
        is_called(name, target)
        or (target.scope and name in (each + target.scope for each in ("", *NAMESPACE_PREFIXES)))
        for target in (*targets, *map(parse_group, _with_flagger_workloads(groups)))
    )


def _with_flagger_workloads(groups: Iterable[str]) -> Iterator[str]:
    """Yield these workload names. For each Flagger Canary, also yield the workloads that it may manage.

    For a Canary called ``web``, those are the Deployments and DaemonSets called ``web`` and ``web-primary``.
    """
    for group in groups:
        yield group
        scope, is_canary, name = group.partition("/Canary/")
        if is_canary:
            yield from (
                f"{scope}/{kind}/{name}{end}" for kind in ("Deployment", "DaemonSet") for end in ("", "-primary")
            )


def _miswritten(name: str, groups: Iterable[str]) -> str:
    """Guess which workload the user meant by a malformed name. Return ``namespace/name``, or an empty string.

    For example, an unset shell variable can produce ``shop/``. The guess is then the first workload in ``shop``.
    """
    *words, last = re.split("[ /]", name.lower())
    targets = (each for each in map(parse_group, groups) if each.scope in words)
    return next((f"{each.scope}/{each.name}" for each in targets if last in (each.name, "")), "")


def _had_fault(ledger: SqlLedger, name: str, cluster: str, after: int) -> bool:
    """Return True if the ledger records a fault that affected this workload.

    Only rows with a sequence number greater than ``after`` are searched.

    Indirect effects count too: a fault on a node affects the workloads whose pods run on that node.
    """
    # Prefilter on the stored JSON text, so that the database skips most intents and _means checks only the rest.
    end_of_name = _end_of(name)
    is_bare = "/" not in name or name.startswith(NAMESPACE_PREFIXES)
    parts = [f'{end_of_name}"', *([f'"{end_of_name}/'] if is_bare else [])]  # a group begins with its namespace
    return any(
        not intent.dry_run
        and not is_other_cluster(IntentData.of(intent).cluster, cluster)
        and _means(name, groups_in(intent), [target_in(intent)])
        for part in parts
        for intent in ledger.read({"phase": Phase.INTENDED}, after=after, json=part, newest_first=True)
    )


def _end_of(name: str) -> str:
    """Return the last part of a name, as it appears in the JSON text of an event."""
    return json.dumps(re.split("[ /]", name)[-1])[1:-1]


def _hint(name: str, groups: Iterable[str]) -> str:
    """Return a "did you mean" suffix for an error message, or just a full stop if no known name is similar."""
    targets = [parse_group(group) for group in groups]
    names = {each for target in targets for each in (f"{target.scope}/{target.name}", target.scope)}
    similar = suggest(name.partition(" ")[2] or name, sorted(names), similarity=0.8)
    return f"; {similar}" if similar else "."
