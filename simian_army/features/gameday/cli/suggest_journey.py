"""``simian suggest --journey``: write the game day, and print all that it lacks in the order in which to add it."""

import json
import re
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

from simian_army.app.context import open_context, read_config_for_reading
from simian_army.app.fleet import build_fleet
from simian_army.core.model.waivers import waive_options
from simian_army.core.util.manual_pages import manual_page
from simian_army.core.util.printed_commands import chart_namespace, simian
from simian_army.core.util.text import counted, join_first
from simian_army.features.gameday.journey_needs import JourneyNeeds
from simian_army.features.gameday.journey_steps import JourneySuggestion, LeftOut, suggest_for_journey
from simian_army.features.gameday.suggested_steps import comment_lines, step_lines
from simian_army.terminal import output
from simian_army.terminal.journey_table import print_journey_table

NAMED = 5
"""The most workloads that one line names."""


def suggest_journey(config: Path, journey: str, file: Path | None) -> None:
    """Write a journey's game day to a file, or else to stdout, in which case the instructions go to stderr."""
    if file:
        output.check_new(file)
    instructions = output.Captured([], [])
    with (
        open_context(read_config_for_reading(config)) as context,
        output.working("checking the missing cells ..."),
        build_fleet(context, snapshot=True) as fleet,
    ):
        suggestion = suggest_for_journey(fleet, journey)
        with output.capturing(instructions):
            _print_instructions(suggestion, file)

    if suggestion.steps and file:
        output.save(file, _game_day_text(suggestion))
    elif suggestion.steps:
        output.document(_game_day_text(suggestion))
    output.replay([line._replace(err=file is None) for line in instructions.lines], "")


def _game_day_text(suggestion: JourneySuggestion) -> str:
    journey = suggestion.table.journey
    purpose = f"Fills the missing cells of the journey {journey}. For the file format, see"
    lines = [
        *comment_lines(f"{purpose} {manual_page('reference/game-days.md')}"),
        f"name: {json.dumps(f'What the journey {journey} needs')}",
        *step_lines(suggestion.steps),
    ]
    return "\n".join(lines) + "\n"


def _print_instructions(suggestion: JourneySuggestion, file: Path | None) -> None:
    journey = suggestion.table.journey
    if not suggestion.steps:
        state = "No step is possible for the remaining cells" if suggestion.left_out else "No cell needs another step"
        print_journey_table(suggestion.table)
        output.say("")
        output.say(f"{state}.", "bold")
        _print_left_out(suggestion.left_out)
        return

    steps = counted(len(suggestion.steps), "step")
    name = file or Path("day.yaml")
    output.say(f"Wrote {steps} for {journey} to {file}." if file else f"Save these {steps} as {name}.", "bold")
    _print_left_out(suggestion.left_out)
    _print_settings(suggestion.needs)
    if commands := suggestion.needs.label_commands():
        output.say("")
        output.say("With their owners' consent, label the workloads. Their other faults stay enabled:")
        for command in commands:
            output.command(command)

    output.say("")
    for reason in suggestion.waits[:1]:
        output.say(f"The game day cannot run at the moment: {reason}", "yellow")
    output.say("Run the game day:")
    output.command(simian("gameday {}", str(name)) + waive_options(suggestion.waivers, f"journey {journey}"))
    output.say("Then, even after a failure, continue with the cells that are still missing:")
    output.command(simian("suggest --journey {} -o {}", journey, str(_next_file(name))))


def _print_left_out(left_out: Sequence[LeftOut]) -> None:
    """Print one line for each fault and reason."""
    workloads = defaultdict[tuple[str, str, str], list[str]](list)
    for each in left_out:
        workloads[each.fault, each.reason, each.command].append(each.workload)
    if workloads:
        output.say("")
        output.say("Left out:")
    for (fault, reason, command), names in workloads.items():
        output.say(f"  {fault} on {join_first(names, NAMED)}: {reason}", "yellow")
        if command:
            output.command(command, 6)


def _print_settings(needs: JourneyNeeds) -> None:
    is_chart = bool(chart_namespace())
    if lines := needs.values() if is_chart else needs.settings():
        output.say("")
        output.say(f"Merge this into {'your values, and run `helm upgrade`' if is_chart else 'the configuration'}:")
        for line in lines:
            output.say_unwrapped(f"    {line}", "cyan")
    for text in needs.other_settings():
        output.say(f"For delays: {text}", "yellow")
    if not is_chart and (command := needs.rbac_command()):
        output.say("")
        output.say("Grant the permissions that this command prints:")
        output.command(command)


def _next_file(file: Path) -> Path:
    """Return ``day-2.yaml`` for ``day.yaml``, and so on, because a file may have been edited and is never replaced."""
    match = re.fullmatch(r"(.*)-(\d{1,3})", file.stem)
    return file.with_stem(f"{match[1]}-{int(match[2]) + 1}" if match else f"{file.stem}-2")
