"""The options of ``simian test``, and the command line that repeats them."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from msgspec import structs

from simian_army.core.errors import UsageError
from simian_army.core.experiments import START, STOP, STOP_BUSY
from simian_army.core.plugins import pick
from simian_army.core.resilience import DEPENDENCY, SHUTDOWN, STARTUP, TEST_POD
from simian_army.core.routes import mask_request
from simian_army.core.selected_tests import tests_with
from simian_army.core.text import quoted
from simian_army.core.values import Value, replace
from simian_army.resilience.plan import Need
from simian_army.scheduler.windows import parse_duration

_NOT_OPTIONS = frozenset({"workload", "command", "schemes"})
_EVENT_ALIASES = {STARTUP: START, SHUTDOWN: STOP}
_WORKER_EVENT_ALIASES = {SHUTDOWN: STOP_BUSY, STOP: STOP_BUSY}
_OPTION_NAMES = {"kube_context": "--context", "as_json": "--json"}

_SECRET_NAME = r"(?:password|passwd|pwd|secret|token|api[_-]?key|secret[_-]?key)"  # noqa: S105 - names, not values
_SECRET_OPTION = re.compile(rf"--?[\w.-]{{0,100}}{_SECRET_NAME}", re.IGNORECASE)
_SECRET_VALUE = re.compile(rf"({_SECRET_NAME}=)(?!\*\*\*(?:[\s&]|$))[^\s&;]+", re.IGNORECASE)
"""A write's masked query value is left alone: `--request` refuses that placeholder, but would send any other."""

_URL_PASSWORD = re.compile(r"(://[^\s:/@]*:|^\w+:(?!//))\S+(?=@)")


class TestOptions(Value, kw_only=True):
    """Everything that the user typed. Each field is named after its option, which `simian test --help` explains."""

    __test__ = False  # despite its name, pytest must not collect it

    workload: str = ""
    command: Sequence[str] = ()
    compose: str = ""
    job: str = ""
    job_timeout: str | None = None

    request: Sequence[str] = ()
    max_writes: int | None = None
    port: str = ""
    header: Sequence[str] = ()
    dependency: Sequence[str] = ()
    optional: Sequence[str] = ()
    required: Sequence[str] = ()
    schemes: Mapping[str, str] = {}
    """The scheme of each dependency that was given as a URL, by its address."""
    only: Sequence[str] = ()
    experiment: Sequence[str] = ()
    outage: str | None = None

    env_file: Sequence[Path] = ()
    liveness: str = ""
    readiness: str = ""
    stop_signal: str = "SIGTERM"
    exempt: Sequence[str] = ()
    parallel: int = 1

    build: bool = False
    remote_engine: str = ""

    image: str = ""
    successor: Sequence[str] = ()
    secret_header: Sequence[str] = ()
    drain: float | None = None
    external_host: Sequence[str] = ()
    allow_env: Sequence[str] = ()
    halt_namespace: str = ""
    no_publish: bool = False
    namespace: str | None = None
    kube_context: str | None = None

    config: Path | None = None
    dry_run: bool = False
    fail_on: str | None = None
    report: Sequence[Path] = ()
    as_json: bool = False

    @property
    def tests(self) -> list[str]:
        """The names of the selected tests; empty for all."""
        named = [DEPENDENCY if each == "dependencies" else str(each) for each in self.only]
        return list(dict.fromkeys((*named, *tests_with(self.events))))

    @property
    def events(self) -> list[str]:
        """The events of the selected experiments, spelled as reports store them."""
        aliases = _WORKER_EVENT_ALIASES if self.job else _EVENT_ALIASES
        return [aliases.get(each, each.replace("-", "_")) for each in self.experiment]

    @property
    def dependencies(self) -> Mapping[Need, Sequence[str]]:
        """The named dependencies, by how they were declared."""
        return {"": self.dependency, "optional": self.optional, "required": self.required}

    def parse_headers(self) -> dict[str, str]:
        """Return the value of each header, or raise ``UsageError``."""
        if not all(":" in line for line in self.header):  # not quoted, since it may contain a credential
            raise UsageError("a --header has no colon; expected 'Name: value'")
        return {name.strip(): value.strip() for name, _, value in (line.partition(":") for line in self.header)}

    def command_line(self, *, with_outputs: bool = False) -> str:
        """Return the command that runs these tests, with placeholders for headers, bodies and recognisable passwords.

        The arguments of the user's command may contain other credentials, so show it only to the user who typed it.
        ``with_outputs`` also repeats ``--dry-run`` and the options for reports and exit codes.
        """
        shown = replace(self, header=tuple(f"{line.partition(':')[0]}: VALUE" for line in self.header))
        if not with_outputs:
            shown = replace(shown, report=(), as_json=False, dry_run=False, fail_on=None)
        shown = replace(shown, request=tuple(map(mask_request, self.request)))
        with suppress(ValueError):  # an unclosed quote is reported later
            shown = replace(shown, job=shlex.join(without_passwords(shlex.split(self.job))))
        words = ["simian", "test", *filter(None, [self.workload]), *_option_words(shown)]
        if self.command:
            words += ["--", *self.command]
        return shlex.join(without_passwords(words))


def parse_outage(text: str | None) -> float | None:
    """Return the value of ``--outage`` in seconds, or None if the option was not given.

    Raises:
        UsageError: the value is neither a number nor a duration, or is out of range.
    """
    if text is None:
        return None
    seconds = parse_seconds("--outage", text)
    check_params(outage=seconds)
    return seconds


def parse_seconds(option: str, text: str) -> float:
    """Return an option's value, a number or a duration, in seconds, or raise ``UsageError``."""
    try:
        return float(text) if text[-1:].isdigit() else parse_duration(text).total_seconds()
    except ValueError as error:
        raise UsageError(
            f"{option} {quoted(text)} is not valid; use seconds or a duration, such as 180 or 3m"
        ) from error


def check_params(**params: Any) -> None:
    """Raise ``UsageError`` if a value is not valid for the ``test-pod`` parameter of the same name."""
    for problem in pick("fault", TEST_POD).options.find_param_problems(TEST_POD, params):
        raise UsageError(problem.text)


def without_passwords(words: Sequence[str]) -> Iterator[str]:
    """Yield a command's words, with a placeholder for each recognisable password."""
    for previous, word in zip(("", *words), words, strict=False):
        if _SECRET_OPTION.fullmatch(previous) and not word.startswith("-"):
            yield "PASSWORD"
        else:
            yield _SECRET_VALUE.sub(r"\1PASSWORD", _URL_PASSWORD.sub(r"\1PASSWORD", word))


def _option_words(options: TestOptions) -> Iterator[str]:
    defaults = structs.asdict(TestOptions())
    for name, value in structs.asdict(options).items():
        if name in _NOT_OPTIONS or value == defaults[name]:
            continue
        option = _OPTION_NAMES.get(name, f"--{name.replace('_', '-')}")
        for each in value if isinstance(value, list | tuple) else [value]:
            yield from [option] if each is True else [option, str(each)]
