"""Untrusted text cannot start a new log line, or inject a command into a CI runner."""

import json
from io import StringIO

import pytest
import structlog

from simian_army.core.util import log
from simian_army.core.util.log_lines import safe_line
from simian_army.monitoring.log import configure
from simian_army.terminal import output

HOSTILE = (
    "x\nFORGED\r\n  ::error::a\rFORGED\u2028FORGED\x85FORGED \x1b[2K"
    f"{'y' * 90} ::add-mask::b ##[group]c ##vso[task.complete]d ##teamcity[e]"
)
PRINTERS = {
    "say": output.say,
    "note": output.note,
    "error": output.print_error,
    "unwrapped": output.say_unwrapped,
    "section": lambda text: output.section("title", [text]),
    "table": lambda text: output.table(["A", "B"], [["a", text]]),
    "table cells": lambda text: output.table(["A", "B"], [["::error::", text]]),
    "json": lambda text: output.dump({"text": text}),
}


def assert_inert(printed: str) -> None:
    assert "FORGED" in printed
    assert not [line for line in printed.splitlines() if line.lstrip().startswith(("FORGED", "::"))]
    assert not [each for each in ("##[", "##vso[", "##teamcity[", "\x1b[2K") if each in printed]


@pytest.mark.parametrize("printer", PRINTERS)
def test_terminal_output(printer: str, capsys: pytest.CaptureFixture[str]) -> None:
    PRINTERS[printer](HOSTILE)
    assert_inert("".join(capsys.readouterr()))


@pytest.mark.parametrize("as_json", [True, False])
def test_log(as_json: bool) -> None:
    stream = StringIO()
    before = structlog.get_config()
    try:
        configure(stream, as_json=as_json)
        log.warn(HOSTILE, reason=HOSTILE)
    finally:
        structlog.configure(**before)
    assert_inert(stream.getvalue())


def test_json_keeps_its_value(capsys: pytest.CaptureFixture[str]) -> None:
    value = {"text": f"{HOSTILE} \\##[ ###["}
    output.dump(value)
    assert json.loads(capsys.readouterr().out) == value


@pytest.mark.parametrize("text", ["::1 is the loopback address", "## Results", "std::io::Error", "a\tb"])
def test_ordinary_text_is_unchanged(text: str) -> None:
    assert safe_line(text) == text
