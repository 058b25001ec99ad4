"""Recognise unsupported metrics file formats, such as Datadog exports, and suggest how to convert them."""

import re
from pathlib import Path
from shlex import quote

from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import Value


class Export(Value):
    """Another tool's file format, which must be converted before the judge can read it.

    ``pattern`` matches the start of such a file, and ``command`` is the shell command that converts it.
    """

    name: str
    pattern: str
    command: str
    suffix: str = ".json"


EXPORTS = (
    Export(
        "k6 CSV output",
        r'"?metric_name"?,"?timestamp"?,"?metric_value\b',
        """awk -F, -v OFS=, 'NR == 1 {print "time,latency,failed"} $1 == "http_req_duration" {print $2, $3, ""}"""
        """ $1 == "http_req_failed" {print $2, "", $3}'""",
        ".csv",
    ),
    Export(
        "k6 JSON output",
        r'\{[^\n]*"type": ?"(Metric|Point)"',
        """jq -n '[inputs | select(.type == "Point") | {http_req_duration: "latency", http_req_failed: "failed"}"""
        """[.metric] as $name | select($name) | {time: .data.time, ($name): .data.value}]'""",
    ),
    Export(
        "CloudWatch get-metric-data output",
        r'\{.*"MetricDataResults"',
        "jq '[.MetricDataResults[] | .Label as $name | [.Timestamps, .Values] | transpose[]"
        " | {time: .[0], ($name): .[1]}]'",
    ),
    Export(
        "CloudWatch get-metric-statistics output",
        r'\{.*"Datapoints"',
        "jq '[.Datapoints[] | . + .ExtendedStatistics | del(.Unit, .ExtendedStatistics)]'",
    ),
    Export(
        "a CloudWatch console export",
        r'"?Id"?,[^\n]*\n"?StatusCode"?,',
        """awk '/^"?Label"?,/ {sub(/^[^,]*/, "time"); found = 1} found'""",
        ".csv",
    ),
    Export(
        "a Datadog query response",
        r'\{.*"(pointlist"|res_type": ?"time_series")',
        "jq '[.series[] | .metric as $name | .pointlist[] | {time: .[0], ($name): .[1]}]'",
    ),
    Export(
        "a Datadog graph export (use one query per file)",
        r'"?query"?,"?group"?,"?time"?,"?value"?\r?\n',
        "awk -F, -v OFS=, 'NF > 1 {print $(NF - 1), $NF}'",
        ".csv",
    ),
)

INSPECTED = 1 << 16
"""The number of characters at the start of a file that are inspected to identify its format."""


def reject_known_export(file: Path, text: str) -> None:
    """Raise an error if the file is another tool's export, in a format that we recognise but cannot parse.

    Raises:
        UsageError: the file must be converted or exported again. The message explains how.
    """
    start = text[:INSPECTED].lstrip()
    for export in EXPORTS:
        if re.match(export.pattern, start, re.DOTALL):
            converted = file.with_name(f"{file.stem}-converted{export.suffix}")
            command = f"{export.command} < {quote(str(file))} > {quote(str(converted))}"
            raise UsageError(f"{file} is {export.name}; convert it with `{command}`")
    if start.startswith("{") and '"root_group"' in start:
        raise UsageError(f"{file} is a k6 summary, which has no time series: run k6 with --out csv=FILE")
