"""The current version reverts the faults that a released version held when it crashed, from any remaining state."""

import json
import re
import sys
from collections.abc import Callable, Iterator
from datetime import timedelta
from importlib.metadata import entry_points
from pathlib import Path

import pytest

from simian_army.actions import revert
from simian_army.app.context import open_context, read_config
from simian_army.app.guards import BUILT_IN
from simian_army.console.server import open_console
from simian_army.core.events.event import Phase
from simian_army.core.util.clock import SystemClock
from simian_army.embedded.kube.server import KubeServer
from simian_army.faults.kubernetes.secret_fault import secret_backup
from simian_army.recovery import recovery
from tests.console.visitor import Visitor
from tests.released.crashed_agent import (
    SAVED,
    Json,
    changeable,
    cluster_after_the_crash,
    last_deadline,
    put_ledger,
    put_records,
)
from tools.cluster.waiting import BUSY

HELD = 14
Simian = Callable[..., tuple[int, str]]


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[KubeServer]:
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.setitem(secret_backup._COST, "n", 2**14)  # other tests digest secrets at a cheap cost
    # Commands return as soon as the 14 faults are reverted, which takes minutes on a very busy machine.
    monkeypatch.setattr(revert, "LAST_REVERTS", 4 * BUSY)
    monkeypatch.setattr(recovery, "SETTLE_TIMEOUT", BUSY)
    with cluster_after_the_crash(tmp_path) as server:
        assert changeable(server) != _before()
        yield server


@pytest.fixture
def simian(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Simian:
    """Run a command in this process; returns its exit code and what it printed."""
    (command,) = entry_points(group="console_scripts", name="simian")

    def run(*words: str) -> tuple[int, str]:
        monkeypatch.setattr(sys, "argv", ["simian", *words, "-c", str(tmp_path / "simian.yaml")])
        with pytest.raises(SystemExit) as ended:
            command.load()()
        printed = capsys.readouterr()
        print(printed.err, file=sys.stderr)  # so that pytest shows it with a failure
        return int(ended.value.code or 0), printed.out

    return run


def _before() -> dict[str, Json]:
    """Return the cluster's content before the faults."""
    found: dict[str, Json] = json.loads((SAVED / "before.json").read_text(encoding="utf-8"))
    return found


def _events(simian: Simian, phase: str) -> list[Json]:
    return [json.loads(line) for line in simian("audit", "--phase", phase, "--json")[1].splitlines()]


@pytest.mark.slow
def test_the_ledger_is_whole_and_tells_what_to_revert(cluster: KubeServer, simian: Simian, tmp_path: Path) -> None:
    put_ledger(tmp_path)
    assert simian("audit", "verify")[0] == 0
    status = json.loads(simian("status", "--json")[1])
    assert len(status["open"]) == HELD + 1  # besides, a pod was evicted whose group is not whole
    assert len(status["stopped"]) == 1
    guards = {verdict["guard"] for event in _events(simian, "intended") for verdict in event["data"]["guards"]}
    assert len(guards) == 19
    assert guards <= {guard.name for guard in BUILT_IN}, "they are shown by today's names"
    assert simian("revert", "--all")[0] == 0
    assert changeable(cluster) == _before()
    assert not [one for one in _events(simian, "adopted") if "by" in one["data"]]  # neither by a mark nor by a record
    assert simian("audit", "verify")[0] == 0


@pytest.mark.slow
def test_a_ledger_with_the_first_tables_is_migrated(cluster: KubeServer, simian: Simian, tmp_path: Path) -> None:
    put_ledger(tmp_path, "older-ledger.sql")
    assert simian("audit", "verify")[0] == 0
    (known,) = json.loads(simian("status", "--json")[1])["open"]
    assert simian("revert", known["run"])[0] == 0
    assert changeable(cluster)["Node /node-g"] == _before()["Node /node-g"]
    assert simian("audit", "verify")[0] == 0


@pytest.mark.slow
@pytest.mark.usefixtures("cluster")
def test_outcomes_without_evidence_keep_their_results(simian: Simian, tmp_path: Path) -> None:
    put_ledger(tmp_path)
    runs = [event["run"] for event in _events(simian, "judged")]
    reports = [json.loads(simian("report", run, "--format", "json")[1]) for run in runs]
    assert [report["verdict"]["result"] for report in reports] == ["passed", "failed"]

    cells = {row["id"]: row["cells"] for row in json.loads(simian("coverage", "--json")[1])["workloads"]}
    assert cells["shop/Deployment/web"]["pod-evict"]["state"] in ("passed", "outdated")  # after 30 days
    assert cells["shop/Deployment/fragile"]["pod-evict"]["state"] == "failed"


@pytest.mark.slow
@pytest.mark.usefixtures("cluster")
@pytest.mark.parametrize(("dump", "failed"), [("ledger.sql", 1), ("older-ledger.sql", 0)])
def test_console_lists_the_history(tmp_path: Path, dump: str, failed: int) -> None:
    put_ledger(tmp_path, dump)
    with open_context(read_config(tmp_path / "simian.yaml")) as context, open_console(context, port=0) as url:
        runs = {event.run for event in context.ledger.query(phase=Phase.INTENDED)}
        everything = Visitor(url).get("/history")
        failures = Visitor(url).get("/history", result="failed", workload="shop/fragile")
    assert runs
    assert runs <= set(re.findall(r'id="result-([^"]+)"', everything.html))
    assert failures.text.count("✗ Failed") == failures.html.count('id="result-') == failed


def test_records_tell_it_without_the_ledger(cluster: KubeServer, simian: Simian, tmp_path: Path) -> None:
    put_records(tmp_path)
    assert _reverted_without_ledger(simian, tmp_path) == {"record"}
    assert changeable(cluster) == _before()


@pytest.mark.slow
def test_marks_tell_it_alone(
    cluster: KubeServer, simian: Simian, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    soon = last_deadline(cluster) + timedelta(hours=1)
    monkeypatch.setattr(SystemClock, "now", lambda _: soon)
    assert _reverted_without_ledger(simian, tmp_path) == {"mark"}
    assert changeable(cluster) == _before()


@pytest.mark.slow
@pytest.mark.real_date
def test_marks_tell_it_alone_long_afterwards_if_a_person_names_the_runs(
    cluster: KubeServer, simian: Simian, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Each was to end over a day ago, so somebody may have put back an old mark."""
    _lose_ledger(tmp_path)
    assert simian("revert", "--all")[0] == 1
    commands = re.findall(r"`simian revert (\S+) ", capsys.readouterr().err)
    assert len(commands) == HELD
    assert {simian("revert", run)[0] for run in commands} == {0}
    assert changeable(cluster) == _before()


def _lose_ledger(folder: Path) -> None:
    (folder / "simian.db").write_text("no ledger " * 500, encoding="utf-8")


def _reverted_without_ledger(simian: Simian, folder: Path) -> set[str]:
    """Revert everything although the ledger is unreadable; returns what told of the faults."""
    _lose_ledger(folder)
    code, printed = simian("revert", "--all", "--json")
    assert code == 0, f"not everything was reverted: {printed}"
    faults = [json.loads(line) for line in printed.splitlines()]
    assert len(faults) == HELD
    return {fault["by"] for fault in faults}
