"""The conformity monkey: reports targets that violate a resilience rule. It never injects a fault."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from random import Random
from typing import Any, ClassVar

from simian_army import Finding, Needs, Target
from simian_army.core.model.kubernetes.hooks import runs_once
from simian_army.core.model.kubernetes.workload_facts import (
    ALL_PODS,
    HISTORY,
    OWN_NAMESPACE,
    OWNER_PODS,
    TEMPLATE_FROM,
    TODAY,
    autoscalers_of,
)
from simian_army.core.model.resilience.weakness_ids import WEAKNESS_IDS
from simian_army.core.model.targets import OPT_OUT
from simian_army.monkeys.conformity import (
    aws_rules,
    aws_zone_rules,
    database_rules,
    disruption_budget_rules,
    ecs_rules,
    history_rules,
    manifest_rules,
    placement_rules,
    recovery_rules,
)
from simian_army.monkeys.conformity.aws_rules import DEFAULT_MAX_AGE, ExpectedInstance
from simian_army.monkeys.conformity.custom_rules import installed_rules, rules_of_configuration
from simian_army.monkeys.conformity.disruption_budget_rules import BLOCKED_DRAIN
from simian_army.monkeys.conformity.exemptions import (
    ANNOTATIONS,
    EXEMPTION,
    TEMPLATE_ANNOTATIONS,
    apply_exemptions,
    exemptions_of_configuration,
    exemptions_on,
    exemptions_on_namespaces,
)
from simian_army.monkeys.conformity.history_rules import DEFAULT_DAYS
from simian_army.monkeys.conformity.proofs import report_proof
from simian_army.monkeys.conformity.remedies import SCALING
from simian_army.monkeys.conformity.rule import MONKEY, POD, POD_LABELS, Rule, replicas_of, strict

CONFORMITY_LABEL = "simian-army/conformity"

_POD_RULES = (*manifest_rules.RULES, *disruption_budget_rules.RULES, *placement_rules.RULES, *recovery_rules.RULES)
_FOR_RUNNING_PODS = frozenset(rule.name for rule in _POD_RULES)
"""The rules that skip hooks that run once, and workloads without replicas."""


class ConformityMonkey:
    """Report targets that violate a resilience rule, with one finding for each rule and target.

    Rules can be disabled by labels on the pod template, the workload or any level above it, such as the namespace:

    - ``simian-army/opt-out`` with any value but ``false``, at any of these levels, skips the workload.
    - ``simian-army/conformity: disabled`` skips the workload, and ``simian-army/conformity.<rule>: disabled`` skips one
      rule. If several levels set these labels, only the level closest to the pod counts.

    If labels cannot be read, the rules still apply, because reporting a finding is harmless.

    Args:
        rules: the built-in and plug-in rules to check; all by default. `validations` are always checked.
        validations: custom rules: `name`, `expression` (CEL over `object`), `message`, `severity`, `kinds`.
        exemptions: entries that exempt specific targets from a rule: `rule`, `targets`, `reason`, `until`.
        max_age: days after which an AWS instance is reported as old; 0 disables the check.
        tags: tags that every AWS instance must have.
        security_groups: security groups, by ID or name, that every AWS instance must be in.
        untested_days: the rule `untested` reports workloads that have not passed a test for this many days.

    Raises:
        ValueError: a parameter is invalid; the message gives its name, its value and the allowed values.
    """

    name: ClassVar[str] = MONKEY

    def __init__(  # noqa: PLR0913 - each parameter is a configuration key
        self,
        rules: Sequence[str] | None = None,
        *,
        validations: Sequence[Mapping[str, Any]] = (),
        exemptions: Sequence[Mapping[str, Any]] = (),
        untested_days: int = DEFAULT_DAYS,
        max_age: int = DEFAULT_MAX_AGE,
        tags: Sequence[str] = (),
        security_groups: Sequence[str] = (),
    ) -> None:
        instance = ExpectedInstance(max_age, _names("tags", tags), _names("security_groups", security_groups))
        available = (*built_in_rules(untested_days, instance), *installed_rules())
        known = [rule.name for rule in available]
        selected = known if rules is None else rules
        if not isinstance(selected, list | tuple) or not selected:
            raise ValueError(
                f"rules: must be a non-empty list of rule names, not {rules!r}; available: {', '.join(known)}"
            )
        if unknown := [name for name in selected if name not in known]:
            raise ValueError(f"rules: {unknown[0]!r} is not one of {', '.join(known)}")
        own = rules_of_configuration(validations, known)
        self.rules = (*(rule for rule in available if rule.name in selected), *own)
        self._user_chose_rules = rules is not None
        self.rule_names = frozenset((*known, *(rule.name for rule in own)))
        self.exemptions = exemptions_of_configuration(exemptions, self.rule_names)

    @staticmethod
    def built_in() -> Sequence[Rule]:
        """Return all built-in rules."""
        return RULES

    @property
    def needs(self) -> Needs:
        """The kinds of object that the Kubernetes rules check, and the ``Target.facts`` entries that they read."""
        return self.needs_on("kubernetes")

    def needs_on(self, platform: str) -> Needs:
        """Describe the data that must be fetched from ``platform`` to check the rules.

        The result names the kinds of object to list, and the ``Target.facts`` entries to fill in.
        """
        kinds: list[str] = []
        facts: list[str] = []
        for rule in self.rules:
            # A rule for one kind of target is optional, unless the user named it. ``optional_kinds`` covers those.
            is_optional = rule.for_kind and not self._user_chose_rules
            if rule.platform != platform or is_optional:
                continue
            kinds += rule.kinds
            facts += facts_for(rule)
        if not kinds:
            return Needs(kinds=(), facts=())

        # Opt-outs and exemptions are declared in these labels and annotations.
        metadata = (POD_LABELS, ANNOTATIONS, TEMPLATE_ANNOTATIONS, OWN_NAMESPACE) if platform == "kubernetes" else ()
        return Needs(kinds=tuple(dict.fromkeys(kinds)), facts=(*dict.fromkeys(facts), *metadata, TODAY))

    def optional_kinds(self, platform: str, affected: Collection[str]) -> tuple[str, ...]:
        """Return the kinds of object that must be fetched from ``platform`` to check the enabled optional rules.

        ``affected`` lists the kinds of target that the fleet injects faults into. Each optional rule is tied to one
        kind of target (``Rule.for_kind``). The rule is enabled if ``affected`` includes that kind. If the user
        listed the rules by name, ``self.rules`` has only those, and all of them are enabled.

        Argo Rollouts and pods are optional too: the other workloads are checked even if these cannot be listed.
        """
        optional_rules = [rule for rule in self.rules if rule.platform == platform and rule.for_kind]
        kinds: list[str] = []
        for rule in optional_rules:
            if self._user_chose_rules or rule.for_kind in affected:
                kinds += rule.kinds
        kinds += [kind for kind in self.needs_on(platform).kinds if kind in ("rollout", POD)]
        return tuple(dict.fromkeys(kinds))

    def want(self, candidates: Sequence[Target], rng: Random) -> int:
        """Return 0, because this monkey never injects a fault."""
        del candidates, rng
        return 0

    def propose(self, candidates: Sequence[Target], rng: Random) -> Sequence[Finding]:
        """Return all findings, ordered by target and then by rule. Findings about namespaces come last."""
        del rng
        targets = sorted(candidates, key=_sort_key)
        findings: list[Finding] = []
        for target in targets:
            findings.extend(self._check(target))
        findings.extend(exemptions_on_namespaces(targets))
        return findings

    def skips(self, target: Target) -> bool:
        """Return whether a target is exempt from the built-in rules as a whole, so that it is not really checked."""
        levels = list(_levels(target))
        return (
            _has_opted_out(levels) or _is_dormant(target) or all(_is_disabled(rule.name, levels) for rule in self.rules)
        )

    def as_requirement(
        self, selecting: Callable[[Target], Sequence[object]]
    ) -> Callable[[Sequence[Target]], list[Finding]]:
        """Return a function that checks targets against this monkey's rules, for use by the ``conformity`` guard.

        This also makes the rules fail closed: if the data for a rule cannot be read, that counts as a violation.

        ``selecting(target)`` must return the configured monkeys that select the target. Any exemptions configured on
        those monkeys also apply.
        """
        self.rules = tuple(map(strict, self.rules))
        required = {rule.name for rule in self.rules}

        def with_exemptions(finding: Finding) -> Finding:
            for monkey in selecting(finding.target):
                if isinstance(monkey, ConformityMonkey):
                    finding = apply_exemptions(finding, monkey.exemptions)
            return finding

        def check(targets: Sequence[Target]) -> list[Finding]:
            findings = self.propose(targets, Random(0))  # noqa: S311 - propose() ignores the generator
            # Drop findings about invalid exemptions, which may concern rules that are not required.
            return [with_exemptions(finding) for finding in findings if finding.rule in required]

        return check

    def _check(self, target: Target) -> Iterator[Finding]:
        own_exemptions, mistakes = exemptions_on(target, (*self.rule_names, *WEAKNESS_IDS))
        findings = [*self._apply_rules(target)]
        if any(finding.rule == BLOCKED_DRAIN for finding in findings):  # the guards would deny the suggested fault
            findings = [finding for finding in findings if finding.state != "prove"]
        for finding in findings:
            yield apply_exemptions(finding, (*self.exemptions, *own_exemptions))
        for mistake in mistakes:
            yield Finding(MONKEY, target, EXEMPTION, "warning", mistake.detail, parts=mistake.parts)

    def _apply_rules(self, target: Target) -> Iterator[Finding]:
        """Yield the target's findings, skipping the rules that its labels disable or an earlier finding supersedes."""
        levels = list(_levels(target))
        if _has_opted_out(levels):
            return

        conformity_levels = [labels for labels in levels if _has_conformity_label(labels)]
        reported: set[str] = set()
        is_dormant = _is_dormant(target)
        for rule in self.rules:
            if is_dormant and rule.name in _FOR_RUNNING_PODS:
                continue
            if not reported.isdisjoint(rule.unless):
                continue  # the remedy for an earlier finding also fixes this one
            if conformity_levels and _is_disabled(rule.name, conformity_levels):
                continue
            if finding := _apply(rule, target):
                reported.add(rule.name)
                yield finding


