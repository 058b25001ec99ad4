"""Publish and look up the configuration that the leader is using.

The leader's configuration may differ from the local file that a CLI command reads.
"""

import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta, tzinfo
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simian_army.agent.client import AgentClient
from simian_army.agent.compared_settings import ComparedSettings, other_settings
from simian_army.core.events.backends import Lease, Spool
from simian_army.core.events.event import EventFactory, Phase
from simian_army.core.events.payloads.fleet import ConfigData
from simian_army.core.model.protocol_version import COMMAND, PROTOCOL, describe_mismatch
from simian_army.core.util.clock import Clock, wait_until
from simian_army.core.util.errors import Refused, SimianError, UsageError
from simian_army.core.util.log import warn
from simian_army.core.util.text import join_first
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.engine.outbox import Outbox

if TYPE_CHECKING:
    from simian_army.ledger.ledger import SqlLedger

TAKEOVER = timedelta(seconds=10)
"""How long a CLI command waits for the agent to reload a configuration file that has just been edited."""


RECENT = timedelta(seconds=30)
"""An agent that renewed its lease within this time is assumed to be running. Used by ``other_configuration``."""


class FleetAccess(Value):
    """Dependencies for finding the fleet's leader and for recording this process's settings in the ledger.

    ``settings`` come from the process's own configuration. ``spool`` buffers events while the ledger is unreachable.
    """

    lease: Lease
    ledger: SqlLedger
    spool: Spool
    event_factory: EventFactory
    clock: Clock
    settings: ComparedSettings
    zone: tzinfo


def publish_config(fleet: FleetAccess, settings: ComparedSettings, *, by_command: bool = False) -> None:
    """Record this leader's settings in the ledger, so that CLI commands can compare them with their own.

    ``by_command`` is True if the leader is a command such as `simian once`, rather than an agent.
    """
    _publish(fleet, ConfigData(settings=settings.digests, by_command=by_command, protocol=PROTOCOL))


def republish_lost_config(fleet: FleetAccess, settings: ComparedSettings) -> None:
    """Publish this agent's settings again if the ledger has lost them. No command could request a run without them.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    published = config_in_force(fleet, {"actor": fleet.event_factory.actor, "pid": os.getpid()})
    if published is None or published.by_command:
        publish_config(fleet, settings)


def publish_refusal(fleet: FleetAccess, error: SimianError) -> None:
    """Log why a changed configuration file was rejected, and publish the reason for ``simian status``."""
    warn("rejected the new configuration; the previous configuration remains in effect", why=str(error))
    _publish(fleet, ConfigData(refused=str(error)))


def _publish(fleet: FleetAccess, data: ConfigData) -> None:
    """Record the settings in use as a CONFIGURED event. If the ledger is down, the event is queued for later.

    A CLI command cannot request a run until it has compared its own settings with those in this event.
    """
    file = fleet.settings.file
    event = fleet.event_factory.create(Phase.CONFIGURED, payload=ConfigData(file=file, pid=os.getpid()) | data)
    Outbox(fleet.ledger, fleet.spool).write(event)


class ConfigInForce(Value):
    """The configuration that the running agent uses, and how it compares with the one that this process loaded.

    - ``file``: the configuration's path on the agent's machine.
    - ``since``: when the agent loaded the configuration.
    - ``dry_run``: True if the agent is in dry-run mode.
    - ``by_command``: True if a command such as `simian once` is running in place of an agent.
    - ``is_this_file``: True if all values in the two configurations are the same.
    - ``different``: the keys whose values differ. Only keys that affect fault injection are compared.
    - ``refused``: why the agent rejected a newer version of its file; empty if it uses the latest version.
    - ``decided``: when the agent last loaded or rejected a version.
    - ``protocol``: the agent's protocol number (see ``core/model/protocol_version.py``).
    """

    file: str
    since: datetime
    dry_run: bool
    by_command: bool
    is_this_file: bool
    different: Sequence[str]
    decided: datetime
    protocol: int
    refused: str = ""

    def as_json(self) -> dict[str, Any]:
        """Return the fields as a dictionary for ``--json`` output."""
        return {key: getattr(self, key) for key in self.__struct_fields__}

    def text(self, zone: tzinfo) -> str:
        """Describe which configuration is active, and since when."""
        since = f"since {format_time(self.since, TimeForm.DATE_MINUTE, zone=zone)}"
        if self.refused:
            return (
                f"the agent rejected a change to {self.file} and is still using the previous version (active {since}). "
                f"The error was: {self.refused}"
            )
        if self.is_this_file:
            return f"the agent has been using this file {since}"
        if self.different:
            return (
                f"the agent has been using {self.file} {since}; "
                f"your file has different settings for {join_first(self.different, 4)}"
            )
        return f"the agent has been using {self.file} {since}; your file has equivalent settings"


class Leader(Value):
    """The process that holds the leader lease: an agent, or a command such as `simian once` if no agent is running.

    ``config`` is None if the leader has not recorded its configuration in the ledger, for example because it runs an
    older version of Simian Army.
    """

    holder: Mapping[str, Any]
    config: ConfigInForce | None

    @property
    def name(self) -> str:
        """The leader's display name, such as ``user@host (pid 123)``."""
        return f"{self.holder.get('actor') or 'another process'} (pid {self.holder.get('pid') or 'unknown'})"


