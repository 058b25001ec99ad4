"""Save the files that ``--report`` names."""

import json
from collections.abc import Callable, Sequence
from pathlib import Path

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import UsageError
from simian_army.report.formats import Format, format_of
from simian_army.report.model import Report
from simian_army.terminal import output


def save_reports(
    report: Report, files: Sequence[Path], render: Callable[[Report, Format], str], more: Json | None = None
) -> None:
    """Write the report files, each in the format that its name implies. JSON reports get the fields in ``more`` too.

    A write error is printed but not raised, because the exit code still has to report the result.
    """
    for file in files:
        form = format_of(file)
        text = render(report, form)
        if more and form is Format.JSON:
            text = json.dumps(json.loads(text) | dict(more), indent=2) + "\n"
        try:
            output.save(file, text)
        except UsageError as error:
            output.note(str(error))
