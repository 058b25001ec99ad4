"""``simian why``: explain whether a target can receive a fault, which guards deny it, and what would change that."""

from collections import Counter, defaultdict
from collections.abc import Container, Iterator, Sequence
from contextlib import suppress
from datetime import datetime, tzinfo
from itertools import groupby
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simian_army.actions.recovered_faults import with_health_check
from simian_army.agent.announcements import Announcement, announced_runs, group_or_id
from simian_army.agent.config_in_force import other_configuration
from simian_army.app.cluster import kubernetes_of
from simian_army.app.context import open_context, read_config_for_reading
from simian_army.app.fleet import Fleet, build_fleet
from simian_army.app.limits import paused_monkeys, read_pauses
from simian_army.app.platforms import command_builder, describe_unsearched
from simian_army.app.queries.schedule_warnings import schedule_fixes
from simian_army.app.queries.tested_workloads import find_tested
from simian_army.app.queries.workload_views import read_workload_view
from simian_army.app.resilience.weaknesses import find_weaknesses
from simian_army.app.retests import failure_watcher
from simian_army.app.workloads import search_cluster
from simian_army.cli.common.denied import describe_denied, print_pauses
from simian_army.cli.common.names import with_short_names
from simian_army.cli.common.self_reports import SelfReports
from simian_army.cli.why_by_hand import check_by_hand, find_by_hand, print_by_hand
from simian_army.core.events.attempts import Pause
from simian_army.core.events.event import BY_INJECT
from simian_army.core.events.fault_events import finding_data
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Finding, Json, Target
from simian_army.core.model.targets import (
    NamedScope,
    describe_selectors,
    find_by_name,
    group_label,
    is_called,
    owners_of,
)
from simian_army.core.model.waivers import needed_waivers, waive_options
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.patterns import is_any_of
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.engine.decisions.advice import Change, CommandBuilder, has_opted_out, never, nowhere, owned
from simian_army.engine.decisions.guards import denials
from simian_army.engine.screen import OPT_IN
from simian_army.forecast.reach import main_denial
from simian_army.forecast.why import WhyReport, advice, why_report
from simian_army.results.base.phrases import short_names, workload_names
from simian_army.results.fleet.latest_results import read_fault_results
from simian_army.results.fleet.workload_view import WorkloadView
from simian_army.safety.recovery import RecoveryGuard
from simian_army.terminal import output
from simian_army.terminal.events import print_finding
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile, Namespace, in_namespace
from simian_army.terminal.workloads import print_conditions, print_plans, print_results

if TYPE_CHECKING:
    from simian_army.app.context import Context
    from simian_army.config.schema import Settings
    from simian_army.forecast.why import LaterAnswer, MonkeyAnswer, PlaceAnswer

EXPLAINED = 4
"""The most denied groups of a namespace whose reasons and fixes are printed. Each takes about five lines."""

AFTER_FAILURE = frozenset({RecoveryGuard.name, "budget", "quorum"})
"""The guards that deny faults on a workload because it has failed: it is blocked, cooling down and short of pods."""


