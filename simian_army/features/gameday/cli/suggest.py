"""``simian suggest``: generate a game day plan for one workload, or for a journey."""

from pathlib import Path
from typing import Annotated

import typer

from simian_army.app.context import open_context, read_config_for_reading
from simian_army.app.fleet import build_fleet
from simian_army.core.util.errors import UsageError
from simian_army.features.gameday.cli.suggest_journey import suggest_journey
from simian_army.features.gameday.suggest import suggest_game_day
from simian_army.features.gameday.suggested_steps import write_suggestion
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, ConfigFile, Namespace, in_namespace


def suggest(
    target: Annotated[
        str,
        typer.Argument(help="A Deployment or StatefulSet (such as shop/web), or an AWS resource.", show_default=False),
    ] = "",
    *,
    journey: Annotated[
        str | None, typer.Option("--journey", metavar="NAME", help="Fill the missing cells of this journey's table.")
    ] = None,
    namespace: Namespace = None,
    file: Annotated[
        Path | None,
        typer.Option(
            "-o", "--output", metavar="FILE", help="Write to FILE instead of stdout. FILE must not already exist."
        ),
    ] = None,
    config: ConfigFile = DEFAULT_CONFIG,
) -> None:
    """Generate a game day for one workload, with the mildest faults first and a reason for each step.

    The steps are based on the workload's resources, its past faults, and what the guards allow. The command changes
    nothing in the cluster.

    With --journey, the steps take each of the journey's services away, and then delay those that it works without. The
    command also prints the settings and labels that those steps lack.
    """
    if bool(target) == (journey is not None) or (namespace and not target):
        raise UsageError("name either a workload, such as shop/web, or a journey with --journey NAME")
    if journey is not None:
        suggest_journey(config, journey, file)
        return

    with (
        open_context(read_config_for_reading(config)) as context,
        output.working("finding faults to suggest ..."),
        build_fleet(context, snapshot=True) as fleet,
    ):
        safety = context.loaded.settings.safety
        suggestion = suggest_game_day(fleet.monkeys, fleet.engine_context, in_namespace(target, namespace), safety)
        text = write_suggestion(suggestion)
    if file is None:
        output.document(text)
        output.note(f"Save this as day.yaml, and run `{suggestion.command('day.yaml')}`")
        return
    output.check_new(file)
    output.save(file, text)
    if suggestion.note:
        output.note(suggestion.note.strip())
    output.say(f"Wrote {file}. Preview the game day with --dry-run, then run it:")
    command = suggestion.command(str(file))
    output.command(f"{command} --dry-run")
    output.command(command)
