"""Print the needs of a refused `simian inject`, and the command to rerun."""

from collections.abc import Sequence

from simian_army.core.model.unmet_needs import Need
from simian_army.core.model.waivers import Waiver, waive_options
from simian_army.results.base.phrases import short_names
from simian_army.terminal import output

KIND_WIDTH = 10
"""The width of the first column, which holds the kind of need, such as ``annotation``."""


def print_needs(fault: str, target: str, needs: Sequence[Need]) -> None:
    """Print the needs in order, each with the command or the option that supplies it."""
    if _is_impossible(needs):
        output.say(f"{fault} cannot be injected into {target}:", "bold")
    else:
        output.say(f"{fault} on {target} was denied. To allow it, fix these in order:", "bold")
    for need in needs:
        kind = "denied" if need.kind in ("impossible", "problem") else need.kind
        text = f"{need.option}: {need.text}" if need.kind == "parameter" else need.text
        output.say(f"  {kind:<{KIND_WIDTH}}  {short_names(text)}", "yellow", hang=KIND_WIDTH + 4)
        if need.command:
            output.command(need.command, KIND_WIDTH + 6)


def print_rerun(command: str, needs: Sequence[Need], waiver: Waiver | None) -> None:
    """Print ``command`` with the options that the needs add, unless the fault cannot work."""
    if _is_impossible(needs):
        return
    options = "".join(f" {need.option}" for need in needs if need.kind == "parameter")
    waived = [need.option.removeprefix("--waive ") for need in needs if need.kind == "waiver"]
    waived += waiver.what if waiver else ()
    output.remedy(command + options + waive_options(waived, waiver.why if waiver else "TEXT"), "Then run", 0)


def _is_impossible(needs: Sequence[Need]) -> bool:
    return any(need.kind == "impossible" for need in needs)
