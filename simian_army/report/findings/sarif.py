"""Write findings as SARIF, which GitHub and editors show as inline annotations."""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from importlib.metadata import version
from pathlib import Path
from typing import Any
from urllib.parse import quote

from simian_army.core.model.entities import NOTHING, Finding
from simian_army.core.model.targets import file_lines_of
from simian_army.core.util.text import decode, printable
from simian_army.report.findings.file_lines import hash_lines, path_in_repository

SCHEMA = "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json"
LEVELS = {"error": "error", "warning": "warning"}
"""Maps severities to SARIF levels.

A severity that is not listed gets the level ``note``.
"""


def write_sarif(findings: Sequence[Finding], reasons: Mapping[str, str]) -> str:
    """Return the findings as SARIF 2.1.0. ``reasons`` maps each rule to an explanation of why it matters."""
    rules = dict.fromkeys(finding.rule for finding in findings)
    driver = {
        "name": "simian-army",
        "version": version("simian-army"),
        "rules": [_rule(rule, reasons.get(rule, "")) for rule in rules],
    }
    run = {"tool": {"driver": driver}, "results": list(_results(findings))}
    return json.dumps({"$schema": SCHEMA, "version": "2.1.0", "runs": [run]}, indent=2) + "\n"


def _rule(name: str, reason: str) -> Mapping[str, Any]:
    text = {"text": reason or name}
    return {"id": name, "shortDescription": text, "fullDescription": text, "help": text}


def _results(findings: Sequence[Finding]) -> Iterator[Mapping[str, Any]]:
    """Yield SARIF results, merging findings with the same rule and line because GitHub would show only one of them."""
    found = defaultdict[tuple[str, int, str], list[Finding]](list)
    for finding in findings:
        place = file_lines_of(finding.target)
        if place is None:
            yield _result([finding])
            continue
        for line in place.lines:
            found[place.file, line, finding.rule].append(finding)
    lines = defaultdict[str, set[int]](set)
    for file, line, _ in found:
        lines[file].add(line)
    hashes = {file: hash_lines(_read(file), numbers) for file, numbers in lines.items()}
    for (file, line, _), same in found.items():
        known = hashes[file].get(line)
        artifact = {"uri": quote(path_in_repository(file))}
        yield {
            **_result(same, {"physicalLocation": {"artifactLocation": artifact, "region": {"startLine": line}}}),
            **({"partialFingerprints": {"primaryLocationLineHash": known}} if known else {}),
        }


def _result(findings: Sequence[Finding], location: Mapping[str, Any] = NOTHING) -> Mapping[str, Any]:
    """Merge findings that share a rule and a location into one SARIF result.

    The suggested fix commands go into ``properties``, because their braces would have to be escaped in the message.
    """
    first = findings[0]
    names = dict.fromkeys(printable(finding.target) for finding in findings)
    objects = [{"fullyQualifiedName": name, "kind": "resource"} for name in names]
    remedies = "\n".join(finding.remedy for finding in findings if finding.remedy)
    return {
        "ruleId": first.rule,
        "level": LEVELS.get(first.severity, "note"),
        "message": {"text": "\n".join(_escape(f"{finding.target}: {finding.detail}") for finding in findings)},
        "locations": [{"logicalLocations": objects, **location}],
        **({"properties": {"remedy": remedies}} if remedies else {}),
    }


def _escape(text: str) -> str:
    """Escape text so that SARIF viewers do not interpret ``{0}`` as a placeholder or ``[name](url)`` as a link."""
    return text.replace("{", "{{").replace("}", "}}").replace("](", "] (")


def _read(file: str) -> str:
    try:
        return decode(Path(file).read_bytes())
    except OSError, UnicodeDecodeError:  # the file changed after it was checked
        return ""
