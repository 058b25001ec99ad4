"""The console's history of runs, with filters for workload, monkey and result.

The ledger has no index on workloads, and results are derived from events. Each page therefore searches a limited
number of runs, and links to the older ones, so that its cost does not grow with the ledger.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache, partial

from simian_army.console.attribution import groups_around, is_part_of_name
from simian_army.console.model import Console, View
from simian_army.console.runs import ShownRun, group_by_run, show_runs
from simian_army.core.errors import UsageError
from simian_army.core.events import AuditEvent, Phase
from simian_army.core.payloads.faults import IntentData
from simian_army.core.targets import LONGEST_NAME, group_as_target, is_called
from simian_army.core.text import quoted, typed
from simian_army.core.values import Value, replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.affected_callers import affected_callers
from simian_army.results.model import EXIT_CODES
from simian_army.results.view_reader import RunViews

PAGE_SIZE = 25

MAX_RUNS = 1_000
"""How many of the fleet's runs one page searches. Other monkeys' runs count too, although the index skips them."""

MAX_EVENTS = 20_000
"""A search also ends after decoding this many events, because a long fault or a conformity scan has thousands."""


class Filters(Value):
    """The conditions that a listed run meets. An empty one matches every run.

    ``hides_idle`` leaves out the runs that did nothing, unless no other run matches. If ``is_partial``,
    ``workload`` may be any part of a name, in any case.
    """

    workload: str = ""
    monkey: str = ""
    result: str = ""
    hides_idle: bool = False
    is_partial: bool = False

    def is_named(self, workload: str) -> bool:
        """Return True if the filter names this workload, such as ``shop/Deployment/web``."""
        matches = is_part_of_name if self.is_partial else is_called
        return matches(self.workload, group_as_target(workload))


class HistoryPage(Value):
    """The matching runs, newest first. If there are older runs, ``last`` is the start of the last one searched.

    ``hidden`` counts the runs in that range that were left out because they did nothing.
    """

    runs: Sequence[ShownRun]
    last: AuditEvent | None
    hidden: int = 0

    @property
    def is_full(self) -> bool:
        """True if the search ended because the page had no more room."""
        return len(self.runs) == PAGE_SIZE


def history_view(console: Console) -> View:
    """Create the view that lists past runs."""
    return View("/history", "History", "history.html", partial(_read, console))


def find_runs(ledger: SqlLedger, views: RunViews, filters: Filters, before: int) -> HistoryPage:
    """Return a page of the matching runs that started before the ledger row ``before``."""
    found = list[tuple[ShownRun, AuditEvent]]()
    idle = list[tuple[ShownRun, AuditEvent]]()
    last = None
    search_end = cache(partial(_find_search_end, ledger, before))  # a full page does not need it
    decoded = 0
    while starts := ledger.run_starts(filters.monkey, before=before, limit=PAGE_SIZE):
        by_id = {start.run: start for start in starts}
        ids = list(_affecting(ledger, list(by_id), filters) if filters.workload else by_id)
        events = ledger.read_runs(ids)
        runs = show_runs(views, group_by_run(ids, events).values(), filters.is_named if filters.workload else None)
        for run in runs:
            if filters.result in ("", run.kind) and len(found) < PAGE_SIZE:
                (idle if filters.hides_idle and run.did_nothing else found).append((run, by_id[run.id]))
        decoded += len(events)

        last = starts[-1]
        before = last.seq
        if len(found) >= PAGE_SIZE or decoded >= MAX_EVENTS or last.seq <= search_end():
            break

    listed = found or idle[:PAGE_SIZE]
    if len(listed) == PAGE_SIZE:
        _, last = listed[-1]
    has_older = last and ledger.run_starts(filters.monkey, before=last.seq, limit=1)
    return HistoryPage([run for run, _ in listed], last if has_older else None, len(idle) if found else 0)


def _find_search_end(ledger: SqlLedger, before: int) -> int:
    """Return the row at which the oldest run that one page may search started, or 0 if it may search them all."""
    oldest = ledger.run_starts("", before=before, limit=1, skip=MAX_RUNS - 1)
    return oldest[0].seq if oldest else 0


def _affecting(ledger: SqlLedger, runs: Sequence[str], filters: Filters) -> Iterator[str]:
    """Yield the runs whose faults affected the filter's workload or namespace, directly or indirectly."""
    name = filters.workload
    facts = [*ledger.read_runs(runs, Phase.INTENDED), *ledger.read_runs(runs, Phase.JUDGED)]
    for run, events in group_by_run(runs, facts).items():
        groups = set(affected_callers(events))
        names = set[str]()
        for intent in (event for event in events if event.phase is Phase.INTENDED):
            data = IntentData.of(intent)
            groups.update((data.group, *groups_around(intent)))
            names.update((data.name, f"{data.scope}/{data.name}"))
        if name in names or any(name == group_as_target(group).scope or filters.is_named(group) for group in groups):
            yield run


def _read(console: Console, query: Mapping[str, str]) -> Mapping[str, object]:
    context = console.context
    fields = ("workload", "monkey", "result", "all", "partial")
    given = {name: typed(query.get(name, ""))[:LONGEST_NAME] for name in fields}
    hides_idle = not (given["all"] or given["result"])
    filters = Filters(given["workload"], given["monkey"], given["result"], hides_idle, bool(given["partial"]))
    before = query.get("before", "")
    if not all(text.isprintable() for text in given.values()):
        raise UsageError("a filter contains a control character; use a name such as shop/web")
    if filters.result not in ("", *EXIT_CODES):
        raise UsageError(f"{quoted(filters.result)} is not a result; use one of: {', '.join(EXIT_CODES)}")
    if not re.fullmatch(r"[0-9]{0,18}", before):
        raise UsageError(f"{quoted(before)} is not a valid page; open History to start from the newest run")
    search = partial(find_runs, context.ledger, console.views(), before=int(before or context.ledger.last_seq() + 1))
    events = list(context.ledger.query(run=filters.workload.lower())) if filters.workload else []
    is_run = any(event.phase is Phase.FIRED for event in events)
    page = HistoryPage(show_runs(console.views(), [events]), None) if is_run else search(filters)
    # A whole name comes first, so that shop/web does not also find shop/web-admin.
    if filters.workload and not (page.runs or before or filters.result or filters.monkey):
        similar = search(replace(filters, is_partial=True))
        if similar.runs:
            page = similar
            filters = replace(filters, is_partial=True)
            given["partial"] = "1"
    return {
        "page": page,
        "filters": filters,
        "query": {name: text for name, text in given.items() if text},
        "is_first": not before,
        "before": before,
        "monkeys": [section.name for section in context.loaded.settings.monkeys],
        "results": list(EXIT_CODES),
    }
