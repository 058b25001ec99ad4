"""Every command and output reports the same result for a run, as listed in the table in runs.py."""

import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast
from xml.etree import ElementTree

import pytest
from prometheus_client.parser import text_string_to_metric_families

from simian_army.agent import client, request_handler
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.engine.engine import Engine
from simian_army.engine.model import Candidates, FiredRun
from simian_army.features.gameday import executors, running_steps
from simian_army.features.immune.system import ImmuneSystem
from simian_army.features.resilience.report.formats import write
from simian_army.ledger.ledger import SqlLedger
from simian_army.monitoring.metrics import Metrics
from simian_army.monitoring.notifications.channel import is_clean_outcome
from simian_army.monitoring.notifications.message import notice_of
from simian_army.report.formats import Format
from simian_army.report.periods import read_period
from simian_army.report.runs import read_run
from simian_army.results.base.measurements import Answer, Sample
from simian_army.results.runs.run_results import result_of
from simian_army.testing.fakes import FakeClock
from tests.report.recording import NOON
from tests.results.runs import REPORTED, TABLE, Happened, Recording
from tests.stories.shop import EVICT_PODS, Shop, agent_if, open_shop
from tools.command import run_simian

RUN = "run"
SAID: dict[str, str] = {"failure": "failed", "error": "inconclusive", "": "passed", "skipped": "not tested"}
"""What the tags in JUnit XML mean, the worst first."""

ROWS = (*TABLE, REPORTED)
rows = pytest.mark.parametrize("row", ROWS, ids=[row.what for row in ROWS])


@pytest.fixture
def ledger(tmp_path: Path) -> Iterator[SqlLedger]:
    with SqlLedger.open(f"sqlite:///{tmp_path}/simian.db", b"a key of 16 bytes") as ledger:
        yield ledger


def record(ledger: Ledger, row: Happened, run: Run) -> None:
    row.events(Recording(ledger, EventFactory(FakeClock(NOON), "ann@laptop"), run))


# Those that read what was recorded


def by_markdown(ledger: Ledger) -> str:
    found = re.search(r"^\*\*(.*?)\.\*\*", report(ledger, Format.MARKDOWN), re.MULTILINE)
    return found[1].lower() if found else ""


def by_web_page(ledger: Ledger) -> str:
    found = re.search(r'class="label"><strong>.*?</span>(.*?)</strong>', report(ledger, Format.HTML))
    return found[1].lower() if found else ""


def by_json(ledger: Ledger) -> str:
    return str(json.loads(report(ledger, Format.JSON))["verdict"]["result"])


def by_junit(ledger: Ledger) -> str:
    cases = ElementTree.fromstring(report(ledger, Format.JUNIT)).iter("testcase")
    tags = {next((child.tag for child in case), "") for case in cases}
    return next(word for tag, word in SAID.items() if tag in tags)


def by_period(ledger: Ledger) -> str:
    workloads = read_period(ledger, NOON, NOON, "shop").workloads
    return workloads[0].result.partition(": ")[2].partition(".")[0] if workloads else "not tested"


def by_metric(ledger: Ledger) -> str:
    metrics = Metrics("shop", "1.0")
    for event in ledger.query(run=RUN):
        metrics.handle(event)
    families = text_string_to_metric_families(metrics.reply().body.decode())
    samples = (sample for family in families for sample in family.samples if sample.name == "simian_outcomes_total")
    words = {"clean": "passed", "bad": "failed", "inconclusive": "inconclusive"}
    return next((words[sample.labels["outcome"]] for sample in samples if sample.value), "not tested")


def report(ledger: Ledger, form: Format) -> str:
    return write(read_run(ledger, list(ledger.query(run=RUN)), "shop"), form)


READERS = (by_markdown, by_web_page, by_json, by_junit, by_period, by_metric)


@rows
def test_reports_and_metrics_tell_the_same_result(ledger: SqlLedger, row: Happened) -> None:
    record(ledger, row, Run(RUN, "pods", NOON, "", dry_run=row.dry_run))
    expected = {ask.__name__: row.word for ask in READERS}
    if row is REPORTED:  # only the formats for people have a word for it
        expected |= {"by_markdown": "finished", "by_web_page": "finished"}
    assert {ask.__name__: ask(ledger) for ask in READERS} == expected


@rows
def test_a_notice_is_sent_if_the_workload_gets_no_more_faults_and_tells_the_same_result(
    ledger: SqlLedger, row: Happened
) -> None:
    record(ledger, row, Run(RUN, "pods", NOON, "", dry_run=row.dry_run))
    judged = [event for event in ledger.query(run=RUN, phase=Phase.JUDGED) if not is_clean_outcome(event)]
    titles = [notice_of(event, "shop").title for event in judged]
    assert [title.split(": ")[1] for title in titles] == ([row.word] if row.notified else [])