def why(
    target: Annotated[
        list[str] | None,
        typer.Argument(
            help="A target (such as deployment/web, pod/web-1, shop/web or an ID) or a namespace.", metavar="TARGET"
        ),
    ] = None,
    *,
    namespace: Namespace = None,
    verbose: Annotated[
        bool,
        typer.Option("--verbose", "--all", help="Also show every guard, monkey and finding, and faults by hand."),
    ] = False,
    config: ConfigFile = DEFAULT_CONFIG,
    as_json: AsJson = False,
) -> None:
    """Explain whether each monkey can inject a fault into a target, now and in its next runs.

    Starts with the result, the guards that deny the fault and the change that would allow it. The target's open
    failures and its latest results follow. Nothing is changed.
    """
    name = in_namespace(" ".join(target or ()), namespace)
    if not name:
        raise UsageError("specify a target (such as deployment/web), or use -n to specify a namespace")
    loaded = read_config_for_reading(config)
    commands = command_builder(loaded.settings)
    with (
        open_context(loaded) as context,
        output.working("checking all guards ..."),
        build_fleet(with_health_check(context), snapshot=True) as fleet,
    ):
        pauses = read_pauses(fleet.context)
        report = why_report(fleet.engine_context, fleet.monkeys, schedule_fixes(fleet.context), name)
        awaited_fixes = failure_watcher(fleet).read_queue(context.clock.now()).awaited_fixes
        report.withdrawn = [each for each in awaited_fixes if each.is_withdrawn]
        weaknesses = find_weaknesses(fleet.engine_context, fleet.platforms)
        found = _resolve(report, name, fleet, weaknesses)
        reported = SelfReports.about(fleet, found)
        weaknesses = [each for each in weaknesses if _is_part_of(each.target, found)]
        after_rollouts = frozenset(fleet.monkeys.after_rollouts)
        ignored = _find_ignored_annotations(fleet, found)
        view = _read_view(fleet, report, found) if isinstance(found, Target) else WorkloadView(found.scope)
        printer = _Printer(
            commands,
            fleet.monkeys.zone,
            after_rollouts,
            weaknesses,
            reported,
            ignored,
            pauses,
            paused_monkeys(loaded.settings, pauses),
            view,
            verbose=verbose,
            as_json=as_json,
        )
        limits = loaded.settings.safety.by_hand
        by_hand = check_by_hand(fleet, found, name) if limits and isinstance(found, Target) else []
        if isinstance(found, NamedScope):
            parts = report.within(found)
            opt_out = nowhere(found.scope, _platform(fleet, parts), commands)
        else:
            answers = report.about(found, name)
            opt_out = never(found, commands)
            now = context.clock.now()
            announced = announced_runs(context.ledger, now)
        note_other_configuration(context)
    if isinstance(found, NamedScope):
        answers = [answer for part in parts for answer in part.answers]
        printer.print_places(parts, found.scope, opt_out)
        printer.print_weak_workloads(found.scope, has_answers=bool(parts))
    else:
        receivers = find_receivers(loaded.settings, found)
        printer.print_answers([*answers, *by_hand], name, found, opt_out, receivers)
        printer.print_weaknesses(found, has_answers=bool(answers or by_hand))
        if not as_json:
            _print_other_faults(view, now)
            _print_announced(announced, found, fleet.monkeys.zone)
        if verbose and not as_json:
            _print_owner(found, receivers, commands if any(n.owners for n in loaded.settings.notices) else None)
    if not as_json:
        if limits and (verbose or _is_only_by_hand([*answers, *by_hand])):
            print_by_hand(limits.limits, by_hand, name, verbose=verbose)
        is_opted_out = isinstance(found, Target) and has_opted_out(found)
        printer.print_footer([*answers, *by_hand], "" if is_opted_out else opt_out)


def note_other_configuration(context: Context) -> None:
    """Warn if the running agent uses a different configuration than this command."""
    if other := other_configuration(context.fleet_access):
        output.note(f"This result is based on {context.loaded.file}, but {other}")


def _resolve(report: WhyReport, name: str, fleet: Fleet, weaknesses: Sequence[Finding]) -> Target | NamedScope:
    try:
        return report.resolve(name)
    except UsageError as error:
        for each in weaknesses:  # `simian test` needs no monkey, so the workload may be one that no monkey selects
            if is_called(name, each.target):
                return each.target
        if tested := _find_tested(fleet, name):
            return tested
        if fleet.context.loaded.settings.safety.by_hand and (unselected := find_by_hand(fleet, name)):
            return unselected
        if workload := _find_workload(fleet, name):  # it may be a caller, or have a self-reported result
            return workload
        not_covered = describe_unsearched(fleet.context.loaded.settings)
        searched = f" ({not_covered})" if not_covered else ""
        advice = "if you meant a pod that has been deleted, specify its workload to see the most recent fault"
        raise UsageError(f"{error}{searched}; {advice}") from error


def _find_workload(fleet: Fleet, name: str) -> Target | None:
    cluster = kubernetes_of(fleet.platforms)
    with suppress(PlatformError, UsageError):
        return find_by_name(name, search_cluster(cluster)[0]) if cluster else None
    return None


def _find_tested(fleet: Fleet, name: str) -> Target | None:
    """Return the AWS workload with this name, if it has a result."""
    if "aws" not in fleet.platforms:
        return None
    results = read_fault_results(fleet.context.ledger, "", embedded=fleet.context.event_factory.embedded)
    targets, _ = find_tested(fleet.platforms, results)
    return find_by_name(name, targets) if any(is_called(name, target) for target in targets) else None


