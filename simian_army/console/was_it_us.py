"""The console's "Was it us?" page, for checking whether a fault caused an incident.

It shows whether a fault affected a workload at a given time, and whether the workload could be targeted now.
"""

import re
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import partial

from simian_army.actions.fleet_state import FleetState
from simian_army.agent.config_in_force import other_configuration
from simian_army.app.cluster import KUBERNETES
from simian_army.app.context import Context
from simian_army.app.fleet import Fleet
from simian_army.app.platforms import command_builder, describe_unsearched
from simian_army.app.queries.schedule_warnings import schedule_fixes
from simian_army.console.attribution import (
    AROUND,
    AS_CALLER,
    MARGIN,
    Asked,
    PastFault,
    combine_reach,
    doubts_about,
    identify,
    namespaces_of,
    read_faults,
    read_intents,
    read_outcomes,
    targets_in,
    was_planned_for,
)
from simian_army.console.current_callers import find_current_callers
from simian_army.console.model import Answer, Console, View
from simian_army.core.events.event import AuditEvent
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.kubernetes.pods import Callers
from simian_army.core.model.targets import LONGEST_NAME, NamedScope, describe_selectors
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import LedgerError, PlatformError, SimianError, UsageError
from simian_army.core.util.text import quoted, span, typed
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.engine.decisions.guards import denials
from simian_army.forecast import why
from simian_army.recovery.watchdog.state import BY_RECORD, known_faults
from simian_army.results.base.result import sentence

MOST = 10
"""The maximum number of faults shown in each list on the "Was it us?" page."""

EARLIEST = datetime(2000, 1, 1, tzinfo=UTC)

PRINTED_TIME = re.compile(
    r"(?:(?:[A-Za-z]{3} )?(?P<date>\d{4}-\d\d-\d\d) )?"
    r"(?P<hour>\d\d?):(?P<minute>\d\d)(?::(?P<second>\d\d))?"
    r"(?: (?P<zone>[A-Za-z]+|[+-]\d+))?"
)
"""Every ``TimeForm`` with a time of day. Some zones have a number, such as ``+04``, instead of an abbreviation."""

SERVICE_NAME = re.compile(r"(?:service|svc)[ /](?:(?P<namespace>[a-z0-9-]+)/)?(?P<name>[a-z0-9-]+)")

TURN = 30.0
"""How long a search waits for the previous one to finish, in seconds.

Only one search runs at a time, because listing all targets uses a lot of memory.
"""


class Prospect(Value):
    """The targets that match a name, and whether each monkey could inject a fault into them now.

    ``asked`` holds the matching targets. If there are none, it is None and ``unknown_name`` holds the message to show.
    ``error`` explains why the search may be incomplete, for example because the platform could not be queried.
    ``callers`` has the current callers of the faults around the time in question, by their intents' row numbers.
    """

    asked: Asked | None
    answers: Sequence[why.MonkeyAnswer] = ()
    error: str = ""
    unknown_name: str = ""
    callers: Mapping[int, Callers] = {}


def was_it_us_view(console: Console) -> View:
    """Create the "Was it us?" page, which shows whether a fault could have caused an incident."""
    return View("/was-it-us", "Was it us?", "was_it_us.html", partial(_read, console, threading.Lock()))


def _read(console: Console, turn: threading.Lock, query: Mapping[str, str]) -> Mapping[str, object]:
    name = typed(query.get("workload", ""))[:LONGEST_NAME]
    when = typed(query.get("time", ""))[:LONGEST_NAME]
    form = {"workload": name, "time": when, "margin": span(MARGIN), "verdict": None, "prospect": None}
    if not name:
        return form
    context = console.context
    try:
        moment = parse_time(when, context.clock.now(), context.zone)
    except UsageError as error:
        return {**form, "verdict": Answer("Invalid time.", str(error), "inconclusive")}
    if not turn.acquire(timeout=TURN):
        return {
            **form,
            "verdict": Answer("Busy.", "Another search is in progress. Try again.", "inconclusive"),
        }
    try:
        return {**form, **_answer(console, name, moment)}
    finally:
        turn.release()


def parse_time(text: str, now: datetime, zone: tzinfo) -> datetime:
    """Parse a time such as ``14:05``, ``2026-11-23 14:05``, ``20m`` (20 minutes ago) or an ISO 8601 timestamp.

    A time that we print, such as ``Mon 2026-11-23 14:05:00 CET``, is accepted too. An empty string means now.

    Raises:
        UsageError: the format is not recognised, or the time is before 2000 or in the future.
    """
    try:
        moment = _read_time(text, now.astimezone(zone)).astimezone(UTC)
    except (ValueError, OverflowError) as error:
        hint = "use a value such as `14:05`, `2026-11-23 14:05` or `20m` (20 minutes ago)"
        raise UsageError(f"{quoted(text)} is not a valid time; {hint}.") from error
    if moment < EARLIEST:
        raise UsageError(f"{quoted(text)} is before {EARLIEST.year}.")
    if moment > now + MARGIN:
        raise UsageError(f"{format_time(moment, TimeForm.DATE_MINUTE, zone=zone)} is in the future.")
    return moment


