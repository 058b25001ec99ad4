"""Parse and validate the values of the options of ``simian test``."""

from collections.abc import Sequence

from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.plugins.discovery import pick
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted
from simian_army.features.resilience.planning.options import Routes, TestOptions
from simian_army.features.resilience.planning.parameters import encode_options


def parse_headers(lines: Sequence[str]) -> dict[str, str]:
    """Return the value of each ``--header``, or raise ``UsageError``."""
    headers = {}
    for line in lines:
        name, colon, value = line.partition(":")
        if not colon:  # the line is not quoted, since it may contain a credential
            raise UsageError("a --header has no colon; expected 'Name: value'")
        headers[name.strip()] = value.strip()
    return headers


def parse_outage(text: str | None) -> float | None:
    """Return the value of ``--outage`` in seconds, or None if the option was not given.

    Raises:
        UsageError: the value is neither a number nor a duration, or is out of range.
    """
    if text is None:
        return None
    seconds = parse_seconds("--outage", text)
    check_options(TestOptions(outage=seconds))
    return seconds


def parse_seconds(option: str, text: str) -> float:
    """Return an option's value, a number or a duration, in seconds, or raise ``UsageError``."""
    try:
        return float(text) if text[-1:].isdigit() else parse_duration(text).total_seconds()
    except ValueError as error:
        raise UsageError(
            f"{option} {quoted(text)} is not valid; use seconds or a duration, such as 180 or 3m"
        ) from error


def check_options(options: TestOptions) -> None:
    """Raise ``UsageError`` if a test pod would not accept a value. The other replicas follow the same rules."""
    for problem in pick("fault", TEST_POD).options.find_param_problems(TEST_POD, encode_options(options)):
        raise UsageError(problem.text)


def check_probes(options: TestOptions) -> None:
    """Raise ``UsageError`` if ``--liveness`` or ``--readiness`` is not a URL path."""
    check_options(TestOptions(routes=Routes([options.liveness, options.readiness])))
