"""Whatever a release stored opens whole, and keeps its result.

Each file in `stored/` was written by the commit that its name starts with, mostly in one of that commit's story tests.
Add a file for each new format, and never record one again. `test_crashed_agent.py` covers the first two ledger
schemas, records and marks, and `test_resilience_report.py` the first resilience reports and their dependency tables.
"""

import json
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import msgspec
import pytest

from simian_army.app.context import read_config
from simian_army.config.gameday_spec import read_spec
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import RestartData
from simian_army.core.events.payloads.results import OutcomeData, ResilienceData
from simian_army.features.gameday.objects.status import as_json, status_in
from simian_army.judge.losses.history_file import HistoryFile
from simian_army.platforms.kubernetes.records.game_days import GameDayObject
from simian_army.results.fleet.namespace_summary import decode_summary
from simian_army.results.resilience.published import parse_summary
from tests.released.crashed_agent import put_ledger
from tests.stories.shop import EVICT_PODS, Shop, events, open_shop
from tools.command import run_simian

STORED = Path(__file__).with_name("stored")
PERSONAL_KEY = "f6e0d61e2eb4b4a98a6bb652b569820b6afdec55ebd0ec278f493cd9be59b2bb"
PERSONAL_CLUSTER = "5796a670-482c-490e-8d97-82bfcdc83011"

RESULTS = {
    "ef571084-game-day-object": {"2bpvej4epf": "passed", "3xfkgaaqin": "passed"},
    "1122e320-restarts": {"pncfdftnlf": "passed"},
    "95fd1406-evidence": {"cr6xw5s4ku": "failed"},
    "b08698c5-retest": {"u2geftpinl": "failed", "z24vnudci7": "passed"},
    "aede86f6-withdrawal": {"szkcncc4hu": "not tested"},
    "c961b743-approval": {"u2geftpinl": "inconclusive"},
    "a079dea73-analyses": {"u2geftpinl": "failed"},
}
"""The result of each run, as the commit that wrote its ledger reports it."""


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    with open_shop(tmp_path) as shop:
        shop.configure(EVICT_PODS, more="game_day_objects: {monkeys: [pods]}")
        yield shop


def read(name: str) -> Any:
    return json.loads((STORED / f"{name}.json").read_text(encoding="utf-8"))


def open_ledger(shop: Shop, name: str) -> None:
    put_ledger(shop.folder, f"{name}.sql", STORED)


def stored_events(shop: Shop, phase: Phase) -> list[AuditEvent]:
    with shop.app() as app:
        return events(app, phase)


def simian(shop: Shop, *words: str) -> str:
    return run_simian(*words, cwd=shop.folder, COLUMNS="500").stdout


def lost(stored: Any, opened: Any, path: str = "") -> list[str]:
    """Return the paths of the stored values that the opened JSON lacks or has changed."""
    if isinstance(stored, dict) and isinstance(opened, dict):
        return [each for key, value in stored.items() for each in lost(value, opened.get(key), f"{path}.{key}")]
    if isinstance(stored, list) and isinstance(opened, list) and len(opened) >= len(stored):
        return [each for index, value in enumerate(stored) for each in lost(value, opened[index], f"{path}[{index}]")]
    return [] if stored == opened else [path]


