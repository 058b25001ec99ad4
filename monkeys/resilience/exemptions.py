"""Apply exemptions, which let users accept a weakness that a resilience test found in a workload.

These exemptions work like those for conformity rules, because each weakness is treated as a conformity finding.
"""

from collections.abc import Iterable, Mapping
from datetime import date

from simian_army import Finding, Json, Target
from simian_army.core.model.kubernetes.workload_facts import TODAY
from simian_army.core.model.resilience.names import RESILIENCE
from simian_army.core.model.resilience.weakness_ids import SPLIT_FROM, WEAKNESS_IDS
from simian_army.core.util.values import replace
from simian_army.monkeys.conformity.exemptions import (
    ANNOTATIONS,
    apply_exemptions,
    exemptions_of_configuration,
    exemptions_on,
)


def with_exemptions(finding: Finding, configured: Iterable[Json], today: date) -> Finding:
    """Return the finding, with its state set to ``exempt`` if an unexpired exemption covers it.

    Exemptions come from the target's annotations and from ``configured``, the ``resilience.exemptions`` setting. An
    exemption also covers the weaknesses that have been split from the one that it names.
    """
    target = replace(finding.target, facts={**finding.target.facts, TODAY: today.isoformat()})
    known_rules = {*WEAKNESS_IDS, finding.rule}  # a later version may have recorded a weakness that is unknown here
    from_configuration = exemptions_of_configuration(tuple(configured), known_rules)
    from_annotations, _ = exemptions_on(target, known_rules)
    exemptions = (*from_configuration, *from_annotations)

    split_from = SPLIT_FROM.get(finding.rule)
    inherited = [replace(exemption, rule=finding.rule) for exemption in exemptions if exemption.rule == split_from]
    return apply_exemptions(replace(finding, target=target), (*exemptions, *inherited))


def exempt_weaknesses(
    workload: Target, annotations: Json, configured: Iterable[Json], today: date
) -> Mapping[str, str]:
    """Return the weaknesses (resilience test findings) from which the workload is currently exempt.

    The result maps each weakness's name to a message that describes the exemption.
    """
    target = replace(workload, facts={ANNOTATIONS: annotations})
    findings = (
        with_exemptions(Finding(RESILIENCE, target, name, "error", ""), configured, today) for name in WEAKNESS_IDS
    )
    return {finding.rule: finding.detail for finding in findings if finding.state == "exempt"}
