"""The log shows why a run affected no target, and who set a halt."""

import json
import logging
import subprocess
import sys
from datetime import UTC, datetime
from io import StringIO
from typing import Any

import pytest

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest
from simian_army.monitoring.log import _JsonHandler, configure, denials_text, log_event

PDB = "PDB shop/till: 0 disruptions allowed"
SPARED = [{"guard": "opt-in", "reason": f"no label {n}", "count": 9 - n} for n in range(4)]


def event(phase: Phase = Phase.DENIED, **data: Any) -> AuditEvent:
    counts = {"candidates": 9, "eligible": 2, "taken": 0, "want": 1, "spared": [], "drawn": [], **data}
    return AuditEvent(datetime(2026, 3, 4, tzinfo=UTC), "r", phase, "ann", "pods", dry_run=False, data=counts)


def selected(name: str, **denials: str) -> dict[str, Any]:
    verdicts = [{"guard": guard, "allowed": not why, "reason": why} for guard, why in denials.items()]
    return {"name": name, "verdicts": verdicts}


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (
            {"drawn": [selected("pod a", quorum=PDB, halt=""), selected("pod b", quorum="another")]},
            f"2 denied by quorum, for example pod a: {PDB}",
        ),
        (
            {"spared": SPARED},
            f"{'; '.join(f'{9 - n} not eligible by opt-in: no label {n}' for n in range(3))}; 6 more not eligible",
        ),
        (
            {"taken": 1, "drawn": [selected("pod a", halt="no")]},
            "1 of 1 injected; 1 denied by halt, for example pod a: no",
        ),
        ({"candidates": 0}, "no candidates found"),
        ({}, "the monkey selected no targets"),
    ],
)
def test_the_reasons_have_their_counts(data: dict[str, Any], expected: str) -> None:
    assert denials_text(event(**data)) == expected


def test_reasons_and_names_are_in_the_log() -> None:
    out = StringIO()
    configure(out, as_json=True)
    log_event(event(drawn=[selected("pod a", quorum=PDB)]))
    log_event(event(Phase.HALTED))
    configure()  # or what later tests log would go to `out`
    denied, halted = out.getvalue().splitlines()
    assert f"1 denied by quorum, for example pod a: {PDB}" in denied and '"by": "ann"' not in denied
    assert '"by": "ann"' in halted


CRASH = """
import logging, threading, warnings
from simian_army.terminal.output import note
from simian_army.monitoring.log import configure
configure()
note("two\\nlines")
logging.getLogger("library").warning("slow")
warnings.warn("old")
thread = threading.Thread(target=lambda: 1 / 0)
thread.start()
thread.join()
raise ValueError("end")
"""


@pytest.mark.slow
def test_each_line_of_the_log_is_json_whoever_writes_it() -> None:
    done = subprocess.run([sys.executable, "-c", CRASH], capture_output=True, text=True, check=False)
    lines = [json.loads(line) for line in done.stderr.splitlines()]
    assert [line["event"] for line in lines[:2]] == ["two\nlines", "slow"]
    assert ["ZeroDivisionError" in lines[3]["exception"], "ValueError: end" in lines[4]["exception"]] == [True, True]


@pytest.mark.parametrize(("level", "shown"), [(5, "debug"), (41, "error"), (99, "critical")])
def test_a_library_may_log_at_any_level_and_make_mistakes(level: int, shown: str) -> None:
    out = StringIO()
    configure(out, as_json=True)
    try:
        _JsonHandler().emit(logging.LogRecord("apprise", level, "", 0, "%d URLs", ("no",), None))
    finally:
        configure()
    (line,) = map(json.loads, out.getvalue().splitlines())
    assert (line["event"], line["level"]) == ("%d URLs", shown)


def logged(entry: AuditEvent) -> Any:
    out = StringIO()
    configure(out, as_json=True)
    log_event(entry)
    configure()
    return json.loads(out.getvalue())


@pytest.mark.parametrize(("severity", "level"), [("error", "error"), ("info", "info"), ("unheard-of", "info")])
def test_change_is_logged_at_its_severity(severity: str, level: str) -> None:
    assert logged(event(Phase.CHANGED, severity=severity))["level"] == level


@pytest.mark.parametrize(("finished", "verdict"), [(2, "passed"), (1, "inconclusive")])
def test_tested_line_has_the_verdict(finished: int, verdict: str) -> None:
    tests = (ResilienceTest("startup", is_complete=True), ResilienceTest("shutdown"))
    report = ResilienceReport("shop/Deployment/web", tests=tests, finished=finished)
    assert logged(event(Phase.TESTED, **ResilienceData(report=report).data))["result"] == verdict
