"""``simian conform``: show which workloads would not survive a fault, and how to fix them."""

import json
from collections.abc import Sequence
from contextlib import suppress
from enum import StrEnum
from itertools import groupby
from pathlib import Path
from shlex import quote
from typing import Annotated

import typer

from simian_army.app.context import open_context, read_config_for_reading
from simian_army.app.fleet import Fleet, build_fleet
from simian_army.app.queries.coverage import read_coverage
from simian_army.app.resilience.weaknesses import find_weaknesses
from simian_army.config.load import load_monkeys
from simian_army.config.plugin_checks import check_use
from simian_army.core.events.fault_events import finding_data
from simian_army.core.model.entities import Finding, Target
from simian_army.core.model.resilience.weakness_ids import WEAKNESS_IDS
from simian_army.core.model.targets import FILE, LINE, LINES, file_lines_of, group_label, is_called, owners_of
from simian_army.core.plugins.discovery import CONFORMITY
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import ConfigError, PlatformError, UsageError
from simian_army.core.util.printed_commands import Destination, set_destination, simian
from simian_army.core.util.text import join_first, quoted, suggest_or_list
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import replace
from simian_army.engine.confinement import likely_namespace
from simian_army.engine.conformity.findings import KUBERNETES, ConformityFindings, check_manifests, check_platforms
from simian_army.engine.conformity.pod_monkeys import POD_LABELS, pod_of
from simian_army.report.findings.gitlab import write_code_quality
from simian_army.report.findings.sarif import write_sarif
from simian_army.report.junit import write_findings
from simian_army.terminal import output
from simian_army.terminal.events import print_finding
from simian_army.terminal.findings import print_findings_summary, rank, reasons, target_names, totals_text
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile, Namespace, Owner, in_namespace

FEW = 2
"""The most targets whose findings are printed in full, with their fixes. Those of more are summarised."""

NO_FILE = (
    "the GitHub and GitLab formats require file paths, so they cannot be used when reading from a cluster or "
    "standard input: save the manifests to a file and check it with -f"
)


class Form(StrEnum):
    """The output formats for findings."""

    TABLE = "table"
    JSON = "json"
    SARIF = "sarif"
    CODE_QUALITY = "codequality"
    JUNIT = "junit"


class Severity(StrEnum):
    """The minimum severity at which a finding causes the command to fail."""

    WARNING = "warning"
    ERROR = "error"


ENDINGS = {".json": Form.JSON, ".sarif": Form.SARIF, ".xml": Form.JUNIT}


def conform(
    target: Annotated[str, typer.Argument(help="Check only this target or workload, such as shop/web.")] = "",
    *,
    namespace: Namespace = None,
    files: Annotated[
        list[str] | None,
        typer.Option(
            "-f", "--filename", metavar="PATH", help="Check manifests in this file or directory; use - for stdin."
        ),
    ] = None,
    rule: Annotated[str, typer.Option("--rule", metavar="NAME", help="List the findings of this rule only.")] = "",
    owner: Owner = None,
    verbose: Annotated[bool, typer.Option("--verbose", help="Show every finding with its fix.")] = False,
    fail_on: Annotated[
        Severity | None, typer.Option("--fail-on", help="Exit with code 1 on findings of this severity or higher.")
    ] = None,
    form: Annotated[
        Form | None,
        typer.Option(
            "--format",
            help="The output format. Defaults to the format that matches the --output file extension, or to a table.",
        ),
    ] = None,
    file: Annotated[
        Path | None, typer.Option("-o", "--output", metavar="FILE", help="The output file (.json, .sarif or .xml).")
    ] = None,
    config: ConfigFile = DEFAULT_CONFIG,
    as_json: AsJson = False,
) -> int:
    """Find workloads that would not survive a fault, and suggest fixes. Read-only, so no opt-in is needed."""
    name = in_namespace(target, namespace)
    form = Form.JSON if as_json else form or ENDINGS.get(file.suffix.lower() if file else "", Form.TABLE)
    if files:
        found, mistakes = _check_files(files, config, namespace)
    else:
        found = _check_platforms(config, name, with_coverage=form is Form.JSON and not name)
        mistakes = None
    again = "".join(f" -f {quote(path)}" for path in files or ())
    found = _only_rule(_only_owner(_only_target(found, name, again), owner), rule)
    if files and namespace:
        again += f" -n {quote(namespace)}"
    if owner:
        again += f" --owner {quote(owner)}"

    if file:
        output.save(file, _text(found, form))
        output.note(f"{totals_text(found.findings, len(found.checked))}; {file} has the details")
    elif form is Form.TABLE:
        _print(found, again, rule, verbose=verbose)
    else:
        output.document(_text(found, form))
    if form is not Form.JSON:
        _note_unchecked(found)
    if mistakes:
        raise mistakes
    failing = {Severity.ERROR, fail_on} if fail_on else set()
    return int(any(finding.severity in failing for finding in found.findings))