def _find_ignored_annotations(fleet: Fleet, asked: Target | NamedScope) -> Sequence[str]:
    if isinstance(asked, NamedScope) or asked.platform != "kubernetes" or not asked.group:
        return ()
    return fleet.engine_context.find_annotation_problems([asked.group]).get(asked.group, ())


def _read_view(fleet: Fleet, report: WhyReport, target: Target) -> WorkloadView:
    monkeys = [monkey for monkey in report.monkeys.values() if monkey.platform.name == target.platform]
    return read_workload_view(fleet, group_label(target), monkeys)


def _is_part_of(workload: Target, asked: Target | NamedScope) -> bool:
    return workload.scope == asked.scope if isinstance(asked, NamedScope) else workload.group == asked.group


def _platform(fleet: Fleet, parts: Sequence[PlaceAnswer]) -> str:
    """Return the name of the platform that the requested namespace is on, or "" if no monkey found a target there."""
    return next((fleet.monkeys_by_name[part.entry].platform.name for part in parts if part.found), "")


def _print_other_faults(view: WorkloadView, now: datetime) -> None:
    """Print the faults that may reach a workload as a caller or through a node, and the results of its past faults."""
    print_plans([plan for plan in view.plans if plan.is_incidental], now)
    print_results(view)
    if view.results:
        output.say(f"  To see what happened: {simian('report {}', view.results[0].run)}")


def _print_announced(announced: Sequence[Announcement], target: Target, zone: tzinfo) -> None:
    """Print each fault announced for this target, with the command that exempts the target for that day."""
    for run in announced:
        for workload in run.workloads:
            if workload.place == group_or_id(target):
                output.say(f"Announced: monkey {run.entry} plans to inject {run.kind} at {output.local(run.at, zone)}")
                output.remedy(workload.spare, f"To exclude {workload.name} from faults on that day", 2)


# --- owner notifications


def find_receivers(settings: Settings, target: Target) -> list[str]:
    """Return the keys, such as ``notices[0]``, of the notifiers that are configured for this target's owner."""
    owners = owners_of(target)
    return [
        f"notices[{number}]"
        for number, notice in enumerate(settings.notices)
        if notice.owners and is_any_of(owners, notice.owners)
    ]


def _print_owner(target: Target, receivers: Sequence[str], commands: CommandBuilder | None) -> None:
    """Print who owns the target, and whether the owner is notified of faults.

    If the target has no owner, suggest a command that sets one. The suggestion is omitted if ``commands`` is None,
    meaning that no notifications are routed by owner.
    """
    owner = next(iter(owners_of(target)), "")
    if owner and receivers:
        output.say(f"The target's owner ({owner}) is notified of faults through {' and '.join(receivers)}.")
    elif owner:
        output.say(
            f"The target's owner ({owner}) will not receive fault notifications because no entry under `notices` "
            "lists this owner."
        )
    elif commands and (change := owned(target, commands)):
        output.say("This target has no owner to notify. To set an owner:")
        output.remedy(change, "", 2)


# --- for people


