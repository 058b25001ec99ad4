"""Convert the weaknesses detected by resilience tests to conformity findings, so that exemptions apply to them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import date

from simian_army import Finding, Json, Target
from simian_army.core.resilience import RESILIENCE, WeaknessId
from simian_army.core.values import replace
from simian_army.core.workload_facts import TODAY
from simian_army.monkeys.conformity.exemptions import (
    ANNOTATIONS,
    apply_exemptions,
    exemptions_of_configuration,
    exemptions_on,
)

WEAKNESSES = tuple(map(str, WeaknessId))


def with_exemptions(finding: Finding, configured: Iterable[Json], today: date) -> Finding:
    """Apply the exemptions from ``resilience.exemptions`` and from the target's annotations to a finding."""
    target = replace(finding.target, facts={**finding.target.facts, TODAY: today.isoformat()})
    exemptions = (*exemptions_of_configuration(tuple(configured), WEAKNESSES), *exemptions_on(target, WEAKNESSES)[0])
    return apply_exemptions(replace(finding, target=target), exemptions)


def exempt_weaknesses(
    workload: Target, annotations: Json, configured: Iterable[Json], today: date
) -> Mapping[str, str]:
    """Return the resilience test weaknesses that the workload is exempt from, as ``{name: exemption message}``."""
    target = replace(workload, facts={ANNOTATIONS: annotations})
    findings = (
        with_exemptions(Finding(RESILIENCE, target, name, "error", ""), configured, today) for name in WEAKNESSES
    )
    return {finding.rule: finding.detail for finding in findings if finding.state == "exempt"}