def _only_target(found: ConformityFindings, name: str, again: str) -> ConformityFindings:
    if not name:
        return found
    meant = _find_meant(found, name)
    if meant is None:
        raise UsageError(
            f"{name} is not among the checked targets; run `{simian(f'conform{again}')}` to check all targets"
        )
    return meant


def _find_meant(found: ConformityFindings, name: str) -> ConformityFindings | None:
    """Return the part of the result that is about the named target or namespace; None if there is none."""
    checked = [target for target in found.checked if _is_meant(name, target)]
    # a namespace is not among the checked targets, but it can still have findings
    findings = [finding for finding in found.findings if _is_meant(name, finding.target)]
    unchecked = [owner for owner in found.unchecked if _is_owner_meant(name, owner)]
    skipped = [target for target in found.skipped if _is_meant(name, target)]
    if not (checked or findings or unchecked or skipped):
        return None
    return replace(found, checked=checked, findings=findings, unchecked=unchecked, skipped=skipped)


def _only_owner(found: ConformityFindings, owner: str | None) -> ConformityFindings:
    if owner is None:
        return found
    checked = [target for target in found.checked if owner in _owners(target)]
    skipped = [target for target in found.skipped if owner in _owners(target)]
    if not (checked or skipped or found.gaps):
        known = {name for target in found.checked for name in _owners(target)}
        raise UsageError(f"--owner {quoted(owner)} matches no workload; {suggest_or_list(owner, sorted(known))}")
    findings = [finding for finding in found.findings if owner in _owners(finding.target)]
    coverage = found.coverage and found.coverage.only(owner)
    return replace(found, checked=checked, findings=findings, coverage=coverage, skipped=skipped)


def _owners(target: Target) -> Sequence[str]:
    """Return the owners that `simian coverage` shows, which may be named in a workload's pod template."""
    return owners_of(pod_of(target) if POD_LABELS in target.facts else target)


def _only_rule(found: ConformityFindings, rule: str) -> ConformityFindings:
    if not rule:
        return found
    known = {*reasons(found.findings), *found.rules, *WEAKNESS_IDS}
    if rule not in known:
        raise UsageError(f"--rule {quoted(rule)} is not a known rule; {suggest_or_list(rule, sorted(known))}")
    return replace(found, findings=[finding for finding in found.findings if finding.rule == rule])


def _is_meant(name: str, target: Target) -> bool:
    return is_called(name, target) or target.scope == name


def _is_owner_meant(name: str, owner: str) -> bool:
    scope, _, short_name = owner.split("/", 2)
    return name in (owner, scope, short_name, f"{scope}/{short_name}")


def _note_unchecked(found: ConformityFindings) -> None:
    parts = [owner.split("/", 2) for owner in found.unchecked]
    unsupported = sorted(f"{kind} {scope}/{name}" for scope, kind, name in parts)
    skipped = sorted(map(str, found.skipped))
    if unsupported:
        names = join_first(unsupported, output.MAX_ROWS)
        output.note(f"not checked for replicas, probes or placement (unsupported kind): {names}")
    if skipped:
        output.note(f"not checked (opted out, scaled to zero or one-off hook): {join_first(skipped, output.MAX_ROWS)}")


def _check_platforms(config: Path, name: str, *, with_coverage: bool) -> ConformityFindings:
    """Check the configured platforms against the conformity rules, or only the namespace of a named target."""
    with (
        open_context(read_config_for_reading(config)) as context,
        output.working("reading the targets ..."),
        build_fleet(context, snapshot=True) as fleet,
    ):
        # The API server takes a while to filter all pods, so let the two searches overlap.
        coverage = in_background(lambda: read_coverage(fleet) if with_coverage else None)
        try:
            found = _check_around(fleet, name)
            found = replace(found, findings=[*found.findings, *find_weaknesses(fleet.engine_context, fleet.platforms)])
        finally:
            coverage.exception()  # wait in any case, because the ledger is closed next
        with suppress(PlatformError):  # the rules may need fewer permissions than coverage does
            return replace(found, coverage=coverage.result())
        return found


