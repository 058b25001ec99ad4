"""Run the read-only monkeys in one pass over all targets, which come from the live platforms or from manifests."""

from collections.abc import Collection, Mapping, Sequence
from datetime import timedelta
from random import Random
from typing import Any

from simian_army.core.model.entities import Finding, Selector, Target
from simian_army.core.model.kubernetes.workload_facts import OWNER_PODS
from simian_army.core.model.targets import FILE, LINE, LINES, is_whole_group
from simian_army.core.plugins.discovery import CONFORMITY, pick
from simian_army.core.plugins.optional_methods import is_skipped_by, needs_of, optional_kinds_of, rule_names_of
from simian_army.core.plugins.protocols import ConfiguredMonkey, Monkey, Platform
from simian_army.core.util.values import Value, replace
from simian_army.engine.confinement import confine_search
from simian_army.engine.conformity.history import add_history
from simian_army.engine.context import EngineContext
from simian_army.engine.screen import screen_targets
from simian_army.platforms.kubernetes.manifests.manifests import Manifest, find_in_manifests, find_unchecked_owners
from simian_army.results.fleet.coverage import Coverage

KUBERNETES = "kubernetes"


class ConformityFindings(Value):
    """The result of a conformity check.

    ``gaps`` has an error for each namespace or region that could not be read. ``unchecked`` names the owners of pods
    that the workload rules do not cover, such as ``shop/Cluster/db``. ``skipped`` has the targets that opted out or
    run no lasting pods. ``rules`` names the monkeys' rules.
    """

    checked: Sequence[Target]
    findings: Sequence[Finding]
    gaps: Sequence[str] = ()
    coverage: Coverage | None = None
    unchecked: Sequence[str] = ()
    rules: Collection[str] = ()
    skipped: Sequence[Target] = ()


def check_platforms(
    context: EngineContext, platforms: Mapping[str, Platform], namespace: str = ""
) -> ConformityFindings:
    """Run every read-only monkey against the live platforms, and return the combined findings.

    If no read-only monkey is configured, run a default conformity monkey on each platform. With a ``namespace``,
    the Kubernetes targets of other namespaces are left out.

    Raises:
        PlatformError: a platform could not be read.
        LedgerError: a rule needs the fault history, and the ledger could not be read.
    """
    read_only = [monkey for monkey in context.monkeys.values() if not monkey.plugin.needs.faults]
    monkeys = read_only or _default_monkeys(context, platforms)

    checked: dict[str, Target] = {}
    findings: dict[tuple[str, str, str], Finding] = {}
    gaps: list[str] = []
    examined = set[str]()
    for monkey in monkeys:
        listed, unreadable = confine_search(monkey, namespace).search(in_parallel=True)
        # The guards filter a configured monkey's targets, whereas a default monkey checks everything.
        selected = screen_targets(context, monkey, listed).eligible if read_only else listed
        targets = add_history(context, monkey, selected)
        checked |= {target.id: target for target in targets}
        findings |= {_key(finding): finding for finding in _findings(monkey.plugin, targets)}
        gaps += unreadable
        examined.update(target.id for target in targets if not is_skipped_by(monkey.plugin, target))

    # At most the budget of another owner's pod was examined, so the pod counts as checked only if it has a finding.
    reported = {finding.target.id for finding in findings.values()}
    covered = [target for target in checked.values() if target.id in reported or not target.facts.get(OWNER_PODS)]
    owners = [target.group for target in checked.values() if target.facts.get(OWNER_PODS)]
    unchecked = _not_among(covered, owners)
    rules = {rule for monkey in monkeys for rule in rule_names_of(monkey.plugin)}
    found = ConformityFindings(
        covered, list(findings.values()), list(dict.fromkeys(gaps)), unchecked=unchecked, rules=rules
    )
    return _set_aside_skipped(found, examined)