def _read_time(text: str, now: datetime) -> datetime:
    """Parse a time in the time zone of ``now``. A time without a date means its most recent occurrence."""
    if text in ("", "now"):
        return now
    if ":" not in text:
        return now.astimezone(UTC) - parse_duration(text.removesuffix(" ago"))
    printed = PRINTED_TIME.fullmatch(text)
    if printed is None:
        moment = datetime.fromisoformat(re.sub(r" ?UTC$", "Z", text))
        return moment if moment.tzinfo else moment.replace(tzinfo=now.tzinfo)

    zone = (printed["zone"] or "").upper()
    now = now.astimezone(UTC) if zone == "UTC" else now
    clock = time(int(printed["hour"]), int(printed["minute"]), int(printed["second"] or 0), tzinfo=now.tzinfo)
    moment = datetime.combine(date.fromisoformat(printed["date"]) if printed["date"] else now.date(), clock)
    if not printed["date"] and moment > now + MARGIN:
        moment -= timedelta(days=1)
    # When daylight saving time ends, an hour occurs twice, and only the zone's name distinguishes the two.
    for candidate in (moment, moment.replace(fold=1)):
        if zone in ("", candidate.tzname()):
            return candidate
    return moment.replace(tzinfo=datetime.strptime(zone.ljust(5, "0"), "%z").tzinfo)  # only an offset is valid here


def _answer(console: Console, name: str, moment: datetime) -> Mapping[str, object]:
    context = console.context
    ledger = console.context.ledger
    around = console.readings.get()
    intents = read_intents(ledger, moment)
    outcomes = read_outcomes(ledger, intents)
    recent = [intent for intent in intents if was_planned_for(intent, moment) or not outcomes[intent.seq]]
    prospect = _look(console, name, list(targets_in(intents, outcomes)), recent)
    asked = prospect.asked
    if asked is None:
        why_not = [prospect.error] if prospect.error else []
        return {"verdict": Answer("Unknown.", sentence(prospect.unknown_name), "inconclusive", why_not)}
    with_reach = [
        (intent, combine_reach(intent, outcomes[intent.seq], prospect.callers.get(intent.seq))) for intent in intents
    ]
    faults = sorted(
        read_faults(console.views(), around.watchdog, with_reach, asked, moment),
        key=lambda fault: fault.distance(moment),
    )
    near = [fault for fault in faults if fault.distance(moment) <= MARGIN]
    affecting = [fault for fault in near if fault.way]
    doubts = [*_gaps(context, around, moment), *doubts_about(faults, asked, moment)]
    rollbacks = list(_rollbacks(context, asked, moment))
    commands = command_builder(context.loaded.settings)
    return {
        "verdict": _verdict(asked.label, moment.astimezone(context.zone), affecting, rollbacks, doubts[:MOST]),
        "moment": moment,
        "affecting": affecting,
        "rollbacks": [(event, FindingData.of(event).detail) for event in rollbacks],
        "possible": [fault for fault in near if fault.path],
        "others": [fault for fault in near if not (fault.way or fault.path)],
        "earlier": [fault for fault in faults if fault.way and MARGIN < fault.distance(moment) <= AROUND],
        "most": MOST,
        "prospect": prospect,
        "other_configuration": other_configuration(context.fleet_access),
        "advice": partial(why.advice, commands=commands),
        "denials": denials,
        "selects": describe_selectors,
    }


def _verdict(
    label: str,
    moment: datetime,
    affecting: Sequence[PastFault],
    rollbacks: Sequence[AuditEvent],
    doubts: Sequence[str],
) -> Answer:
    at = format_time(moment, TimeForm.WEEKDAY_SECOND, zone=moment.tzinfo)
    certain = sorted((fault for fault in affecting if fault.is_certain), key=lambda fault: fault.is_test)
    if found := next(iter(certain), None):
        distance = found.distance(moment)
        side = "after" if found.intent.at > moment else "before"
        when = f"{span(distance)} {side} {at}" if distance >= timedelta(seconds=1) else f"at {at}"
        if found.is_test:
            text = (
                f"A test pod of {label} ran {when}. It got no traffic, but may have used the workload's dependencies."
            )
            return Answer("Only a test.", text, "inconclusive", doubts)
        how = " The fault was on a dependency that it calls." if found.way == AS_CALLER else ""
        return Answer("Yes.", f"{found.what} affected {label}, {when}.{how}", "failed")
    if rollbacks:
        text = f"No fault affected {label} around {at}, but the agent started a rollback of that workload."
        return Answer("Yes.", text, "failed")
    if doubts:
        return Answer("Unknown.", f"A fault may have affected {label} around {at}.", "inconclusive", doubts)
    return Answer("No.", f"According to the ledger, no fault affected {label} within {span(MARGIN)} of {at}.")


