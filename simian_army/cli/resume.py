"""``simian resume``: lift the halt."""

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from simian_army.actions.halt import resume_fleet
from simian_army.app.context import read_config_for_reading
from simian_army.app.halt_sources import open_halts
from simian_army.core.util.errors import UsageError
from simian_army.results.base.phrases import describe_halt
from simian_army.terminal import output
from simian_army.terminal.fleets import FleetResult, for_all, for_each_fleet, is_several
from simian_army.terminal.options import DEFAULT_CONFIGS, AsJson, ConfigFiles, Reason, as_paths
from simian_army.terminal.personal import NoContext, expect_fleet
from simian_army.terminal.stops import halts_json

if TYPE_CHECKING:
    from simian_army.safety.halts.reader import SourceAnswer


def resume(
    *, config: ConfigFiles = DEFAULT_CONFIGS, reason: Reason = "", as_json: AsJson = False, _context: NoContext = None
) -> int:
    """Lift the halt, so that new faults can start. Requires --reason.

    If this command cannot lift a halt, it prints the command that can. Exit code 1 means that a fleet is still halted.
    """
    paths = as_paths(config)
    if not reason.strip():
        command = for_all("resume --reason TEXT", paths)
        raise UsageError(f"a reason is required; run `{command}`, replacing TEXT with your reason")
    resume_one = partial(_resume, reason=reason, as_json=as_json)
    if is_several(paths):
        return for_each_fleet(paths, resume_one, "not resumed", as_json=as_json)
    result = resume_one(paths[0])
    if not as_json:
        output.say(result.summary, "bold")
    return result.exit_code


def _resume(file: Path, reason: str, *, as_json: bool) -> FleetResult:
    loaded = read_config_for_reading(file)
    expect_fleet(loaded)
    with open_halts(loaded) as halts, output.working("reading the halts ..."):
        resumed = resume_fleet(halts, reason)
    lifted = resumed.lifted
    failed = resumed.failed
    left = resumed.left
    still = resumed.is_still_halted
    if as_json:
        loss = {"loss": resumed.loss} if resumed.loss else {}
        output.dump({"resumed": not still, "cleared": lifted, "failed": failed, "left": list(halts_json(left)), **loss})
    else:
        if resumed.loss:
            output.say(f"  recorded that {resumed.loss}")
        for line in (*(f"lifted in {where}" for where in lifted if len(lifted) > 1), *failed):
            output.say(f"  {line}")
        for answer in left:
            _print_left(answer)
    if still:
        is_known = any(not found.scope for answer in left for found in answer.halts)
        return FleetResult("still halted" if is_known else "possibly still halted", 1)
    return FleetResult(
        "the halt is lifted; fault injection can resume" if resumed.was_halted else "there was no halt to lift"
    )


def _print_left(answer: SourceAnswer) -> None:
    if answer.trouble:
        output.say(f"  cannot read {answer.source.where}: {answer.trouble}", "red")
    for found in answer.halts:
        output.say(f"  still halted {describe_halt(found)}; to lift the halt, run:", "red")
        output.command(answer.source.command(found.scope))