def _check_around(fleet: Fleet, name: str) -> ConformityFindings:
    if namespace := likely_namespace(name):
        with suppress(PlatformError):
            found = check_platforms(fleet.engine_context, fleet.platforms, namespace)
            if _find_meant(found, name):
                return found
    return check_platforms(fleet.engine_context, fleet.platforms)


def _check_files(
    files: Sequence[str], config: Path, namespace: str | None
) -> tuple[ConformityFindings, ConfigError | None]:
    """Check manifest files, and return the findings and any errors in the files. No configuration is needed."""
    from simian_army.config.manifests.reader import read_manifests

    manifests = read_manifests(files)
    has_config = config != DEFAULT_CONFIG or config.exists()
    set_destination(Destination(config if has_config else None))  # a command must not name a file that does not exist
    sections = load_monkeys(config, check_use) if has_config else ()
    monkeys = [section.with_ for section in sections if (section.use, section.on) == (CONFORMITY, KUBERNETES)]
    found = replace(check_manifests(manifests.objects, monkeys, namespace), gaps=manifests.gaps)
    return found, ConfigError(manifests.mistakes) if manifests.mistakes else None


def _text(found: ConformityFindings, form: Form) -> str:
    if form in (Form.SARIF, Form.CODE_QUALITY):
        to_fix = [finding for finding in found.findings if finding.state == "fix"]
        if any(file_lines_of(finding.target) is None for finding in to_fix):
            output.note(NO_FILE)
        return write_sarif(to_fix, reasons(to_fix)) if form is Form.SARIF else write_code_quality(to_fix)
    if form is Form.JUNIT:
        return write_findings("conformity", found.checked, found.findings, SystemClock().now())
    if form is Form.TABLE:
        raise UsageError(
            "table output cannot be saved to a file; use a file name ending in .json, .sarif or .xml, or set --format"
        )
    findings = [
        {"target": str(finding.target), **_place(finding), **finding_data(finding).data} for finding in found.findings
    ]
    content: dict[str, object] = {"checked": len(found.checked), "findings": findings, "gaps": list(found.gaps)}
    if unchecked := [*found.unchecked, *map(group_label, found.skipped)]:
        content["unchecked"] = unchecked
    if coverage := found.coverage:
        content["coverage"] = {**coverage.totals_json(), "untested": [workload.id for workload in coverage.untested]}
    return json.dumps(content) + "\n"


def _place(finding: Finding) -> dict[str, object]:
    facts = finding.target.facts
    return {FILE: facts[FILE], LINE: (facts.get(LINES) or [facts[LINE]])[0]} if FILE in facts else {}


def _print(found: ConformityFindings, again: str, rule: str, *, verbose: bool) -> None:
    """Print the findings as text. ``again`` has the user's options that a suggested command must repeat."""
    findings = sorted(found.findings, key=rank)
    is_short = verbose or len({_title(finding) for finding in findings}) <= FEW
    if is_short or rule:
        output.say(totals_text(findings, len(found.checked)), "bold")
    if is_short:
        _print_targets(findings)
    elif rule:
        _print_rule(rule, [finding for finding in findings if finding.state in ("fix", "exempt")], again)
    else:
        print_findings_summary(findings, len(found.checked), options=again)
    for gap in found.gaps:
        output.note(f"not read: {gap}")


def _print_rule(rule: str, findings: Sequence[Finding], again: str) -> None:
    if not findings:
        return
    names = target_names(findings)
    rows = []
    for finding in findings:
        problem = finding.problem if finding.state == "fix" else f"exempt: {finding.problem}"
        rows.append((names[finding.target.id], ", ".join(_owners(finding.target)) or "-", problem))
    output.say(reasons(findings)[rule])
    output.table(("TARGET", "OWNER", "PROBLEM"), sorted(rows))
    output.say(f"To see the fixes: {simian(f'conform --rule {quote(rule)} --verbose{again}')}")


def _print_targets(findings: Sequence[Finding]) -> None:
    for name, same_target in groupby(sorted(findings, key=_title), _title):
        output.say(name, "bold")
        for remedy, same_remedy in groupby(same_target, lambda finding: finding.remedy):
            for finding in same_remedy:
                print_finding(finding)
            if remedy:
                output.command(remedy, 13)


def _title(finding: Finding) -> str:
    """Return the target's name, followed by its file and line if it comes from a manifest."""
    facts = finding.target.facts
    return f"{finding.target} ({facts[FILE]}:{facts[LINE]})" if FILE in facts else str(finding.target)