def facts_for(rule: Rule) -> list[str]:
    """Return the ``Target.facts`` keys that the monkey needs in order to apply a rule."""
    facts = list(rule.facts)
    if rule.survives:  # the rule guards against a failure, and the history shows if that was tested
        facts.append(HISTORY)
    if rule.name in _FOR_RUNNING_PODS and rule.kinds != (POD,):
        facts += SCALING
    if "rollout" in rule.kinds:
        facts.append(TEMPLATE_FROM)
    if POD in rule.kinds and OWNER_PODS not in rule.facts:
        facts.append(ALL_PODS)
    return facts


def _has_opted_out(levels: Sequence[Mapping[str, str]]) -> bool:
    return any(labels.get(OPT_OUT, "false") != "false" for labels in levels)


def _is_dormant(target: Target) -> bool:
    """Return True for a hook that runs once, or a workload without replicas that KEDA will not scale up."""
    if runs_once(target.kind, target.facts.get(ANNOTATIONS)):
        return True
    return replicas_of(target) == 0 and not any(scaler.may_leave_none for scaler in autoscalers_of(target.facts) or ())


def _names(key: str, value: object) -> tuple[str, ...]:
    if not isinstance(value, list | tuple) or not all(isinstance(name, str) and name for name in value):
        raise ValueError(f"{key}: {value!r} is not a list of names")
    return tuple(value)


