"""Suggest a game day for one workload, based on its resources, its past faults and the guards' decisions."""

import json
from collections.abc import Mapping, Sequence
from datetime import timedelta
from random import Random

from simian_army.agent.game_day_steps import Step
from simian_army.agent.temporary_monkeys import monkey_for_step
from simian_army.app.resilience.weaknesses import find_weaknesses
from simian_army.config.safety import Safety
from simian_army.core.model.entities import Decision, Finding, Selector, Target
from simian_army.core.model.kubernetes.label_selectors import compile_query
from simian_army.core.model.kubernetes.workload_facts import PLACEMENT, PastFault, history_of, placement_of
from simian_army.core.model.proxy_faults import PROXY_POD_FAULTS
from simian_army.core.model.targets import NamedScope, find_by_name, resolve
from simian_army.core.plugins.discovery import pick
from simian_army.core.plugins.optional_methods import needs_of
from simian_army.core.plugins.protocols import ConfiguredMonkey, Platform
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import age
from simian_army.core.util.values import Value, replace
from simian_army.engine.confinement import search_around
from simian_army.engine.conformity.history import add_history, read_faults
from simian_army.engine.context import EngineContext
from simian_army.engine.decisions.guards import denials
from simian_army.engine.model import DRY_RUN
from simian_army.features.gameday import suggest_aws
from simian_army.features.gameday.suggest_budget import BudgetFit
from simian_army.features.gameday.suggested_steps import (
    SuggestedStep,
    Suggestion,
    WorkloadContext,
    by_urgency,
    find_readable,
    latest_outcomes,
    possible_steps,
)
from simian_army.forecast.why import MonkeyAnswer, WhyReport
from simian_army.platforms.kubernetes.objects.facts import uses
from simian_army.results.base.result import REFUSED, qualified
from simian_army.safety.budget import BudgetGuard
from simian_army.safety.halt import HaltGuard
from simian_army.safety.quorum import QuorumGuard
from simian_army.safety.recovery import RecoveryGuard
from simian_army.safety.stuck import StuckGuard
from simian_army.scheduler.monkeys import Monkeys

FEWEST_STEPS = 3
MOST_STEPS = 5  # people attend a game day, and a step can take minutes
KUBERNETES = "kubernetes"
AWS = "aws"
CONFORMITY = "conformity"
KINDS = ("deployment", "statefulset")
POD_SPEC = "spec.template.spec"
POD_LABELS = "spec.template.metadata.labels"

TEMPORARY = frozenset({HaltGuard.name, RecoveryGuard.name, StuckGuard.name, DRY_RUN})
"""Guards whose denials are temporary, and will probably no longer apply when the game day runs.

A denial from any other guard also counts as temporary if its suggested fix is to wait.
"""

PROTECTS = QuorumGuard.name
"""The name of the quorum guard, the only guard whose denials a suggested game day demonstrates.

Denied faults are normally not suggested. But a denial by the quorum guard shows that the workload is protected, so the
fault is suggested as a step that expects to be denied. The step is omitted if another guard also denies the fault,
unless that denial is temporary or comes from the budget guard.
"""

DRAINS = ("pod-evict", "node-drain", "zone-outage")
"""The faults to suggest even if the quorum guard would deny them.

The denial demonstrates that the guard protects the workload.

Any other fault that this guard would deny is suggested only if the game day would otherwise have fewer than
``FEWEST_STEPS`` steps.
"""

RELATED = {
    "pod-evict": ("replicas", "disruption-budget", "blocked-drain"),
    "rollout-restart": ("readiness-probe",),
    "node-drain": ("one-node", "node-loss"),
    "zone-outage": ("one-zone", "zone-loss"),
}
"""The conformity rules that predict the outcome of each fault."""


class _Subject(Value):
    """The workload to suggest a game day for, with its candidate steps, past faults and conformity findings."""

    workload: Target
    possible: Sequence[SuggestedStep]
    faults: Sequence[PastFault]
    findings: Sequence[Finding] = ()