def find_leader(fleet: FleetAccess) -> Leader | None:
    """Return the process that leads the fleet; None if there is none.

    Raises:
        SimianError: the lease or the ledger cannot be read.
    """
    if not fleet.lease.is_held():
        return None
    holder = fleet.lease.holder()
    return Leader(holder, config_in_force(fleet, holder))


def config_in_force(fleet: FleetAccess, holder: Mapping[str, Any]) -> ConfigInForce | None:
    """Return the configuration that the lease holder has published; None if it has not published one.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    refused = ""
    decided = None
    actor = str(holder.get("actor"))
    pid = str(holder.get("pid"))
    for event in fleet.ledger.read({"phase": Phase.CONFIGURED}, newest_first=True):
        data = ConfigData.of(event)
        # Skip other processes' events. Compare by prefix, because PostgreSQL truncates a long holder name.
        if not event.actor.startswith(actor) or str(data.pid) != pid:
            continue
        decided = decided or event.at
        if data.refused:
            refused = refused or data.refused
            continue
        digests = data.settings
        return ConfigInForce(
            file=data.file,
            since=event.at,
            dry_run=bool(digests["dry_run"]),
            by_command=data.by_command,
            is_this_file=event.config == fleet.event_factory.config,
            different=fleet.settings.different(digests),
            decided=decided,
            protocol=data.protocol,
            refused=refused,
        )
    return None


def other_configuration(fleet: FleetAccess) -> str:
    """Describe how the running agent's configuration differs from the one that this process loaded.

    Return an empty string if no difference is known. Unlike ``find_leader``, this function does not wait for a lease
    renewal to confirm that the agent is alive.
    """
    with suppress(SimianError, ValueError):
        holder = fleet.lease.holder()
        config = config_in_force(fleet, holder)
        renewed = datetime.fromisoformat(str(holder.get("beat")))
        if config and config.different and not config.by_command and fleet.clock.now() - renewed < RECENT:
            return config.text(fleet.zone)
    return ""


def agent_for_run(fleet: FleetAccess) -> AgentClient | None:
    """Return a client for asking the agent to start a run, or None if no agent is running.

    Raises:
        UsageError: the agent's settings or protocol differ from this process's, or the agent has not published them.
        Refused: another `simian` command, rather than an agent, holds the leader lease.
        SimianError: the check for a running agent failed.
    """
    agent = find_leader(fleet)
    if agent is None:
        return None
    settings = fleet.settings
    config = agent.config
    if config and config.different and config.file == settings.file and not config.by_command:
        config = _after_takeover(fleet, agent.holder)
    if config is None:
        raise UsageError(
            f"the leader {agent.name} does not report its configuration, probably because it runs an older version "
            "of simian. Upgrade the agent to this version, or add --dry-run"
        )
    if config.by_command:
        raise Refused(
            f"another simian command ({agent.name}) is injecting faults. "
            "Try again when it has finished, or add --dry-run"
        )
    if mismatch := describe_mismatch(COMMAND, agent_protocol=config.protocol):
        raise UsageError(mismatch)
    if config.different and config.refused and config.file == settings.file:
        refused = (
            f"the agent {agent.name} is still using the previous version of {config.file}, because it rejected the "
            f"new one: {config.refused}"
        )
        raise other_settings(refused, config.different, "fix the file")
    if config.different:
        raise other_settings(f"the agent {agent.name} is using {config.file}", config.different)
    return AgentClient(fleet.ledger, fleet.event_factory, fleet.clock, settings.digests)


def _after_takeover(fleet: FleetAccess, holder: Mapping[str, Any]) -> ConfigInForce | None:
    """Return the configuration that the agent is using.

    If the configuration file has just changed, first wait for the agent to load or reject it.
    """
    changed = datetime.fromtimestamp(Path(fleet.settings.file).stat().st_mtime, UTC)

    def is_settled() -> bool:
        config = config_in_force(fleet, holder)
        return config is None or not config.different or config.decided > changed

    wait_until(fleet.clock, is_settled, TAKEOVER.total_seconds())
    return config_in_force(fleet, holder)
