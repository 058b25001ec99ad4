"""Print the result of ``simian coverage --dependency``."""

from simian_army.core.util.text import printable
from simian_army.report import dependency_impact as text
from simian_army.results.fleet.dependency_impact import Impact
from simian_army.results.resilience.self_reports import CAVEAT
from simian_army.terminal import output


def print_impact(impact: Impact) -> None:
    """Print the measured and the self-reported results, and the workloads that have none."""
    for title, workloads in ((text.MEASURED, impact.measured), (text.SELF_REPORTED, impact.self_reported)):
        if workloads:
            output.say(f"{title}: if {impact.dependency} fails", "bold")
            output.table([head.upper() for head in text.heads(workloads)], text.rows(workloads, impact.at))
            output.say("")
    if impact.untested:
        output.say(text.UNTESTED, "bold")
        for row in impact.untested:
            output.say(printable(f"  {row.name}: {row.evidence}"))
        output.say("")
    if impact.measured or impact.self_reported:
        output.say(f"{text.LIMITS} {CAVEAT}" if impact.self_reported else text.LIMITS, hang=0)
    for gap in impact.gaps:
        output.note(f"could not read {gap}")
