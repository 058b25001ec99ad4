"""Render a report that may have the results of resilience tests."""

from simian_army.report.formats import Format, render
from simian_army.report.model import PeriodReport, Report


def write(report: Report | PeriodReport, form: Format) -> str:
    """Return the report in this format, with the results of its resilience tests if it has any."""
    if form is Format.JSON or isinstance(report, PeriodReport) or report.resilience is None:
        return render(report, form)
    # These imports would slow down every other report.
    from simian_army.features.resilience.actions.workload import patch_yaml
    from simian_army.features.resilience.report import junit, markdown, page

    if form is Format.HTML:
        return page.write_report(report, patch_yaml)
    return (junit.write_report if form is Format.JUNIT else markdown.write_report)(report, patch_yaml)
