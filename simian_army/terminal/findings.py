"""Summarise conformity findings by rule, for ``simian conform`` and for the run of a conformity monkey."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from simian_army.core.model.targets import is_whole_group
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first
from simian_army.monkeys.conformity.monkey import REASONS
from simian_army.results.base.phrases import workload_names
from simian_army.terminal import output

if TYPE_CHECKING:
    from simian_army.core.model.entities import Finding, Target

SEVERITIES = ("error", "warning", "info")


def print_findings_summary(findings: Sequence[Finding], checked: int, *, options: str = "") -> None:
    """Print the totals, one row for each broken rule, and the commands that expand them, which repeat ``options``.

    The rows name their targets only if there are few.
    """
    output.say(totals_text(findings, checked), "bold")
    problems = [finding for finding in findings if finding.state == "fix"]
    if not problems:
        return

    names = target_names(problems)
    by_rule = defaultdict[tuple[str, str], list[str]](list)
    for finding in sorted(problems, key=lambda finding: (rank(finding), finding.rule)):
        by_rule[finding.severity, finding.rule].append(names[finding.target.id])
    is_small = len(names) <= output.MAX_ROWS
    # A reason may take two lines, which would not leave room for many rules.
    explained = reasons(problems) if is_small or len(by_rule) <= output.MAX_ROWS else {}

    rows = []
    for (severity, rule), targets in by_rule.items():
        named = f"({join_first(sorted(set(targets)), output.MAX_ROWS)})" if is_small else ""
        rows.append((severity, len(targets), rule, f"{explained.get(rule, '')} {named}"))
    output.table(("SEVERITY", "COUNT", "RULE", "WHY" if explained else ""), rows)
    output.say(f"To list a rule's findings: {simian(f'conform --rule RULE{options}')}")
    output.say(f"To see how to fix a target: {simian(f'conform TARGET{options}')}")
    if not is_small and not options:
        output.say(f"To see one team's findings: {simian('conform --owner TEAM')}")


def totals_text(findings: Sequence[Finding], checked: int) -> str:
    """Count the targets and their problems, as in ``5 targets checked: 0 errors, 3 warnings, 1 exempt``."""
    counts = Counter(finding.severity if finding.state == "fix" else finding.state for finding in findings)
    texts = [counted(counts["error"], "error"), counted(counts["warning"], "warning")]
    texts += [f"{counts[word]} {word}" for word in ("info", "exempt") if counts[word]]
    return f"{counted(checked, 'target')} checked: {', '.join(texts)}"


def rank(finding: Finding) -> int:
    """Return a sort key that puts the worst findings first."""
    return SEVERITIES.index(finding.severity)


def reasons(findings: Sequence[Finding]) -> Mapping[str, str]:
    """Map each rule's name to why the rule matters. A custom rule gets the message of its first finding."""
    return {finding.rule: finding.detail for finding in reversed(findings)} | REASONS


def target_names(findings: Sequence[Finding]) -> dict[str, str]:
    """Map the ID of each finding's target to a name such as ``shop/web``."""
    full_names = {finding.target.id: _full_name(finding.target) for finding in findings}
    names = workload_names(full_names.values())
    return {target: names[full_name] for target, full_name in full_names.items()}


def _full_name(target: Target) -> str:
    if target.kind == "namespace":
        return f"namespace {target.name}"
    return target.group if is_whole_group(target) else str(target)
