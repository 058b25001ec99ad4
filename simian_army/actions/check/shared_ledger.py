"""Find other fleets that use the same ledger as this one, and therefore share its halts, limits and active faults."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from datetime import timedelta

from simian_army.app.context import SQLITE, Context, local_ledger_path
from simian_army.config.load import LoadedConfig, load_for_revert
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.fault_events import fleet_of
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.model.entities import ASKED, Evidence
from simian_army.core.util.errors import ConfigError, LedgerError
from simian_army.core.util.times import TimeForm, format_time

LOOK_BACK = timedelta(days=7)

ADVICE = "give each fleet its own ledger, such as `ledger: sqlite:///NAME.db` or a separate PostgreSQL schema"


def check_shared_ledger(context: Context) -> Iterator[Evidence]:
    """Report other fleets or clusters that use this ledger.

    They are found by reading the other configuration files in the same directory and the ledger's recent events.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    loaded = context.loaded
    ledger = context.ledger
    since = context.clock.now() - LOOK_BACK
    settings = loaded.settings
    sharing = list(_configs_with_same_ledger(loaded))
    for other in sharing:
        yield _problem(loaded, f"{other.file.name} (fleet {other.settings.fleet}) uses the same ledger", ADVICE)
    if sharing:
        return
    runs = ledger.read({"phase": Phase.FIRED}, since=since)
    yield from _other_writers(loaded, "fleet", settings.fleet, runs, fleet_of)
    if cluster := settings.platforms.cluster_uid:
        intents = ledger.read({"phase": Phase.INTENDED}, since=since)
        yield from _other_writers(loaded, "cluster", cluster, intents, lambda intent: IntentData.of(intent).cluster)


def _configs_with_same_ledger(loaded: LoadedConfig) -> Iterator[LoadedConfig]:
    """Yield the configurations in the same folder that use this ledger with a different fleet name or cluster."""
    for path in sorted(loaded.file.absolute().parent.glob("*.y*ml")):
        with suppress(ConfigError, LedgerError):  # any other YAML file, or a broken configuration
            other, _ = load_for_revert(path)
            clusters = {each.settings.platforms.cluster_uid for each in (loaded, other)} - {""}
            is_other_fleet = other.settings.fleet != loaded.settings.fleet or len(clusters) > 1
            if is_other_fleet and _ledger_of(other) == _ledger_of(loaded):
                yield other


def _ledger_of(loaded: LoadedConfig) -> str:
    url = loaded.settings.ledger.get_secret_value()
    return str(local_ledger_path(loaded).resolve()) if url.startswith(SQLITE) else url


def _other_writers(
    loaded: LoadedConfig, noun: str, own: str, events: Iterable[AuditEvent], writer_of: Callable[[AuditEvent], str]
) -> Iterator[Evidence]:
    """Report any other fleet or cluster that wrote some of these ledger events.

    Sharing a ledger is normally an error. The error is downgraded to a warning if all of the other writer's events
    predate ours, because this fleet or cluster may be its replacement.
    """
    latest: dict[str, AuditEvent] = {}
    own_first = 0
    for event in events:
        writer = writer_of(event)
        if writer == own:
            own_first = own_first or event.seq
        elif writer:
            latest[writer] = event
    for writer, event in latest.items():
        found = f"{noun} {writer} also used this ledger, most recently at {format_time(event.at, TimeForm.DATE_MINUTE)}"
        if event.seq < own_first:
            detail = loaded.mistake("ledger", found, f"unless this {noun} replaced {writer}, {ADVICE}")
            yield Evidence(holds=True, detail=str(detail), facts={ASKED: True})
        else:
            yield _problem(
                loaded,
                found,
                f"{ADVICE}. If this {noun} has replaced {writer}, this error will clear after the next run",
            )


def _problem(loaded: LoadedConfig, problem: str, advice: str) -> Evidence:
    return Evidence(holds=False, detail=str(loaded.mistake("ledger", problem, advice)))
