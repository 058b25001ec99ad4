"""Every regular expression runs in linear time on any label, file or response."""

import re
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

import pytest

from simian_army.core.model import reasons
from simian_army.features.resilience.harness.databases import mysql
from simian_army.judge.metrics.exports import EXPORTS
from tests.capabilities import needs_cel
from tests.config.parsers.patterns import Use, find_uses, slow_texts

LENGTH = 20_000
CPU_SECONDS = 0.2
"""For one text. A linear pattern takes about a millisecond, a quadratic one over half a second."""
SHORT_LENGTH = 2_000
SHORT_CPU_SECONDS = 0.0005
"""A pattern that handles the short text this quickly would need only 0.05 s for the long one, even if quadratic."""

PUT_TOGETHER = {
    "simian_army.terminal.personal",  # the pattern of a field, which is found where it is declared
    "simian_army.config.reading",  # the patterns of fields, which are found where they are declared
    "simian_army.embedded.aws_additions.base",  # the paths in the models of botocore
    "simian_army.features.resilience.replicas.kubernetes.manifest",  # the escaped names of one dependency
    "simian_army.platforms.promql",  # no pattern, but an argument of that name
    "simian_army.scheduler.windows",  # a separator
    "simian_army.core.util.log",  # secrets of the configuration, as they are
    "simian_army.core.util.printed_commands",  # the escaped path of the configuration
    "simian_army.core.model.resilience.masking",  # the escaped values of a write
    "simian_army.cli.audit",  # the escaped name of a target
    "simian_army.counters.discovery",  # the presets' matchers, with the escaped names of a Service
    "simian_army.core.model.reasons",  # a table, see patterns_in_tables
    "simian_army.judge.metrics.exports",  # the same
    "simian_army.features.resilience.harness.databases.mysql",  # the same
}
"""The modules with patterns that are only known while the program runs."""


@contextmanager
def limited_cpu_time(seconds: float) -> Iterator[None]:
    """Raise a TimeoutError in the block once this process has worked for so long. Waiting for a busy machine is free."""

    def stop(_signal: int, _frame: FrameType | None) -> None:
        raise TimeoutError

    before = signal.signal(signal.SIGVTALRM, stop)
    signal.setitimer(signal.ITIMER_VIRTUAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, before)


def find_slow_text(use: Use) -> str | None:
    for short, long in zip(slow_texts(use.pattern, SHORT_LENGTH), slow_texts(use.pattern, LENGTH), strict=True):
        start = time.thread_time()
        is_harmless = is_done_in_time(use, short) and time.thread_time() - start < SHORT_CPU_SECONDS
        if not is_harmless and not is_fast(use, long):
            return long
    return None


def is_fast(use: Use, text: str) -> bool:
    """Whether one of three tries is: Python may collect garbage in the others."""
    return any(is_done_in_time(use, text) for _ in range(3))


def is_done_in_time(use: Use, text: str) -> bool:
    content = text if isinstance(use.pattern.pattern, str) else text.encode()
    replacement = (content[:0],) if use.function in ("sub", "subn") else ()
    try:
        with limited_cpu_time(CPU_SECONDS):
            found = getattr(use.pattern, use.function)(*replacement, content)
            if use.function == "finditer":
                list(found)
    except TimeoutError:
        return False
    return True


def patterns_in_tables() -> list[Use]:
    sentences = {pattern for rows in reasons._RELEASED_SENTENCES.values() for _, pattern in rows}
    patterns = sorted(sentences | {export.pattern for export in EXPORTS})
    compiled = [re.compile(pattern, re.DOTALL) for pattern in patterns]
    compiled += [re.compile(pattern, re.IGNORECASE) for pattern, _ in mysql._REWRITES]
    return [Use("a table", pattern, "match") for pattern in compiled]


@needs_cel  # it imports every module
@pytest.mark.slow
def test_no_pattern_of_the_source_takes_long_for_a_long_text() -> None:
    uses, put_together = find_uses()
    assert len(uses) > 100
    assert {place.partition(":")[0] for place in put_together} <= PUT_TOGETHER
    slow = [
        f"{use.place}: {use.function} of {use.pattern.pattern!r}, for instance with {text[:20]!r}..."
        for use in (*uses, *patterns_in_tables())
        if (text := find_slow_text(use))
    ]
    assert slow == []


@pytest.mark.slow
@pytest.mark.parametrize("pattern", [r"[\s,;:(]*\buntil", r"(a|a)*b", r"(\w+\s?)*$", r"\s+$"])
def test_a_slow_pattern_is_noticed(pattern: str) -> None:
    use = Use("", re.compile(pattern), "search")
    assert find_slow_text(use)
