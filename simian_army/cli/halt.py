"""``simian halt``: block new faults and revert the active ones."""

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from simian_army.actions.cluster_agent import ClusterHalt, halt_cluster_agent
from simian_army.actions.halt import Halted, halt_fleet
from simian_army.actions.wrong_place import held_elsewhere
from simian_army.app.context import read_config_for_revert
from simian_army.app.halt_sources import halt_file
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.remote_user import HALT_NOT_STORED, remote_user
from simian_army.core.util.threads import in_background
from simian_army.safety.halts.sources import NO_REASON
from simian_army.terminal import output
from simian_army.terminal.fleets import FleetResult, for_all, for_each_fleet, is_several
from simian_army.terminal.options import DEFAULT_CONFIGS, AsJson, ConfigFiles, Reason, as_paths, note_mistakes
from simian_army.terminal.personal import NoContext, expect_config_for_halt, expect_fleet

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig

HALTED = "halted: no new faults will start, and active faults are being reverted"


def halt(
    *, config: ConfigFiles = DEFAULT_CONFIGS, reason: Reason = "", as_json: AsJson = False, _context: NoContext = None
) -> int:
    """Block new faults and revert the active ones. `simian resume` lifts the halt.

    The halt is recorded in the ledger or, if that is unavailable, in a file or ConfigMap that the agents watch. If
    `halt.namespace` is set, it is always written to that ConfigMap, so that it reaches an agent with its own ledger.
    Exit code 1 means that a fleet could not be halted, or that a fault cannot be reverted because it is in a cluster,
    account or server that this configuration does not connect to.
    """
    paths = as_paths(config)
    expect_config_for_halt(paths)
    if is_several(paths):
        code = for_each_fleet(paths, partial(_halt, reason=reason, as_json=as_json), "not halted", as_json=as_json)
        revert = for_all("revert --all", paths)
        resume = for_all("resume --reason TEXT", paths)
    else:
        try:
            result = _halt(paths[0], reason, as_json=as_json)
        except LedgerError as error:
            if not remote_user():
                raise
            output.print_error(error)
            return HALT_NOT_STORED
        code = result.exit_code
        revert = simian("revert --all")
        resume = simian("resume --reason TEXT")
        if not as_json:
            output.say(result.summary, "bold" if result.summary == HALTED else "red")
        elif code:
            output.note(result.summary)
    if not as_json:
        output.say(f"To wait for all faults to be reverted and see whether any reverts failed, run `{revert}`.")
        output.say(f"`{resume}` lifts the halt.")
        if not reason.strip():
            output.say("To record the reason, run this command again with --reason TEXT.")
    return code


def _halt(file: Path, reason: str, *, as_json: bool) -> FleetResult:
    loaded, mistakes = read_config_for_revert(file)
    expect_fleet(loaded)
    halted, cluster = _set_halts(loaded, reason.strip() or NO_REASON, look_for_agent=not as_json)
    if as_json:
        _dump(loaded, halted, cluster)
    elif halted.ledger_error:
        place = f"ConfigMap {halted.configmap}" if halted.configmap else halt_file(loaded).where
        output.note(f"the ledger is unavailable ({halted.ledger_error}), so the halt is stored in {place}")
    note_mistakes(mistakes)
    result = _result(loaded, halted, cluster)
    out_of_reach = held_elsewhere(loaded) if halted.event and not result.exit_code else []
    for message in (*halted.pending, *out_of_reach):
        output.note(message)
    if out_of_reach:
        return FleetResult(
            f"halted, but {output.count(len(out_of_reach), 'fault')} in another cluster, account or server cannot be "
            "reverted with this configuration",
            1,
        )
    return result


def _set_halts(loaded: LoadedConfig, reason: str, *, look_for_agent: bool) -> tuple[Halted, ClusterHalt | None]:
    """Record the halt in both the ledger and the cluster.

    The writes run in parallel, so neither delays the other. The Kubernetes client is imported in the cluster's thread.
    """
    if not loaded.settings.halt.namespace:
        return halt_fleet(loaded, reason, look_for_agent=look_for_agent), None
    cluster = in_background(partial(halt_cluster_agent, loaded, reason))
    try:
        return halt_fleet(loaded, reason), cluster.result()
    except LedgerError as error:
        if cluster.result().error:
            raise
        return Halted(reason, ledger_error=str(error), configmap=cluster.result().configmap), cluster.result()


def _result(loaded: LoadedConfig, halted: Halted, cluster: ClusterHalt | None) -> FleetResult:
    is_shared = bool(halted.configmap) and loaded.settings.halt.is_shared
    if (halted.event and not halted.doubt) or is_shared or (cluster and cluster.has_agent):
        return FleetResult(HALTED)
    if cluster and cluster.error:
        problem = f"cannot annotate ConfigMap {cluster.configmap}: {cluster.error}"
        return FleetResult(f"if an agent is running in the cluster, it is NOT HALTED: {problem}", 1)
    if halted.event:
        return FleetResult(f"halted, but {halted.doubt}")
    return FleetResult(
        f"{HALTED}. However, the halt takes effect only if your agent runs on this machine and uses "
        f"{loaded.file.absolute()}. Otherwise, run this command on the agent's machine, and pass the agent's "
        "configuration file with -c."
    )


def _dump(loaded: LoadedConfig, halted: Halted, cluster: ClusterHalt | None) -> None:
    if halted.event:
        document = output.event_json(halted.event)
    else:
        place = {"source": "file", "path": str(halt_file(loaded).path)}
        place = {"source": "configmap"} if halted.configmap else place
        document = {"halted": True, **place, "reason": halted.reason, "ledger": halted.ledger_error}
    if cluster:
        document["configmap"] = {"name": cluster.configmap, "halted": not cluster.error, "error": cluster.error}
    output.dump(document)