def _gaps(context: Context, around: FleetState, moment: datetime) -> Iterator[str]:
    """Yield the reasons why this ledger may be missing faults that were active at ``moment``."""
    first = next(context.ledger.read({}), None)
    if first is None:
        yield "this ledger is empty; if your agent runs in a cluster, use that agent's console"
    elif first.at > moment:
        yield f"this ledger has no events before {format_time(first.at)}"
    yield from around.doubts()
    for fault in known_faults(context.ledger.open_faults(), around.watchdog):
        if fault.phase == BY_RECORD:
            yield f"{fault.kind} on {fault.place} (run {fault.run}) is in the watchdog's records but not in the ledger"


def _rollbacks(context: Context, asked: Asked, moment: datetime) -> Iterator[AuditEvent]:
    for event in context.ledger.with_key("rollback/"):
        data = FindingData.of(event)
        group = data.group
        is_meant = group in asked.groups or group.partition("/")[0] == asked.namespace
        if is_meant and data.rule == "rollback" and abs(event.at - moment) <= MARGIN:
            yield event


def _look(console: Console, name: str, in_ledger: Sequence[Target], recent: Sequence[AuditEvent]) -> Prospect:
    """Find the targets with this name, and check whether the guards would allow a fault on them, like `simian why`.

    Also find the current callers of the ``recent`` faults, which are given as their INTENDED events.

    If the platform cannot be queried, skip the guards, and look for the name only among the targets in ``in_ledger``.
    """
    try:
        with console.fleet() as fleet:
            report = why.why_report(fleet.engine_context, fleet.monkeys, schedule_fixes(fleet.context), name)
            live = [*report.all_targets, *_pods(fleet, report, recent), *_services(fleet, name)]
            asked = identify(name, [*live, *in_ledger])
            callers = find_current_callers(fleet.engine_context.find_callers, recent, live)
            return Prospect(asked, _answers(report, asked, live), callers=callers)
    except UsageError as error:
        unsearched = describe_unsearched(console.context.loaded.settings)
        return Prospect(None, unknown_name=str(error), error=unsearched)
    except LedgerError:  # the fallback below is only for platform errors
        raise
    except SimianError as error:
        try:
            return Prospect(identify(name, in_ledger), error=str(error))
        except UsageError:
            return Prospect(
                None,
                error=str(error),
                unknown_name=(
                    f"no fault was found on {name} around that time. The console could not confirm that this target "
                    "exists, so check the name."
                ),
            )


def _pods(fleet: Fleet, report: why.WhyReport, recent: Sequence[AuditEvent]) -> Sequence[Target]:
    """List the pods that the report lacks, so that users can look up a workload even if no monkey targets pods.

    Such a workload can still be affected by a fault on a node or Service. A report on one namespace also lacks the
    pods that the ``recent`` faults affected elsewhere, and the workload may be one of their callers.
    """
    platform = fleet.platforms.get(KUBERNETES)
    if platform is None:
        return ()
    affected = {namespace for intent in recent for namespace in namespaces_of(intent)}
    if any(target.kind == "pod" for target in report.all_targets):
        others = tuple(sorted(affected - {report.namespace}))
        return platform.find(Selector("pod", others)) if report.namespace and others else ()
    scopes = tuple(sorted({report.namespace, *affected})) if report.namespace else ("*",)
    with suppress(PlatformError):  # the agent may lack permission; the name must then be in the ledger
        return list(platform.find(Selector("pod", scopes)))
    return ()


def _services(fleet: Fleet, name: str) -> Sequence[Target]:
    """Return the Service that a name such as ``service shop/web`` asks for, even if no monkey targets Services."""
    named = SERVICE_NAME.fullmatch(name.lower())
    platform = fleet.platforms.get(KUBERNETES)
    if named is None or platform is None:
        return ()
    with suppress(PlatformError):  # as in `_pods`
        return list(platform.find(Selector("service", (named["namespace"] or "*",), names=(named["name"],))))
    return ()


def _answers(report: why.WhyReport, asked: Asked, live: Sequence[Target]) -> list[why.MonkeyAnswer]:
    """Return, for each monkey, whether it could currently inject a fault into the targets the user looked up."""
    if asked.namespace:
        found = [answer for part in report.within(NamedScope(asked.namespace)) for answer in part.answers]
    else:
        ids = {target.id for target in asked.targets}
        groups = asked.groups
        meant = {(each.kind, each.group): each for each in live if each.id in ids or each.group in groups}
        found = [answer for target in meant.values() for answer in report.about(target)]
    selecting = {answer.entry for answer in found if answer.target}
    shown = (each for each in found if each.fault or (each.entry not in selecting and _injects(report, each)))
    return list({(each.entry, each.fault, each.target and each.target.id): each for each in shown}.values())


def _injects(report: why.WhyReport, answer: why.MonkeyAnswer) -> bool:
    return bool(report.monkeys[answer.entry].plugin.needs.faults)