def to_json(value: object) -> Any:
    """Return a value as JSON, including the defaults that its type would omit."""
    if isinstance(value, msgspec.Struct) and not value.__struct_config__.array_like:
        return {field.encode_name: to_json(getattr(value, field.name)) for field in msgspec.structs.fields(value)}
    if isinstance(value, dict):
        return {key: to_json(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return list(map(to_json, value))
    return json.loads(msgspec.json.encode(value))


def test_lost_values_are_named():
    assert lost({"a": [{"b": 1}], "c": 2, "d": [3]}, {"a": [{"b": 0}], "d": [], "new": 4}) == [".a[0].b", ".c", ".d"]


@pytest.mark.slow
@pytest.mark.parametrize("name", RESULTS)
def test_ledger_verifies_and_keeps_its_results(shop, name):
    open_ledger(shop, name)
    assert run_simian("audit", "verify", cwd=shop.folder).returncode == 0
    for run, result in RESULTS[name].items():
        assert json.loads(simian(shop, "report", run, "--format", "json"))["verdict"]["result"] == result


@pytest.mark.parametrize(
    ("name", "fields"),
    [
        ("95fd1406-evidence", ("evidence", "results")),
        ("b08698c5-retest", ("evidence", "results", "causes")),
        ("a079dea73-analyses", ("evidence", "results", "causes")),
    ],
)
def test_evidence_and_causes(shop, name, fields):
    open_ledger(shop, name)
    failure = stored_events(shop, Phase.JUDGED)[0]
    for field in fields:
        assert lost(failure.data[field], to_json(getattr(OutcomeData.of(failure), field))) == []


def test_retest_and_waiver(shop):
    open_ledger(shop, "b08698c5-retest")
    outcome = OutcomeData.of(stored_events(shop, Phase.JUDGED)[-1])
    (retest,) = outcome.results["shop/Deployment/web"].retests
    assert (retest.run, retest.state) == ("u2geftpinl", "closed")
    assert outcome.waiver.what == ("cooldown",)


def test_restart_events(shop):
    open_ledger(shop, "1122e320-restarts")
    restarts = [RestartData.of(event) for event in stored_events(shop, Phase.RESTARTED)]
    assert [(each.group, each.evicted, each.is_return) for each in restarts] == [
        ("shop/Deployment/front", 3, False),
        ("shop/Deployment/front", 3, True),
    ]


def test_withdrawal(shop):
    open_ledger(shop, "aede86f6-withdrawal")
    with shop.app() as app:
        assert app.context.ledger.is_withdrawn("szkcncc4hu")


@pytest.mark.slow
def test_named_approval(shop):
    open_ledger(shop, "c961b743-approval")
    assert "bob (kubectl, verified)" in simian(shop, "report", "u2geftpinl")


@pytest.mark.slow
def test_analysis_of_one_workload(shop):
    open_ledger(shop, "a079dea73-analyses")
    blocked = json.loads(simian(shop, "status", "--json"))["stopped"]
    assert [each["group"] for each in blocked] == ["shop/Deployment/two"]


@pytest.mark.slow
def test_personal_ledger(shop):
    folder = shop.folder / "state/simian-army/cluster-1"
    folder.mkdir(parents=True)
    put_ledger(folder, "b2dfe76f-personal.sql", STORED)
    (folder / "simian.key").write_text(PERSONAL_KEY)
    config = (STORED / "b2dfe76f-personal.yaml").read_text(encoding="utf-8")
    uid = shop.get("Namespace", "shop")["metadata"]["uid"]
    (folder / "simian.yaml").write_text(config.replace(PERSONAL_CLUSTER, uid))
    shop.config.unlink()

    words = ("report", "2rxvgs23fp", "--context", "here", "--format", "json")
    done = run_simian(*words, cwd=shop.folder, XDG_STATE_HOME=str(shop.folder / "state"))
    assert json.loads(done.stdout)["verdict"]["result"] == "passed"
    assert run_simian("audit", "verify", cwd=folder).returncode == 0


def test_game_day_object(shop):
    stored = read("ef571084-game-day-object")
    spec = read_spec(stored["spec"], "shop", read_config(shop.config).settings)
    assert [(step.target, step.expect) for step in spec.steps] == [("web", "injected"), ("checkout", "denied")]

    status = status_in(GameDayObject("shop", "day", "uid", 1, "1", "", stored["spec"], stored["status"]))
    assert lost(stored["status"], as_json(status)) == []


def test_judge_history():
    history = HistoryFile(STORED / "ef571084-history.json").read()
    assert history.good == ("v3",)
    assert lost(read("ef571084-history")["entries"], to_json(history.entries)) == []


def test_resilience_experiments():
    stored = read("2ceafe9e-experiments")
    report = ResilienceData.from_json({"report": stored}).report
    assert report.tests[0].experiments[0].experiment.event == "stop"
    assert lost(stored, to_json(report)) == []


def test_resilience_summary():
    stored = read("b2dfe76f-test-summary")
    summary = parse_summary(json.dumps(stored), datetime.fromisoformat(stored["at"]))
    assert lost(stored, to_json(summary)) == []


def test_namespace_summary():
    stored = read("1122e320-namespace-summary")
    assert lost(stored, to_json(decode_summary(json.dumps(stored)))) == []
