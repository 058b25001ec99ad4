"""Options that several commands share, each with its help text, and functions that read their values."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from pathlib import Path
from typing import TYPE_CHECKING, Annotated
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import typer

from simian_army.core.model.namespaced_names import confine
from simian_army.core.util import printed_commands
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import ConfigError, Mistake, UsageError
from simian_army.core.util.printed_commands import CONFIG_VARIABLE
from simian_army.core.util.remote_user import remote_user
from simian_army.core.util.text import quoted
from simian_army.core.util.times import fleet_zone, format_time
from simian_army.terminal import output

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig
    from simian_army.core.util.clock import Clock


DEFAULT_CONFIG = printed_commands.DEFAULT_CONFIG
DEFAULT_CONFIGS = [DEFAULT_CONFIG]

ConfigFile = Annotated[
    Path, typer.Option("-c", "--config", metavar="FILE", envvar=CONFIG_VARIABLE, help="The configuration file.")
]
ConfigFiles = Annotated[
    list[Path],
    typer.Option(
        "-c",
        "--config",
        metavar="PATH",
        envvar=CONFIG_VARIABLE,
        help="The configuration file. To manage several fleets (installations), specify several files, such as "
        "fleets/*.yaml, or a directory.",
    ),
]
Verbose = Annotated[bool, typer.Option("--verbose", help="Print every detail, and list what is otherwise counted.")]
AsJson = Annotated[bool, typer.Option("--json", help="Print JSON.")]
DryRun = Annotated[
    bool, typer.Option("--dry-run", help="Do not make any changes, even if the configuration sets `dry_run: false`.")
]
PLACEHOLDER = "TEXT"
"""The placeholder for the value of ``--reason`` in suggested commands."""


def _without_placeholder(option: typer.CallbackParam, reason: str) -> str:
    """Return the value of ``--reason``, or the option's default if the value is the placeholder ``TEXT``.

    Suggested commands contain ``--reason TEXT``. If a user pastes one unchanged, the placeholder should not be recorded
    permanently in the ledger.
    """
    return str(option.default) if reason.strip() == PLACEHOLDER else reason


Reason = Annotated[
    str,
    typer.Option(
        "--reason", metavar=PLACEHOLDER, callback=_without_placeholder, help="The reason to record in the ledger."
    ),
]

Waive = Annotated[
    list[str] | None,
    typer.Option(
        "--waive",
        metavar="LIMIT",
        help="Waive `cooldown` or `hours` for this command, if `safety.waivable` allows it. Requires --reason. "
        "Repeatable.",
    ),
]
"""Pass the value to ``Context.waiver``, which validates it."""


def _expect_name(namespace: str | None) -> str | None:
    """Reject an empty namespace, so that an unset shell variable is not taken to mean all namespaces."""
    if namespace is not None and not namespace.strip():
        raise UsageError("--namespace is empty: specify a namespace, or omit the option")
    return namespace and namespace.removeprefix("=")  # kubectl accepts -n=shop, but our parser keeps the =


Owner = Annotated[
    str | None,
    typer.Option("--owner", metavar="NAME", help="Show only the workloads whose owner label has this value."),
]
Namespace = Annotated[
    str | None,
    typer.Option(
        "-n", "--namespace", metavar="NAME", callback=_expect_name, help="The namespace of the target, as with kubectl."
    ),
]
ReportFiles = Annotated[
    list[Path] | None,
    typer.Option(
        "--report",
        metavar="FILE",
        help="Also write a report. The file extension sets the format: .md, .json, .xml (JUnit) or .html. Repeatable.",
    ),
]


def as_paths(value: Path | Sequence[Path] | None) -> Sequence[Path]:
    """Return the files given to a repeatable option. Callers in Python may pass a single path."""
    return [value] if isinstance(value, Path) else value or ()


def parse_option[Raw, Parsed](option: str, value: Raw, parse: Callable[[Raw], Parsed]) -> Parsed:
    """Return ``parse(value)``. If that raises ``ValueError``, raise a ``UsageError`` that names the option."""
    try:
        return parse(value)
    except ValueError as error:
        raise UsageError(f"{option}: {error}") from error


def check_writable(file: Path) -> None:
    """Raise ``UsageError`` if the report file is not writable.

    This check makes the command fail before it injects any faults.
    """
    if remote_user():  # the plug-in has checked the file on the user's machine
        return
    is_new = not file.exists()
    try:
        file.open("a").close()
    except OSError as error:
        raise UsageError(f"cannot write the report to {file}: {error.strerror}; nothing was started") from error
    if is_new:
        file.unlink()  # a command that fails leaves no empty report


def in_namespace(target: str, namespace: str | None) -> str:
    """Confine a target's name to a namespace. ``deployment/web`` in ``shop`` is shown as ``deployment shop/web``.

    Raises:
        UsageError: the target is a node.
    """
    if not namespace or not target:
        return confine(target or namespace or "", namespace or "")
    if target.rpartition(" ")[2].startswith(f"{namespace}/"):
        return confine(target, namespace)
    kind, separator, name = target.replace("/", " ", 1).rpartition(" ")
    if kind.lower() in ("node", "nodes", "no"):
        raise UsageError(f"{quoted(target)} is a node, and nodes have no namespace; omit --namespace")
    return confine(f"{kind}{separator}{namespace}/{name}", namespace)


def moment_of(text: str, clock: Clock) -> datetime:
    """Parse the value of ``--since``: a duration before now, such as ``2h``, or an ISO 8601 time.

    A time zone may follow the time, as in ``2027-03-01 14:00 CET``. The default is UTC, which is pointed out on stderr
    if the fleet's outputs show another time.

    Raises:
        UsageError: the text is in neither format.
    """
    with suppress(ValueError, OverflowError):
        return clock.now() - parse_duration(text)
    try:
        moment = _parse_time(text)
        utc = moment.replace(tzinfo=moment.tzinfo or UTC).astimezone(UTC)
        has_offset = utc.astimezone(fleet_zone()).utcoffset()
    except (ValueError, OverflowError, OSError, ZoneInfoNotFoundError) as error:
        raise UsageError(
            f"--since {text}: expected a duration such as 2h or 1d, or a timestamp such as 2026-11-23T10:00:00Z or "
            "'2026-11-23 10:00 Europe/Berlin'"
        ) from error
    if has_offset and not moment.tzinfo:
        local = f"{text} {moment.replace(tzinfo=fleet_zone()).tzname()}"
        output.note(f"--since was read as UTC ({format_time(utc)}). For the fleet's zone, use `--since '{local}'`.")
    return utc


def _parse_time(text: str) -> datetime:
    """Parse an ISO 8601 time, which an IANA name or one of the fleet's zone abbreviations may follow."""
    with suppress(ValueError):
        return datetime.fromisoformat(text)
    time, _, name = text.strip().rpartition(" ")
    moment = datetime.fromisoformat(time)
    if moment.tzinfo:
        raise ValueError("the time has two zones")
    return moment.replace(tzinfo=_find_zone(name, moment))


def _find_zone(name: str, moment: datetime) -> tzinfo:
    # An abbreviation comes first and means one offset all year, although CET is also the IANA name of a whole zone.
    for days in range(0, 365, 30):
        season = (moment + timedelta(days=days)).replace(tzinfo=fleet_zone())
        if season.tzname() == name.upper():
            return timezone(season.utcoffset() or timedelta(0))
    return ZoneInfo(name)


def read_config_leniently(config: Path) -> LoadedConfig:
    """Read the configuration for a command that stops or reverts faults, tolerating errors where possible.

    Errors in parts that such a command does not need, such as the monkeys, are printed and then ignored.

    Raises:
        ConfigError: a section that a revert needs is invalid, or a key has been renamed.
    """
    from simian_army.app.context import read_config_for_revert
    from simian_army.config.model import renamed_keys

    loaded, mistakes = read_config_for_revert(config)
    if renamed := renamed_keys(mistakes):
        raise ConfigError(renamed)
    note_mistakes(mistakes)
    return loaded


def note_mistakes(mistakes: Iterable[Mistake]) -> None:
    """Print the configuration errors that do not affect this command."""
    for mistake in mistakes:
        output.note(f"ignoring a configuration error: {mistake}")