def suggest_game_day(monkeys: Monkeys, context: EngineContext, name: str, safety: Safety) -> Suggestion:
    """Suggest a game day of up to five steps for the named workload.

    The game day runs as it is under the ``safety`` settings, given the waivers that the suggestion names.

    Raises:
        UsageError: the workload does not exist.
        Refused: guards would deny every step, or the workload has no ready pods.
        PlatformError: the platform could not be read.
    """
    subject = _find_subject(monkeys, context, name)
    workload = subject.workload
    faults = subject.faults
    possible = [_within_max_hold(monkeys, each) for each in subject.possible if each.step.fault in monkeys.kinds]
    answers = _Answers.of(monkeys, context, workload, possible)
    steps, left_out = _choose(by_urgency(possible, faults), answers)
    if not steps:
        reason = next((f": {reason}" for reason in left_out.values()), "")
        why = simian("why {}", f"{workload.scope}/{workload.name}")
        advice = f"; run `{why}` to see how to allow faults" if workload.platform == KUBERNETES else ""
        raise Refused(f"the guards would deny every fault on {workload}{reason}{advice}")
    order = [suggested.step.fault for suggested in possible]
    if safety.min_age:  # a restart leaves no pod that is old enough for a later step
        order.sort(key=lambda fault: fault == "rollout-restart")
    fitted = BudgetFit(monkeys, context, safety, order).choose(steps)
    explained = [
        replace(each, reason=f"{each.reason} {_what_is_known(each, faults, subject.findings)}") for each in fitted.steps
    ]
    notes = _weaknesses_note(monkeys, context, workload), fitted.note, answers.denied_now(fitted.steps)
    waivers = fitted.waivers | answers.waivers(fitted.steps)
    return Suggestion(workload, explained, context.recovery_limit, left_out | fitted.left_out, "".join(notes), waivers)


def _within_max_hold(monkeys: Monkeys, suggested: SuggestedStep) -> SuggestedStep:
    """Shorten a step's hold to ``safety.by_hand.max_hold``, as far as its fault allows."""
    step = suggested.step
    if step.hold is None:
        return suggested
    hold = max(min(step.hold, monkeys.by_hand.max_hold), monkeys.kinds.options[step.fault].shortest_hold)
    return replace(suggested, step=replace(step, hold=hold))


# --- reading the workload


def _find_subject(monkeys: Monkeys, context: EngineContext, name: str) -> _Subject:
    """Find the named workload, so that a game day can be suggested for it. Search Kubernetes first, and then AWS."""
    problems = []
    for platform, read in ((KUBERNETES, _on_kubernetes), (AWS, _on_aws)):
        if platform in monkeys.platforms:
            try:
                return read(context, monkeys.platforms[platform], name)
            except UsageError as error:
                problems.append(str(error))
    neither = "game days can be suggested only for Kubernetes and AWS, and neither is configured under `platforms`"
    raise UsageError(". On AWS, ".join(problems) or neither)


def _on_aws(context: EngineContext, platform: Platform, name: str) -> _Subject:
    called = suggest_aws.find_called(platform, name)
    by_group = read_faults(context.ledger, context.clock.now(), embedded=context.event_factory.embedded)
    faults = [fault for group in {target.group for target in called} for fault in by_group.get(group, ())]
    return _Subject(called[0], suggest_aws.possible_steps(called), sorted(faults, key=lambda fault: fault.days))


def _on_kubernetes(context: EngineContext, platform: Platform, name: str) -> _Subject:
    workload, findings = _read_workload(context, platform, name)
    history = history_of(workload.facts)
    possible = possible_steps(_read_surroundings(platform, workload))
    return _Subject(workload, possible, history.faults if history else (), findings)


def _read_workload(context: EngineContext, platform: Platform, name: str) -> tuple[Target, Sequence[Finding]]:
    """Look up a workload by name, and check it against the conformity rules.

    Return the workload, with ``Target.facts`` filled in, and the problems that the rules found.
    """
    plugin = pick("monkey", CONFORMITY).create_monkey({}, KUBERNETES)
    monkey = ConfiguredMonkey(CONFORMITY, CONFORMITY, plugin, platform, tuple(map(Selector, KINDS)), timedelta(0))
    workloads, _ = search_around(monkey, name)
    named = resolve(name, workloads, "this command")
    if isinstance(named, NamedScope):
        raise UsageError(f"{named.scope} is a namespace, not a workload: specify a workload in that namespace")
    facts = (*needs_of(plugin, KUBERNETES).facts, PLACEMENT, POD_SPEC)
    selector = Selector(named.kind, (named.scope,), names=(named.name,), facts=tuple(dict.fromkeys(facts)))
    found = add_history(context, replace(monkey, selectors=(selector,)), platform.find(selector))
    placement = placement_of(found[0].facts) if found else None
    if not found or (placement and not placement.nodes):
        raise Refused(f"{named} has no ready pods, so nothing can be tested")
    proposals = plugin.propose(found, Random(0))  # noqa: S311 - no random selection is made
    return found[0], [finding for finding in proposals if isinstance(finding, Finding) and finding.state == "fix"]


