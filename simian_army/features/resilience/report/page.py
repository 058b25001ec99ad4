"""Write the results of resilience tests as one self-contained HTML page."""

from collections.abc import Mapping

from simian_army.features.resilience.report import dependency_legend, heading
from simian_army.features.resilience.report.content import STATUS_OF_ROW, ToYaml, results_of
from simian_army.report import words
from simian_army.report.model import STATUS_OF_KIND, Report
from simian_army.report.templating import environment, hash_of
from simian_army.results.base.result import sentence
from simian_army.results.resilience import dependency_table

TEMPLATES = "simian_army.features.resilience.report"
"""The package that has the templates."""

HELPERS: Mapping[str, object] = {
    "sentence": sentence,
    "status_of": STATUS_OF_ROW,
    "table_legend": dependency_legend,
    "table": dependency_table,
    "dependency_hint": heading.dependency_hint,
}
"""The values that the macros in ``resilience_parts.html`` need in their context."""


def write_report(report: Report, to_yaml: ToYaml, links: Mapping[str, str] | None = None) -> str:
    """Render the page or, with ``links``, its content for the console. See ``web_page.write_report``."""
    today = heading.day_of(report)
    template = environment(TEMPLATES).get_template("resilience.html")
    return template.render(
        report=report,
        workloads=[(each, results_of(each.report, today, to_yaml)) for each in report.resilience or ()],
        links=links,
        in_console=links is not None,
        heading=heading,
        words=words,
        status_of_kind=STATUS_OF_KIND,
        script_hash=hash_of("copy.js"),
        **HELPERS,
    )