def _apply(rule: Rule, target: Target) -> Finding | None:
    if target.platform != rule.platform or target.kind not in rule.kinds:
        return None
    problem = rule.check(target)
    if problem is None:
        return report_proof(rule, target)
    detail = f"{problem.detail}{_unreadable_levels(target)}"
    severity = problem.severity or rule.severity
    return Finding(MONKEY, target, rule.name, severity, detail, remedy=problem.remedy, parts=problem.parts)


def _is_disabled(rule: str, levels: Sequence[Mapping[str, str]]) -> bool:
    """Return True if the first level that has a label for this rule, or for all rules, sets one to ``disabled``."""
    keys = (CONFORMITY_LABEL, f"{CONFORMITY_LABEL}.{rule}")
    for labels in levels:
        values = [labels[key] for key in keys if key in labels]
        if values:
            return "disabled" in values
    return False


def _has_conformity_label(labels: Mapping[str, str]) -> bool:
    return any(str(key).startswith(CONFORMITY_LABEL) for key in labels)


def _levels(target: Target) -> Iterator[Mapping[str, str]]:
    """Yield the labels of the pod template, then of the workload, then of its owners and namespace.

    An object whose labels could not be read is skipped.
    """
    template = target.facts.get(POD_LABELS)
    if isinstance(template, Mapping):
        yield template
    yield target.labels
    yield from (level.labels for level in target.levels if level.labels is not None)


def _unreadable_levels(target: Target) -> str:
    hidden = [f"{level.kind} {level.name}" for level in target.levels if level.labels is None]
    return f" (cannot determine whether {' or '.join(hidden)} opts out)" if hidden else ""


def _sort_key(target: Target) -> tuple[str, str, str, str]:
    return target.name, target.scope, target.kind, target.id


def built_in_rules(untested_days: int = DEFAULT_DAYS, instance: ExpectedInstance | None = None) -> tuple[Rule, ...]:
    """Return all built-in rules.

    Raises:
        ValueError: ``untested_days`` is invalid.
    """
    return (
        *_POD_RULES,
        *history_rules.rules_for(untested_days),
        *aws_rules.rules_for(instance or ExpectedInstance()),
        *aws_zone_rules.RULES,
        *database_rules.RULES,
        *ecs_rules.RULES,
        *aws_rules.TEMPLATE_RULES,
    )


RULES = built_in_rules()

REASONS = {rule.name: rule.reason for rule in RULES} | {EXEMPTION: "An exemption is invalid and has no effect."}
"""Maps each rule's name to an explanation of why the rule matters."""
