"""Write findings as a Code Quality report, which GitLab shows in merge requests."""

import json
from collections.abc import Iterator, Sequence
from hashlib import sha256
from typing import Any

from simian_army.core.model.entities import Finding
from simian_army.core.model.targets import file_lines_of
from simian_army.report.findings.file_lines import path_in_repository

SEVERITIES = {"error": "major", "warning": "minor"}
"""GitLab's name for each severity. All others map to ``info``."""


def write_code_quality(findings: Sequence[Finding]) -> str:
    """Return the findings as a Code Quality report.

    Findings without a file are omitted, because GitLab requires a file path.
    """
    return json.dumps(list(_issues(findings)), indent=2) + "\n"


def _issues(findings: Sequence[Finding]) -> Iterator[dict[str, Any]]:
    for finding in findings:
        place = file_lines_of(finding.target)
        if place is None:
            continue
        path = path_in_repository(place.file)
        description = f"{finding.target}: {finding.detail}"
        # Omit the line number, so that the fingerprint is stable when lines are added above the finding.
        fingerprint = sha256(f"{path} {finding.rule} {description}".encode()).hexdigest()
        yield {
            "description": description,
            "check_name": finding.rule,
            "fingerprint": fingerprint,
            "severity": SEVERITIES.get(finding.severity, "info"),
            "location": {"path": path, "lines": {"begin": place.lines[0]}},
        }