class _Printer(Value):
    commands: CommandBuilder
    zone: Any
    after_rollouts: frozenset[str]
    weaknesses: Sequence[Finding]
    reported: SelfReports
    ignored_annotations: Sequence[str]
    pauses: Sequence[Pause]
    paused: Container[str]
    view: WorkloadView
    verbose: bool
    as_json: bool

    @property
    def failed(self) -> list[str]:
        """The workloads that have an open weakness that is not exempt."""
        return sorted({each.target.group for each in self.weaknesses if each.state != "exempt"})

    def weaknesses_json(self) -> Json:
        """Return the unresolved weaknesses that `simian test` found, and the failed workloads, for ``--json``."""
        weaknesses = [finding_data(each).data for each in self.weaknesses]
        return {"weaknesses": weaknesses, "failed": self.failed, "self_reported": self.reported.as_json()}

    def print_weak_workloads(self, scope: str, *, has_answers: bool) -> None:
        """Print one line for each workload in a namespace that has unresolved weaknesses."""
        if self.as_json:
            if not has_answers and (self.weaknesses or self.reported.reports):
                output.dump({"place": scope, **self.weaknesses_json()})
            return
        names = defaultdict[str, list[str]](list)
        failed = self.failed
        for each in self.weaknesses:
            names[each.target.group].append(f"{each.rule} (exempt)" if each.state == "exempt" else each.rule)
        if names:
            output.say("Weaknesses that `simian test` found:", "bold")
        short = workload_names(names)
        for group, found in sorted(names.items()):
            word, style = ("failed: ", "red") if group in failed else ("", "")
            output.say(f"  {short[group]}  {word}{', '.join(dict.fromkeys(found))}", style)
        self.reported.print()

    def print_weaknesses(self, target: Target, *, has_answers: bool) -> None:
        """Print the unresolved weaknesses that `simian test` found in the target.

        ``has_answers`` is True if the command also prints a result for at least one monkey. With ``--json``, those
        results already include the weaknesses, so they are not printed again.
        """
        if self.as_json:
            if not has_answers and (self.weaknesses or self.reported.reports):
                output.dump({"target": str(target), **self.weaknesses_json()})
            return
        if self.weaknesses:
            output.say("Weaknesses that `simian test` found:", "bold")
        for each in self.weaknesses:
            print_finding(each)
            if each.remedy:
                output.command(each.remedy, 13)
        for name in workload_names(self.failed).values():
            output.say(f"{name} is failing until a test resolves these. They block no fault or release.", "red")
        self.reported.print()

    def print_answers(
        self, answers: Sequence[MonkeyAnswer], name: str, target: Target, opt_out: str, receivers: Sequence[str]
    ) -> None:
        """Print whether the target, which the user called ``name``, can receive a fault, and each monkey's reasons."""
        if self.as_json:
            owner = next(iter(owners_of(target)), None)
            told = {"owner": owner, "owner_told_by": receivers, **self.view.as_json(), **self.weaknesses_json()}
            told["ignored_annotations"] = self.ignored_annotations
            for answer in answers:
                output.dump({**_answer_json(answer, self.commands), "never": opt_out, **told})
            return

        faults = [answer for answer in answers if answer.fault and answer.entry != BY_INJECT]
        headline = f"{name} can be targeted now only by hand." if _is_only_by_hand(answers) else _headline(name, faults)
        is_allowed = any(answer.allowed for answer in answers)
        output.say(headline if is_allowed else f"{headline} {self.view.obstacle}".rstrip(), "bold")
        print_conditions(self.view)
        if self.view.failures:  # the budget's denial, which would mention a pause, may be left out
            print_pauses(self.pauses)
        for problem in self.ignored_annotations:
            output.say(f"  warning  {with_short_names(problem)}", "yellow", hang=11)
        self._print_faults(faults)
        for answer in answers:
            if answer.target is None and (self.verbose or not faults):
                _print_unselected(answer, target)
            elif answer.target and not answer.fault and self.verbose:
                _print_findings(answer)

    def print_footer(self, answers: Sequence[MonkeyAnswer], opt_out: str) -> None:
        """Print how to opt out, or else what ``--verbose`` would add."""
        if self.verbose and opt_out:
            output.remedy(opt_out, "To opt out of all faults", 0)
        elif not self.verbose:
            findings = sum(len(answer.findings) for answer in answers)
            more = f" and {output.count(findings, 'conformity finding')}" if findings else ""
            output.say(f"Add --verbose to see every guard{more}.")

    def _denials_to_show(self, answer: MonkeyAnswer) -> Sequence[Decision]:
        """Return a fault's denials, without those that mostly follow from a failure that has been printed."""
        denied = denials(answer.decisions)
        is_blocked = bool(self.view.failures) and any(decision.guard == RecoveryGuard.name for decision in denied)
        if self.verbose or not is_blocked:
            return denied
        return [decision for decision in denied if decision.guard not in AFTER_FAILURE]

    def _print_faults(self, answers: Sequence[MonkeyAnswer]) -> None:
        """Print the reasons for each fault's result, allowed faults first. Identical reasons are printed once."""
        by_reasons = defaultdict[tuple[output.Line, ...], list["MonkeyAnswer"]](list)
        for answer in sorted(answers, key=lambda answer: not answer.allowed):
            reasons = output.Captured([], [])
            with output.capturing(reasons):
                self._print_reasons(answer)
            by_reasons[tuple(reasons.lines)].append(answer)

        by_reasons.pop((), None)
        printed = list[Decision]()
        for alike in by_reasons.values():
            for answer in alike:
                output.say(f"monkey {answer.entry}: {answer.fault} on {answer.target}")
            self._print_reasons(alike[0], printed)
            printed += () if self.verbose else denials(alike[0].decisions)
            _offer_waiver(alike[0])

    def _print_reasons(self, answer: MonkeyAnswer, printed: Sequence[Decision] = ()) -> None:
        """Print the guards that deny a fault and how to allow it, or else the opt-in that allows it.

        The denials that were ``printed`` for another monkey are only named.
        """
        shown = self._denials_to_show(answer)
        if repeated := [decision.guard for decision in shown if decision in printed]:
            output.say(f"  DENIED   {', '.join(repeated)}: as above", "red")
        for decision in shown:
            if decision not in printed:
                _print_decision(decision)
        if len(shown) < len(denials(answer.decisions)):
            return
        _print_changes([each for each in advice(answer, self.commands).changes if each.guard not in repeated], 2)
        for decision in answer.decisions:
            is_the_reason = answer.allowed and decision.guard == OPT_IN
            if decision.allowed and (self.verbose or is_the_reason):
                _print_decision(decision)
        for warning in answer.warnings:
            output.say(f"  warning  {with_short_names(warning)}", "yellow", hang=11)
        self._print_next_runs(answer)

    def _print_next_runs(self, answer: MonkeyAnswer) -> None:
        """Print whether the monkey's next runs could inject the fault. Unchanged denials need ``--verbose``."""
        if answer.entry in self.paused:
            return
        if answer.entry in self.after_rollouts:
            output.say("  next run: after the target's workload is rolled out again")
        elif not answer.later:
            output.say("  This monkey has no upcoming runs: it runs only on demand, or its schedule never triggers.")

        denying_now = tuple(decision.guard for decision in denials(answer.decisions))
        groups = groupby(answer.later, lambda run: tuple(decision.guard for decision in run.denied))
        for denying, group in groups:
            runs = list(group)
            if self.verbose or not denying or denying != denying_now:
                label = "next" if runs[0] is answer.later[0] else "later"
                self._print_runs(runs if self.verbose else runs[:1], label, denying, approval=answer.approval)

    def _print_runs(self, runs: Sequence[LaterAnswer], label: str, denying: Sequence[str], *, approval: bool) -> None:
        """Print whether the fault would be allowed in a group of upcoming runs that share the same forecast.

        If a guard allows the fault now but would deny it in these runs, also print that guard's reason.
        """
        times = ", ".join(output.local(run.at, self.zone) for run in runs)
        result = f"denied by {', '.join(denying)}" if denying else f"allowed{BY_APPROVAL if approval else ''}"
        output.say(f"  {label} {'runs' if len(runs) > 1 else 'run'}: {result}, at {times}")
        for decision in denials(runs[0].changed):
            _print_decision(decision, "  ")

    def print_places(self, parts: Sequence[PlaceAnswer], scope: str, opt_out: str) -> None:
        """Print how many groups (workloads) in a namespace can receive a fault, and then each monkey's results."""
        if not self.as_json:
            output.say(_place_headline(scope, parts), "bold")
            print_pauses(self.pauses)
        for part in parts:
            only_reports = bool(part.answers) and not any(answer.fault for answer in part.answers)
            if self.as_json or self.verbose or not only_reports:
                self._print_place(part, scope, opt_out)

    def _print_place(self, part: PlaceAnswer, scope: str, opt_out: str) -> None:
        """Print whether one monkey can inject faults into each group (workload) in a namespace."""
        if self.as_json:
            output.dump(
                {**_place_json(part, self.commands), "place": scope, "never": opt_out or None, **self.weaknesses_json()}
            )
            return
        if not part.found:
            selected = describe_selectors(part.selectors)
            output.say(f"{part.entry}: no targets found in {scope}; this monkey looks for {selected}", "bold")
            return
        groups = output.count(part.groups, "group")
        output.say(f"{part.entry}: {output.count(part.found, 'target')} in {scope}, in {groups}", "bold")
        if self.verbose or self._is_short(part):
            self._print_groups(part)
        else:
            _print_groups_briefly(part)
        shown = len({(answer.target.group or answer.target.id) for answer in part.answers if answer.target})
        if part.groups > shown:
            more = output.count(part.groups - shown, "more group")
            output.say(f"  and {more}; for details, run `{simian('why GROUP')}`")
        if any(answer.findings for answer in part.answers):
            output.remedy(simian("why TARGET -n {} --verbose", scope), "to see a target's findings", 2)
        if runs := next((answer.later for answer in part.answers if any(run.allowed for run in answer.later)), ()):
            output.say(f"  next runs: {', '.join(output.local(run.at, self.zone) for run in runs)}")

    @staticmethod
    def _is_short(part: PlaceAnswer) -> bool:
        return part.groups <= output.MAX_ROWS and sum(not answer.allowed for answer in part.answers) <= EXPLAINED

    def _print_groups(self, part: PlaceAnswer) -> None:
        for (guard, reason), count in part.spared.most_common():
            output.say(f"  {count} not eligible, {guard}: {with_short_names(reason)}")
        names = workload_names(group_label(answer.target) for answer in part.answers if answer.target)
        for answer, result in _group_results(part):
            name = names[group_label(answer.target)] if answer.target else ""
            output.say(f"  {name}  {with_short_names(result)}")
            self._print_what_helps(answer)

    def _print_what_helps(self, answer: MonkeyAnswer) -> None:
        found = advice(answer, self.commands)
        _print_changes(found.changes, 4)
        if found.at and not (answer.allowed and found.at == answer.later[0].at):
            output.say(f"    the run at {output.local(found.at, self.zone)} can inject a fault")


