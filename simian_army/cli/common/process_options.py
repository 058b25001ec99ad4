"""Read the options of ``simian test -- COMMAND``."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from pathlib import Path
from shutil import which
from typing import Annotated, Any

import typer

from simian_army.cli.common.options import DEFAULT_CONFIG
from simian_army.config.mistakes import locate
from simian_army.config.model import LocatedError
from simian_army.config.reading import read_section
from simian_army.config.resilience import ResilienceSection
from simian_army.config.yaml_text import read_keys
from simian_army.core.errors import ConfigError, UsageError
from simian_army.core.model import Target
from simian_army.core.plugins import pick
from simian_army.core.resilience import DEPENDENCY, SHUTDOWN, STARTUP, TEST_POD, ResilienceSettings
from simian_army.core.text import quoted, whole_number
from simian_army.core.values import Value, replace
from simian_army.monkeys.conformity.exemptions import ANNOTATIONS, PREFIX, exemptions_on
from simian_army.monkeys.conformity.weaknesses import exempt_weaknesses
from simian_army.resilience.local.addresses import LOOPBACK, Address, Command
from simian_army.resilience.local.planning import Choices
from simian_army.resilience.local.probes import Probe
from simian_army.resilience.local.service import KIND, SCOPE, Service
from simian_army.resilience.plan import Need
from simian_army.resilience.registry import all_checks
from simian_army.scheduler.windows import parse_duration

Arguments = Annotated[list[str] | None, typer.Argument(metavar="[ARGS]...", help="The arguments of COMMAND.")]
Liveness = Annotated[
    str, typer.Option("--liveness", metavar="PATH", help="For a command: the URL path of its liveness probe.")
]
Readiness = Annotated[
    str, typer.Option("--readiness", metavar="PATH", help="For a command: the URL path of its readiness probe.")
]
StopSignal = Annotated[
    str, typer.Option("--stop-signal", metavar="NAME", help="For a command: the signal that tells it to shut down.")
]
Exempt = Annotated[
    list[str] | None,
    typer.Option("--exempt", metavar="'ID=REASON, until DATE'", help="For a command: accept this weakness."),
]

_ONLY_FOR_COMMANDS = frozenset({"liveness", "readiness", "stop_signal", "exempt"})
_FOR_BOTH = frozenset(
    {
        "request",
        "port",
        "header",
        "dependency",
        "optional",
        "required",
        "only",
        "outage",
        "config",
        "dry_run",
        "report",
        "as_json",
        "fail_on",
    }
)


class ProcessOptions(Value):
    """The command to test, and the options as they were typed."""

    words: Sequence[str]
    port: str
    paths: Sequence[str]
    headers: Mapping[str, str]
    dependencies: Mapping[Need, Sequence[str] | None]
    only: Sequence[str]
    liveness: str
    readiness: str
    stop_signal: str
    exempt: Sequence[str]
    outage: float | None = None

    def service(self) -> Service:
        """Return the service to test.

        Raises:
            UsageError: an option is invalid, or the program does not exist.
        """
        if not 0 < (port := whole_number(self.port) or 0) < 65536:
            given = f"--port {quoted(self.port)} is not a number from 1 to 65535" if self.port else "--port is missing"
            raise UsageError(f"{given}; specify the port on which the command listens, such as --port 8000")
        paths, probes = tuple(dict.fromkeys(self.paths)), (self.liveness, self.readiness)
        _check_params(requests=list(paths), headers=dict(self.headers))
        _check_params(requests=list(filter(None, probes)))
        if not which(self.words[0]):
            raise UsageError(f"the command {quoted(self.words[0])} was not found, or is not executable")
        liveness, readiness = (Probe(path) if path else None for path in probes)
        command = Command(self.words, dict(os.environ))
        return Service(command, port, paths, self.headers, liveness, readiness, _signal(self.stop_signal))

    def choices(self, service: Service, config: Path, today: date) -> Choices:
        """Return what to test, with the limits and exemptions of the configuration if there is one.

        Raises:
            UsageError: a dependency or an exemption is invalid.
            ConfigError: the configuration's ``resilience`` section is invalid.
        """
        settings = _read_settings(config) if config != DEFAULT_CONFIG or config.exists() else ResilienceSettings()
        if self.outage is not None:
            settings = replace(settings, outage=timedelta(seconds=self.outage))
        target = Target(SCOPE, KIND.lower(), service.name, service.name, SCOPE, "", None, {})
        annotations = {f"{PREFIX}{name}": text for name, _, text in (each.partition("=") for each in self.exempt)}
        for problem in exemptions_on(replace(target, facts={ANNOTATIONS: annotations}), all_checks())[1]:
            raise UsageError(f"--exempt {problem.detail.replace(PREFIX, '')}")
        exempt = exempt_weaknesses(target, annotations, settings.exemptions, today)
        return Choices(self.only or (STARTUP, SHUTDOWN, DEPENDENCY), self._needs(service), settings, exempt)

    def _needs(self, service: Service) -> Mapping[Address, Need]:
        """Return each dependency with what the user has declared. A host alone refers to an earlier dependency."""
        needs: dict[Address, Need] = {}
        for need, text in ((need, text) for need, texts in self.dependencies.items() for text in texts or ()):
            _check_params(dependencies=[text])
            host, _, port = text.partition(":")
            addresses = [Address(host, int(port))] if port else [each for each in needs if need and each.host == host]
            if not addresses:
                raise UsageError(f"the dependency {quoted(text)} needs a port, as in localhost:6379")
            for address in addresses:
                if address.canonical == (LOOPBACK, service.port):
                    raise UsageError(f"the dependency {address} is the command's own port; check --port")
                known = next((each for each in needs if each.canonical == address.canonical), address)
                if needs.get(known, "") not in ("", need):
                    raise UsageError(f"the dependency {known} cannot be both optional and required; choose one")
                needs[known] = need
        return needs


def is_command(context: typer.Context, words: Sequence[str]) -> bool:
    """Return whether the positional arguments are a command to run, as opposed to the name of a workload.

    Raises:
        UsageError: they are neither, or an option does not apply to them.
    """
    # The parser drops the "--". It may also precede a workload's name, as it may precede any argument.
    follows_dashes = sys.argv[-len(words) - 1 :] == ["--", *words]
    is_workload = words[0].count("/") == 1 and words[0][0].isalnum() if not context.params["namespace"] else True
    found = follows_dashes and (len(words) > 1 or not is_workload or Path(words[0]).is_file())
    if not found and len(words) > 1:
        raise UsageError("expected one workload, or a command after `--`, as in `simian test --port 8000 -- COMMAND`")
    for option in context.command.params:
        source = context.get_parameter_source(option.name or "")
        if option.param_type_name != "option" or not source or source.name != "COMMANDLINE":
            continue
        if option.name not in _FOR_BOTH and (option.name in _ONLY_FOR_COMMANDS) != found:
            subject = "a workload, not to a command" if found else "a command after `--`, not to a workload"
            raise UsageError(f"{max(option.opts, key=len)} applies to {subject}")
    return found


def parse_outage(text: str | None) -> float | None:
    """Return the value of ``--outage`` in seconds, or None if the option was not given.

    Raises:
        UsageError: the value is neither a number nor a duration, or is out of range.
    """
    if text is None:
        return None
    try:
        seconds = float(text) if text[-1:].isdigit() else parse_duration(text).total_seconds()
    except ValueError as error:
        raise UsageError(
            f"--outage {quoted(text)} is not valid; use seconds or a duration, such as 180 or 3m"
        ) from error
    _check_params(outage=seconds)
    return seconds


def _check_params(**params: Any) -> None:
    for problem in pick("fault", TEST_POD).options.find_param_problems(TEST_POD, params):
        raise UsageError(problem.text)


def _signal(name: str) -> signal.Signals:
    found = signal.Signals.__members__.get(f"SIG{name.upper().removeprefix('SIG')}")
    if found is None or found in (signal.SIGKILL, signal.SIGSTOP):
        raise UsageError(f"--stop-signal {quoted(name)} is not a signal that a process can handle, such as SIGQUIT")
    return found


def _read_settings(config: Path) -> ResilienceSettings:
    """Read only the ``resilience`` section. The rest may refer to secrets that a pull request's job does not have."""
    values, lines, _ = read_keys(config)
    try:
        return read_section(ResilienceSection, values.get("resilience") or {}).as_settings()
    except LocatedError as error:
        found = [(f"resilience.{key}".rstrip("."), message, hint) for key, message, hint in error.found]
        raise ConfigError(list(locate(LocatedError(found), config, lines))) from error