def check_manifests(
    manifests: Sequence[Manifest], monkeys: Sequence[Mapping[str, Any]], namespace: str | None = None
) -> ConformityFindings:
    """Check Kubernetes manifests against the conformity rules.

    ``monkeys`` holds the ``with`` section of each configured conformity monkey. If it is empty, the defaults are used.
    ``namespace`` applies to the objects that have none.
    """
    checked: dict[str, Target] = {}
    findings: dict[tuple[str, str, str], Finding] = {}
    rules = set[str]()
    examined = set[str]()
    for with_ in monkeys or [{}]:
        monkey = pick("monkey", CONFORMITY).create_monkey(with_, KUBERNETES)
        rules.update(rule_names_of(monkey))
        targets = find_in_manifests(manifests, _selectors(monkey, KUBERNETES), namespace)
        checked |= {target.id: target for target in targets}
        examined.update(target.id for target in targets if not is_skipped_by(monkey, target))
        for finding in _findings(monkey, targets):
            manifest = manifests[int(finding.target.id)]
            lines = sorted({manifest.line_of(part) for part in finding.parts})
            place = {FILE: manifest.file, LINE: manifest.line, LINES: lines}
            target = replace(finding.target, facts={**finding.target.facts, **place})
            # No remedy command: the fix belongs in the file, not in the cluster.
            findings[_key(finding)] = replace(finding, target=target, remedy="")
    unchecked = _not_among(checked.values(), find_unchecked_owners(manifests, namespace))
    found = ConformityFindings(list(checked.values()), list(findings.values()), unchecked=unchecked, rules=rules)
    return _set_aside_skipped(found, examined)


def _set_aside_skipped(found: ConformityFindings, examined: set[str]) -> ConformityFindings:
    """List the targets that no monkey ``examined`` as skipped. Only one with a finding still counts as checked."""
    counted = examined | {finding.target.id for finding in found.findings}
    checked = [target for target in found.checked if target.id in counted]
    return replace(found, checked=checked, skipped=[target for target in found.checked if target.id not in examined])


def _not_among(checked: Collection[Target], owners: Sequence[str]) -> list[str]:
    """Return the distinct ``owners``, without those that a custom rule has checked."""
    return sorted(set(owners) - {target.group for target in checked if is_whole_group(target)})


def _findings(monkey: Monkey, targets: Sequence[Target]) -> list[Finding]:
    proposals = monkey.propose(targets, Random(0))  # noqa: S311 - it selects nothing
    return [proposal for proposal in proposals if isinstance(proposal, Finding)]


def _key(finding: Finding) -> tuple[str, str, str]:
    """Return a key for deduplicating findings. It includes the detail, since one rule may report several problems."""
    return finding.target.id, finding.rule, finding.detail


def _default_monkeys(context: EngineContext, platforms: Mapping[str, Platform]) -> list[ConfiguredMonkey]:
    """Return a default conformity monkey for each platform."""
    targeted_kinds = set[str]()
    for monkey in context.monkeys.values():
        targeted_kinds.update(selector.kind for selector in monkey.selectors)
    return [_for_all(name, platform, targeted_kinds) for name, platform in platforms.items()]


def _for_all(name: str, platform: Platform, affected: Collection[str]) -> ConfiguredMonkey:
    """Return a default conformity monkey that checks the whole platform.

    ``affected`` lists the resource kinds that the configured monkeys target. It determines which optional rules are
    checked.
    """
    monkey = pick("monkey", CONFORMITY).create_monkey({}, name)
    optional = optional_kinds_of(monkey, name, affected)
    selectors = _selectors(monkey, name, optional)
    return ConfiguredMonkey(CONFORMITY, CONFORMITY, monkey, platform, selectors, timedelta(0), optional=optional)


def _selectors(monkey: Monkey, platform: str, more: Sequence[str] = ()) -> tuple[Selector, ...]:
    needs = needs_of(monkey, platform)
    return tuple(Selector(kind, facts=needs.facts) for kind in dict.fromkeys((*needs.kinds, *more)))