def _print_groups_briefly(part: PlaceAnswer) -> None:
    allowed = {group_label(answer.target) for answer in part.answers if answer.target and answer.allowed}
    denied = dict[str, Decision]()
    for answer in part.answers:
        if answer.target and group_label(answer.target) not in allowed:
            denied[group_label(answer.target)] = main_denial(denials(answer.decisions))
    if allowed:
        output.say(f"  allowed  {', '.join(sorted(workload_names(allowed).values()))}", "green", hang=11)
    for line in describe_denied(denied, with_reasons=part.groups <= output.MAX_ROWS):
        output.say(f"  DENIED   {line}", "red", hang=11)


def _is_only_by_hand(answers: Sequence[MonkeyAnswer]) -> bool:
    return {answer.entry for answer in answers if answer.allowed} == {BY_INJECT}


def _headline(name: str, faults: Sequence[MonkeyAnswer]) -> str:
    """Return the result for one target, in one sentence."""
    allowed = [answer for answer in faults if answer.allowed]
    if not faults:
        return f"No monkey selects {name} for faults."
    if not allowed:
        return f"{name} cannot be targeted now."

    monkeys = {answer.entry for answer in faults}
    able = {answer.entry for answer in allowed}
    share = "" if able == monkeys else f" by {len(able)} of {len(monkeys)} monkeys"
    approval = BY_APPROVAL if all(answer.approval for answer in allowed) else ""
    return f"{name} can be targeted now{share}{approval}."


