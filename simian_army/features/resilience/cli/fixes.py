"""Print why each weakness matters, and how to fix or accept it."""

from collections.abc import Sequence
from datetime import date
from typing import NamedTuple

from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, VerifiedPatch, Weakness, is_local
from simian_army.core.util.manual_pages import manual_page
from simian_army.core.util.text import join_first
from simian_army.features.resilience.actions.repeats import Repeat, Repeater
from simian_army.features.resilience.actions.workload import patch_yaml
from simian_army.features.resilience.registry import advice_of, all_checks
from simian_army.results.resilience.exemptions import accept_command
from simian_army.results.resilience.result import patch_command
from simian_army.terminal import output

_MOST_SETTINGS = 2
"""The most libraries per weakness in condensed output. A project's manifests rarely match more."""


class _Finding(NamedTuple):
    test: ResilienceTest
    weakness: Weakness


def print_fixes(report: ResilienceReport, today: date, repeater: Repeater | None, *, is_brief: bool) -> None:
    """Explain each weakness once, however many tests found it: with a tested patch, or else with advice.

    Brief output with several weaknesses is condensed: it has no YAML, few libraries, and one example of an exemption.
    """
    groups = _by_weakness(report)
    unaccepted = [findings[0].weakness for findings in groups if not findings[0].weakness.exempt]
    is_condensed = is_brief and len(unaccepted) > 1
    patches: set[str] = set()
    for findings in groups:
        weakness = findings[0].weakness
        output.say("")
        if weakness.exempt:
            output.say(f"{weakness.id} is {' '.join(weakness.exempt.split())}", hang=0)
            continue
        tests = "" if is_condensed else f" ({', '.join(finding.test.heading for finding in findings)})"
        output.say(f"{weakness.id}{tests}: {why_it_matters(weakness)}", "bold", hang=0)
        _print_advice([each.weakness for each in findings if not each.weakness.patch], is_condensed=is_condensed)
        _print_patches(findings, patches, is_condensed=is_condensed)
        if repeater:
            _print_repeats([each for finding in findings for each in repeater(report, *finding)])
        if not is_condensed:
            _print_exemption(report, weakness, today, "To accept it instead")
    if is_condensed:
        output.say("")
        _print_exemption(report, unaccepted[0], today, f"To accept a weakness such as {unaccepted[0].id} instead")
    if groups or (not is_brief and any(test.facts for test in report.tests)):
        output.say("")


def manual_section(weakness: Weakness) -> str:
    """Return the path and anchor of the weakness's section; empty if the weakness is from another version."""
    return f"{manual_page('reference/weaknesses.md')}#{weakness.id}" if weakness.id in all_checks() else ""


def why_it_matters(weakness: Weakness) -> str:
    """Return the weakness's effect in production; empty if the weakness is from another version."""
    check = all_checks().get(weakness.id)
    return check.why if check else ""


def _by_weakness(report: ResilienceReport) -> list[list[_Finding]]:
    findings: dict[str, list[_Finding]] = {}
    for test in report.tests:
        for weakness in test.weaknesses:
            findings.setdefault(weakness.id, []).append(_Finding(test, weakness))
    return list(findings.values())


def _print_exemption(report: ResilienceReport, weakness: Weakness, today: date, lead: str) -> None:
    output.say(f"{lead}, {'add this option ' if is_local(report) else ''}with your reason:", hang=0)
    output.command(accept_command(report, weakness, today), indent=2)
    if section := manual_section(weakness):
        output.say_unwrapped(f"See {section}")


def _print_advice(weaknesses: Sequence[Weakness], *, is_condensed: bool) -> None:
    advice = list(map(advice_of, weaknesses))
    for text in dict.fromkeys(each.text for each in advice):
        output.say(f"To fix it: {text}", hang=0)
    settings = list(dict.fromkeys(setting for each in advice for setting in each.settings))
    shown = settings[:_MOST_SETTINGS] if is_condensed else settings
    if settings and not is_condensed:
        output.say("What has worked in other services:")
    for setting in shown:
        output.say(f"  - {setting.library}: {setting.text}", hang=4)
    if others := [setting.library for setting in settings if setting not in shown]:
        output.say(f"  - {join_first(others, _MOST_SETTINGS)}: see the page below", hang=4)


def _print_repeats(repeats: Sequence[Repeat]) -> None:
    if repeats:
        output.say("To check your fix, run:")
    for repeat in repeats:
        output.command(repeat.command, indent=2)
    for note in dict.fromkeys(note for each in repeats for note in each.notes):
        output.say(note, hang=0)


def _print_patches(findings: Sequence[_Finding], printed: set[str], *, is_condensed: bool) -> None:
    """Print each patch whose command is not yet among those ``printed``, and add it to them."""
    for test, weakness in findings:
        if not (patch := weakness.patch):
            continue
        if (command := patch_command(patch)) in printed:
            output.say(f"The patch above fixes this too ({test.heading}).", hang=0)
        else:
            printed.add(command)
            _print_patch(test, patch, is_condensed=is_condensed)


def _print_patch(test: ResilienceTest, patch: VerifiedPatch, *, is_condensed: bool) -> None:
    remaining = f" Still open: {', '.join(patch.remaining)}." if patch.remaining else ""
    fixed = f" That fixed {', '.join(patch.fixed)}." if patch.fixed else ""
    output.say(f"Tried a fix for {test.heading}: {patch.verified}.{fixed}{remaining}", hang=0)
    output.command(patch_command(patch), indent=2)
    if not is_condensed:
        output.say("Or make the same change in the manifest:")
        for line in patch_yaml(patch).splitlines():
            output.say_unwrapped(f"  {line}")
    if patch.caveat:
        output.say(patch.caveat, hang=0)