def _read_surroundings(platform: Platform, workload: Target) -> WorkloadContext:
    """Return a workload's Services, ConfigMap and nodes, omitting any that cannot be read."""
    scope = (workload.scope,)
    labels = workload.facts.get(POD_LABELS) or {}
    services = find_readable(platform, Selector("service", scope, facts=("selects", "spec.externalName")))
    leading = [s.name for s in services if s.facts.get("selects") and compile_query(s.facts["selects"])(labels)]
    spec = workload.facts.get(POD_SPEC) or {}
    settings = [
        (config.name, min(config.facts["data"]))
        for config in find_readable(platform, Selector("configmap", scope, facts=("data",)))
        if config.facts.get("data") and uses({"spec": spec}, f"configmap/{config.name}")
    ]
    outside = [service.name for service in services if service.facts.get("spec.externalName")]
    mentioned = json.dumps(spec)  # such as in an environment variable
    placement = placement_of(workload.facts)
    nodes = placement.nodes if placement else {}
    return WorkloadContext(
        workload,
        pods=workload.facts.get("replicas") or 0,
        service=min(leading, default=""),
        host=min(outside, key=lambda name: (name not in mentioned, name), default=""),
        setting=min(settings, default=("", "")),
        node=max(sorted(nodes), key=lambda node: len(nodes[node]), default=""),
        zones=len(placement.zones) if placement else 0,
    )


# --- checking the guards


class _Answers(Value):
    """The guards' decisions on each candidate step, as `simian why` would report them.

    A step can inject its fault in two ways. Each has its own decisions, keyed by fault kind:

    - ``answers``: the step injects the fault directly.
    - ``monkeys``: the step runs a configured monkey that injects the fault. Only monkeys that have steady-state probes
      and need no approval are considered. For a delay, they must also restart its callers.
    """

    answers: Mapping[str, MonkeyAnswer]
    monkeys: Mapping[str, MonkeyAnswer]

    @classmethod
    def of(
        cls, monkeys: Monkeys, context: EngineContext, workload: Target, possible: Sequence[SuggestedStep]
    ) -> _Answers:
        """Check every candidate step against the guards. Each kind of target is fetched from the platform only once."""
        configured = {each.step.fault: _monkey(monkeys, each.step, workload.scope) for each in possible}
        measured = {name: monkey for name, monkey in monkeys.by_name.items() if name in context.steady_states}
        restarting = {name for name, monkey in measured.items() if monkey.measures.restart_callers}
        namespace = workload.scope if workload.platform == KUBERNETES else ""
        report = WhyReport(context, {**measured, **configured}, namespace=namespace)
        targets = {each.step.fault: find_by_name(each.step.target, report.found[each.step.fault]) for each in possible}
        answers = {id_: report.about(target) for id_, target in {t.id: t for t in targets.values()}.items()}
        by_kind = {kind: {answer.entry: answer for answer in answers[target.id]} for kind, target in targets.items()}
        by_monkey = dict[str, MonkeyAnswer]()
        for found in by_kind.values():
            for name, answer in found.items():
                is_suitable = name in (restarting if answer.fault in PROXY_POD_FAULTS else measured)
                if is_suitable and answer.target is not None and not answer.approval:
                    by_monkey[answer.fault] = answer
        return cls({kind: found[kind] for kind, found in by_kind.items()}, by_monkey)

    def waivers(self, steps: Sequence[SuggestedStep]) -> frozenset[str]:
        """Return the waivers that these steps need right now."""
        return frozenset(decision.lifted_by for decision in self._denials(steps) if decision.lifted_by)

    def denied_now(self, steps: Sequence[SuggestedStep]) -> str:
        """Explain why one of these steps is temporarily blocked, even with a waiver. Empty if none is."""
        temporary = next((each for each in self._denials(steps) if _is_temporary(each) and not each.lifted_by), None)
        if temporary is None:
            return ""
        fix = temporary.fix
        advice = f"; {fix.text}" if fix and fix.text else ""
        if fix and fix.change == "command":
            advice = f"; run `{fix.value}`"
        return f"At least one step cannot run at the moment: {temporary.reason}{advice}."

    def _denials(self, steps: Sequence[SuggestedStep]) -> list[Decision]:
        answers = [(self.monkeys if each.step.monkey else self.answers)[each.step.fault] for each in steps]
        return [decision for answer in answers for decision in denials(answer.decisions)]