def _place_headline(scope: str, parts: Sequence[PlaceAnswer]) -> str:
    """Return the result for a namespace, in one sentence. Only each monkey's first groups have been checked."""
    is_allowed = defaultdict[str, bool](bool)
    for part in parts:
        for answer in part.answers:
            if answer.fault and answer.target:
                is_allowed[group_label(answer.target)] |= answer.allowed
    if not is_allowed:
        return f"No monkey selects anything in {scope} for faults."
    checked = output.count(len(is_allowed), "checked group")
    return f"{sum(is_allowed.values())} of {checked} in {scope} can be targeted now."


def _offer_waiver(answer: MonkeyAnswer) -> None:
    """If a waiver would allow the fault now, print the command that injects it."""
    names = needed_waivers(answer.decisions)
    if names and answer.target:
        template = f"once {{}} --target {{}} --fault {{}}{waive_options(names)}"
        command = simian(template, answer.entry, str(answer.target), answer.fault)
        output.remedy(command, "To inject it now with a waiver", 2)


def _print_unselected(answer: MonkeyAnswer, target: Target) -> None:
    output.say(f"monkey {answer.entry}: does not select this target; it selects {describe_selectors(answer.selectors)}")
    kinds = {selector.kind for selector in answer.selectors}
    if target.kind in kinds:
        output.say(f"  To include this target, edit the `select` section of monkey {answer.entry}.", "yellow")
    elif "node" in kinds and target.platform == "kubernetes":
        output.say("  This target's pods can still be affected by a fault on their node.", "yellow")


