"""Render a report in any supported format."""

from enum import StrEnum
from pathlib import Path
from types import ModuleType

import msgspec

from simian_army.report import junit, markdown
from simian_army.report.model import PeriodReport, Report


class Format(StrEnum):
    """The output formats of a report."""

    MARKDOWN = "markdown"
    JSON = "json"
    JUNIT = "junit"
    HTML = "html"


ENDINGS = {".json": Format.JSON, ".xml": Format.JUNIT, ".html": Format.HTML, ".htm": Format.HTML}


def format_of(file: Path) -> Format:
    """Return the format for a file's extension, defaulting to Markdown."""
    return ENDINGS.get(file.suffix.lower(), Format.MARKDOWN)


def render(report: Report | PeriodReport, form: Format) -> str:
    """Return the report in this format. The results of resilience tests are left out."""
    if form is Format.JSON:
        content = _without(report, "resilience")  # its layout is internal; `simian test --json` has the same results
        if isinstance(report, Report):  # each run's verdict has its table
            content["runs"] = [_without(run, "table") for run in report.runs]
        if isinstance(report, PeriodReport) and report.coverage:
            content["coverage"] = report.coverage.as_json()
        content["journeys"] = [table.as_json() for table in report.journeys]
        encoded = msgspec.json.encode(content, enc_hook=lambda finding: dict(finding.data))
        return msgspec.json.format(encoded, indent=2).decode() + "\n"
    module = _writer(form)
    text: str = module.write_period(report) if isinstance(report, PeriodReport) else module.write_report(report)
    return text


def _without(value: msgspec.Struct, *names: str) -> dict[str, object]:
    return {name: each for name, each in msgspec.structs.asdict(value).items() if name not in names}


def _writer(form: Format) -> ModuleType:
    if form is Format.HTML:
        from simian_army.report import web_page

        return web_page
    return junit if form is Format.JUNIT else markdown