def _monkey(monkeys: Monkeys, step: Step, scope: str) -> ConfiguredMonkey:
    monkey = monkey_for_step(monkeys, step)
    selectors = tuple(replace(s, scopes=("*",) if s.kind == "node" else (scope,)) for s in monkey.selectors)
    return replace(monkey, name=step.fault, selectors=selectors)


def _choose(possible: Sequence[SuggestedStep], answers: _Answers) -> tuple[list[SuggestedStep], dict[str, str]]:
    """Choose the steps for a suggested game day. Return ``(steps, {omitted fault kind: reason})``.

    A step is normally omitted if a guard permanently denies its fault. However, if the fault is denied because too few
    pods would stay ready, the step may be included to show that the quorum guard works.
    """
    steps: list[SuggestedStep] = []
    others: list[SuggestedStep] = []
    left_out: dict[str, str] = {}
    for suggested in possible:
        kind = suggested.step.fault
        denied = [decision for decision in denials(answers.answers[kind].decisions) if not _is_temporary(decision)]
        if len(steps) == MOST_STEPS:
            break
        if not denied:
            steps.append(_by_monkey(suggested, answers.monkeys.get(kind)))
        elif {decision.guard for decision in denied} - {BudgetGuard.name} != {PROTECTS}:
            left_out[kind] = denied[0].reason
        else:
            reason = f"{suggested.reason} A safety guard currently denies this fault: {denied[0].reason}."
            name = f"Guards protect {suggested.step.target} from {kind}"
            refused = SuggestedStep(replace(suggested.step, name=name, expect=REFUSED), reason)
            (steps if kind in DRAINS else others).append(refused)
    return [*steps, *others[: max(0, FEWEST_STEPS - len(steps))]], left_out


def _is_temporary(decision: Decision) -> bool:
    return decision.guard in TEMPORARY or (decision.fix is not None and decision.fix.change == "wait")


def _by_monkey(suggested: SuggestedStep, answer: MonkeyAnswer | None) -> SuggestedStep:
    if answer is None or denials([decision for decision in answer.decisions if not _is_temporary(decision)]):
        return suggested
    step = replace(suggested.step, monkey=answer.entry, hold=None)
    return SuggestedStep(
        step, f"{suggested.reason} This step uses the {answer.entry} monkey and its steady-state probes."
    )


# --- explanations


def _weaknesses_note(monkeys: Monkeys, context: EngineContext, workload: Target) -> str:
    """Name the workload's unresolved weaknesses, which steps that have passed before may not show."""
    found = find_weaknesses(context, monkeys.platforms, workload.group) if workload.platform == KUBERNETES else []
    names = ", ".join(dict.fromkeys(f"{each.rule} (exempt)" if each.state == "exempt" else each.rule for each in found))
    if all(each.state == "exempt" for each in found):
        return f"Known weaknesses: {names}. " if found else ""
    why = simian("why {}", f"{workload.scope}/{workload.name}")
    return f"This workload has failed its resilience tests: {names}. `{why}` shows how to fix that. "


def _what_is_known(suggested: SuggestedStep, faults: Sequence[PastFault], findings: Sequence[Finding]) -> str:
    """Describe the last test that used the same kind of fault as this step, and any related conformity findings."""
    past = latest_outcomes(faults).get(suggested.step.fault)
    tested = "Never tested."
    if past:
        ended = qualified("The last test passed", past.qualifier) if past.outcome == "clean" else "The last test failed"
        tested = f"{ended} {age(timedelta(days=past.days))} ago (run {past.run})."
    foretold = [finding.problem for finding in findings if finding.rule in RELATED.get(suggested.step.fault, ())]
    return " ".join([tested, *(f"`simian conform` reports: {detail}." for detail in foretold)])