def _print_findings(answer: MonkeyAnswer) -> None:
    found = output.count(len(answer.findings), "finding") if answer.findings else "no findings"
    output.say(f"monkey {answer.entry}: {found} for {answer.target}")
    for finding in answer.findings:
        print_finding(finding)


def _print_changes(needed: Sequence[Change], indent: int) -> None:
    """Print the changes needed to allow a fault. A change that several guards require is printed only once."""
    guards: dict[str, list[str]] = {}
    for change in needed:
        guards.setdefault(change.change, []).append(change.guard)
    first = "To allow the fault, first" if len(guards) > 1 else "To allow it"
    for number, (text, needing) in enumerate(guards.items()):
        output.remedy(with_short_names(text), f"{'then' if number else first} ({', '.join(needing)})", indent)


def _print_decision(decision: Decision, indent: str = "") -> None:
    word, style = ("allowed", "green") if decision.allowed else ("DENIED ", "red")
    output.say(f"  {indent}{word}  {decision.guard}: {short_names(explain(decision))}", style, hang=len(indent) + 11)


BY_APPROVAL = ", subject to approval"


def _group_results(part: PlaceAnswer) -> Iterator[tuple[MonkeyAnswer, str]]:
    for answer in part.answers:
        denied = denials(answer.decisions)
        if not answer.fault:
            yield answer, output.count(len(answer.findings), "finding")
        elif denied:
            yield answer, f"DENIED by {'; by '.join(f'{decision.guard}: {explain(decision)}' for decision in denied)}"
        else:
            yield answer, f"can be targeted now{BY_APPROVAL if answer.approval else ''}"


# --- for machines


def _answer_json(answer: MonkeyAnswer, commands: CommandBuilder) -> dict[str, Any]:
    return {
        "monkey": answer.entry,
        "use": answer.use,
        "fault": answer.fault,
        "target": str(answer.target) if answer.target else None,
        "allowed": answer.allowed,
        "approval": answer.approval,
        "verdicts": _decisions_json(answer.decisions),
        "warnings": list(answer.warnings),
        "findings": [finding_data(finding).data for finding in answer.findings],
        **_next_runs_json(answer, commands),
    }


def _next_runs_json(answer: MonkeyAnswer, commands: CommandBuilder) -> dict[str, Any]:
    found = advice(answer, commands)
    return {
        "later": [
            {"at": run.at.isoformat(), "allowed": run.allowed, "changed": _decisions_json(run.changed)}
            for run in answer.later
        ],
        "to_allow": {
            "at": found.at.isoformat() if found.at else None,
            "changes": [{"guard": c.guard, "reason": c.reason, "change": c.change} for c in found.changes],
        },
    }


def _decisions_json(decisions: Sequence[Decision]) -> list[dict[str, Any]]:
    return [
        {"guard": decision.guard, "allowed": decision.allowed, "reason": explain(decision)} for decision in decisions
    ]


def _place_json(part: PlaceAnswer, commands: CommandBuilder) -> dict[str, Any]:
    denying = Counter(decision.guard for answer in part.answers for decision in denials(answer.decisions))
    return {
        "monkey": part.entry,
        "found": part.found,
        "groups": part.groups,
        "spared": [{"guard": g, "reason": r, "count": count} for (g, r), count in part.spared.most_common()],
        "refused": [{"guard": guard, "groups": count} for guard, count in denying.most_common()],
        "first": [
            {
                "group": answer.target.group or str(answer.target) if answer.target else None,
                "fault": answer.fault,
                "allowed": answer.allowed,
                "approval": answer.approval,
                "verdicts": _decisions_json(answer.decisions),
                "warnings": list(answer.warnings),
                **_next_runs_json(answer, commands),
            }
            for answer in part.answers
        ],
    }
