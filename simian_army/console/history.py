"""The console's history of runs, with filters for workload, monkey and result.

The ledger has no index on workloads, and results are derived from events. Each page therefore searches a limited
number of runs, and links to the older ones, so that its cost does not grow with the ledger.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache, partial

from simian_army.console.attribution import affected_targets, is_part_of_name, is_whole_name, read_outcomes
from simian_army.console.model import Console, View
from simian_army.console.runs import ShownRun, denied_workloads, group_by_run, show_runs
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.runs import SummaryData
from simian_army.core.model.entities import Target
from simian_army.core.model.targets import LONGEST_NAME, group_as_target
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted, typed
from simian_army.core.util.values import Value, replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.base.phrases import monkey_text
from simian_army.results.base.result import EXIT_CODES
from simian_army.results.runs.game_day_progress import read_progress
from simian_army.results.runs.view_reader import RunViews

PAGE_SIZE = 25

MAX_RUNS = 1_000
"""How many of the fleet's runs one page searches. Other monkeys' runs count too, although the index skips them."""

MAX_EVENTS = 20_000
"""A search also ends after decoding this many events, because a long fault or a conformity scan has thousands."""


class Filters(Value):
    """The conditions that a listed run meets. An empty one matches every run.

    ``hides_idle`` leaves out the runs that did nothing, unless no other run matches. If ``is_partial``,
    ``workload`` may be any part of a name. So may ``monkey``, unless it is the whole name of one that has run.
    """

    workload: str = ""
    monkey: str = ""
    result: str = ""
    hides_idle: bool = False
    is_partial: bool = False

    def matches(self, target: Target) -> bool:
        """Return True if the filter names this target, its workload or its namespace."""
        is_namespace = self.workload.lower().removeprefix("namespace ") == target.scope
        return is_namespace or (is_part_of_name if self.is_partial else is_whole_name)(self.workload, target)

    def is_named(self, workload: str) -> bool:
        """Return True if the filter names this workload, such as ``shop/Deployment/web``, or its namespace."""
        return self.matches(group_as_target(workload))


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
    monkey = filters.monkey.removeprefix("monkey ")
    entry = monkey if ledger.run_starts(monkey, before=ledger.last_seq() + 1, limit=1) else ""
    while starts := ledger.run_starts(entry, before=before, limit=PAGE_SIZE):
        by_id = {start.run: start for start in starts if _is_part_of_monkey(monkey, start.entry)}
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
    has_older = last and ledger.run_starts(entry, before=last.seq, limit=1)
    return HistoryPage([run for run, _ in listed], last if has_older else None, len(idle) if found else 0)


def _find_search_end(ledger: SqlLedger, before: int) -> int:
    """Return the row at which the oldest run that one page may search started, or 0 if it may search them all."""
    oldest = ledger.run_starts("", before=before, limit=1, skip=MAX_RUNS - 1)
    return oldest[0].seq if oldest else 0


def _is_part_of_monkey(text: str, entry: str) -> bool:
    """Return True if a monkey's name, or the words that pages show for it, contain the text in any case."""
    return any(text.lower() in name.lower() for name in (entry, monkey_text(entry)))


def _affecting(ledger: SqlLedger, runs: Sequence[str], filters: Filters) -> Iterator[str]:
    """Yield the runs whose faults affected the filter's target or namespace, directly or indirectly, or were denied."""
    summaries = ((event.run, SummaryData.of(event)) for event in ledger.read_runs(runs, Phase.DENIED))
    denied = {run for run, summary in summaries if any(map(filters.is_named, denied_workloads(summary)))}
    intents = ledger.read_runs(runs, Phase.INTENDED)
    outcomes = read_outcomes(ledger, intents)
    for run, own in group_by_run(runs, intents).items():
        targets = (target for intent in own for target in affected_targets(intent, outcomes[intent.seq]))
        if run in denied or any(map(filters.matches, targets)):
            yield run


def _runs_with_id(ledger: SqlLedger, text: str) -> list[Sequence[AuditEvent]]:
    """Return the events of the run with this ID, or of each run of the game day with this ID, newest first."""
    words = text.lower().split()
    events = list(ledger.query(run=words[-1])) if words else []
    if any(event.phase is Phase.FIRED for event in events):
        return [events]
    days = read_progress(event for event in events if event.phase is Phase.GAMEDAY)
    ids = [run for day in days for step in day.steps.values() for attempt in step.tries for run in attempt.runs]
    return list(group_by_run(reversed(ids), ledger.read_runs(ids)).values())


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
    runs = _runs_with_id(context.ledger, filters.workload)
    page = HistoryPage(show_runs(console.views(), runs), None) if runs else search(filters)
    # A whole name comes first, so that shop/web does not also find shop/web-admin, whatever the other filters are.
    is_unknown = filters.workload and not (page.runs or before or filters.is_partial)
    if is_unknown and (filters.result or filters.monkey):
        is_unknown = not search(Filters(filters.workload)).runs
    if is_unknown and (similar := search(replace(filters, is_partial=True))).runs:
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