@rows
def test_the_immune_system_watches_on_unless_the_run_failed(ledger: SqlLedger, row: Happened) -> None:
    asked: list[object] = []

    def measure(targets: object) -> list[Answer]:
        asked.append(targets)
        return [Answer("health page", Sample(0, 1.0, fine=True))]

    clock = FakeClock(NOON)
    record(ledger, row, Run(RUN, "pods", NOON, "", dry_run=row.dry_run))
    factory = EventFactory(clock, "ann@laptop")
    context = SimpleNamespace(
        ledger=ledger, clock=clock, seed="", steady_states={"pods": measure}, event_factory=factory
    )
    evidence = SimpleNamespace(measurements=SimpleNamespace(write=ledger.append))
    holder = SimpleNamespace(active=SimpleNamespace(open=list), evidence=evidence)
    engine = cast("Any", SimpleNamespace(context=context, fault_holder=holder))
    immune = ImmuneSystem(engine, after_fault=600)
    immune.run_once()
    immune.run_once()
    assert bool(asked) is (row.word in ("passed", "inconclusive"))


# Commands, which run as always, but for the fault: what came of it is as the row says


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    with open_shop(tmp_path_factory.mktemp("shop")) as shop:
        shop.configure(EVICT_PODS)
        (shop.folder / "day.yaml").write_text("name: a day\nsteps: [{monkey: pods}]\n")
        yield shop


def by_once(shop: Shop) -> tuple[str, int]:
    done = run_simian("once", "pods", cwd=shop.folder)
    found = re.findall(r"^(FAILED|INCONCLUSIVE|NOT TESTED|PASSED) ", done.stdout, re.MULTILINE)
    return found[-1].lower(), done.returncode


def by_once_as_json(shop: Shop) -> tuple[str, int]:
    done = run_simian("once", "pods", "--json", cwd=shop.folder)
    verdict = json.loads(done.stdout.splitlines()[-1])["verdict"]
    assert verdict["exit_code"] == done.returncode
    return verdict["result"], done.returncode


def by_game_day(shop: Shop) -> tuple[str, int]:
    done = run_simian("gameday", "day.yaml", "--restart", "--json", cwd=shop.folder)
    assert done.stdout, done.stderr
    found = json.loads(done.stdout)
    assert found["verdict"]["result"] == found["steps"][0]["verdict"]["result"]
    return found["verdict"]["result"], done.returncode


def by_status(shop: Shop) -> tuple[str, int]:
    """Return what ``simian status`` says of the last run, with the exit code that belongs to it."""
    verdict = json.loads(run_simian("status", "--json", cwd=shop.folder).stdout)["last"]["verdict"]
    return verdict["result"], verdict["exit_code"]


Ask = Callable[[Shop], tuple[str, int]]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ask", "agent"),
    [
        (by_once, False),
        (by_once, True),
        (by_once_as_json, False),
        (by_game_day, False),
        (by_game_day, True),
        (by_status, False),
    ],
)
def test_commands_tell_the_same_result_and_end_with_its_exit_code(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, ask: Ask, agent: bool
) -> None:
    now = TABLE[0]

    def replay(engine: Engine, _found: object, _entry: object, run: Run, *_: object) -> FiredRun:
        now.events(Recording(engine.context.ledger, engine.context.event_factory, run))
        return FiredRun(run, Candidates.none())

    monkeypatch.setattr(Engine, "fire_among", replay)
    for module in (client, request_handler, running_steps):
        monkeypatch.setattr(module, "POLL_INTERVAL", 0.05)
    monkeypatch.setattr(executors, "LONGEST_WAIT", 3.0)  # the replayed stuck fault is never reverted
    answers = {}
    with agent_if(shop, agent):
        for now in TABLE:
            shop.configure(EVICT_PODS, dry_run=now.dry_run)
            if ask is by_status:
                by_once(shop)
            answers[now.what] = ask(shop)
    assert answers == {row.what: (row.word, row.code) for row in TABLE}


def test_a_changed_row_hides_no_result(ledger: SqlLedger) -> None:
    run = Recording(ledger, EventFactory(FakeClock(NOON), "ann@laptop"), Run(RUN, "pods", NOON, ""))
    run.add(Phase.INTENDED, 0, run.pod, kind="pod-failure", deadline="soon", hold=None)
    run.judge("bad", "did not recover within 20 s")
    run.add(Phase.MEASURED, 30, probe="page", samples="none")
    run.add(Phase.CONCLUDED, 30, result="fine")
    run.add(Phase.CONCLUDED, 30, result="held", reason="every answer was good", judge={"verdict": "fine"})
    result = result_of(ledger.query(run=RUN))
    assert (result.kind, result.explanation.cause) == ("failed", "Did not recover within 20 s.")
    assert {ask(ledger) for ask in READERS} == {"failed"}


def test_an_older_ledger_tells_the_same(ledger: SqlLedger) -> None:
    """Versions before this table called a fault clean that somebody had ended early, or that had no effect."""
    for effect, why in ((Phase.OBSERVED, "halted by ann: the shop is down"), (Phase.NO_EFFECT, "its time is over")):
        run = Recording(ledger, EventFactory(FakeClock(NOON), "ann@laptop"), Run(f"{effect}", "pods", NOON, ""))
        run.inject(effect=effect)
        run.revert(5 if effect is Phase.OBSERVED else 60, why)
        run.judge("clean")
        with_id = read_run(ledger, list(ledger.query(run=effect)), "shop")
        assert with_id.status == "inconclusive", with_id.summary
    (workload,) = read_period(ledger, NOON, NOON, "shop").workloads
    assert workload.inconclusive == 2
