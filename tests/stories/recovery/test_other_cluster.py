"""If the context points to another cluster after a crash, objects with the same names there do not count."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from simian_army.actions.check.shared_ledger import check_shared_ledger
from simian_army.app.context import open_context, read_config
from simian_army.app.watchdog_process import run_watchdog
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.base import EventData
from simian_army.core.model.reasons import Code, read_reason
from simian_army.embedded.kube import server
from simian_army.embedded.kube.request import Request
from simian_army.engine import record, revert
from simian_army.recovery.watchdog.files import FileRecordStore
from tests.stories.failures import DELETE_WEB, run_that_fails
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    Shop,
    events,
    finish,
    monkey,
    open_shop,
    phases,
    run_monkey,
    running_agent,
)
from tools.cluster.waiting import until
from tools.command import Done, run_simian


@pytest.fixture
def other(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    """A second cluster, in the first one's folder. The context leads to the first until a test changes that."""
    monkeypatch.setattr(server, "RANDOM_SEED", 7)  # other uids
    with open_shop(shop.folder) as other:
        connect(shop, shop.server.url)
        yield other


def connect(shop: Shop, url: str) -> None:
    file = shop.folder / "kubeconfig"
    kubeconfig = json.loads(file.read_text())
    kubeconfig["clusters"][0]["cluster"]["server"] = url
    file.write_text(json.dumps(kubeconfig))


@contextmanager
def connected_to(other: Shop, shop: Shop) -> Iterator[None]:
    connect(shop, other.server.url)
    yield
    connect(shop, shop.server.url)


def uid(shop: Shop) -> str:
    return shop.get("Namespace", "kube-system")["metadata"]["uid"]


def simian(shop: Shop, *words: str) -> Done:
    return run_simian(*words, cwd=shop.folder)


def crash(shop: Shop, *, watchdog: bool = False) -> str:
    """Cordon node-a, end as a killed agent does, and return the run."""
    with shop.app(watchdog=watchdog) as app:
        run = run_monkey(app, "nodes").run.id
    shop.stop_watchdogs()
    assert shop.cordoned() == ["node-a"]
    return run


def open_runs(shop: Shop) -> list[str]:
    with open_context(read_config(shop.config)) as context:
        return [intent.run for intent, _ in context.ledger.open_faults()]


def names_both(done: Done, shop: Shop, other: Shop) -> bool:
    return all(uid(each) in done.stdout + done.stderr for each in (shop, other))


def watchdog_reverts(shop: Shop) -> bool:
    """Let a new watchdog try once, after the deadline, and return whether it reports a revert."""
    shop.clock.passed += 7200
    reverted = []

    def try_once() -> bool:
        with run_watchdog(read_config(shop.config), until_idle=True, clock=shop.clock) as watchdog:
            watchdog.on_reverted = lambda held, _: reverted.append(held)
            watchdog.poll(lambda work: work())
        return True

    until("the first watchdog to end", lambda: try_once() if is_unlocked(shop) else False)
    return bool(reverted)


def is_unlocked(shop: Shop) -> bool:
    store = FileRecordStore(shop.folder / "simian.records")
    if is_free := store.lock():
        store.unlock()
    return is_free


@pytest.mark.slow
@pytest.mark.parametrize("command", [("revert", "--all"), ("halt",)])
def test_the_fault_stays_open(shop: Shop, other: Shop, command: tuple[str, ...]) -> None:
    run = crash(shop)
    with connected_to(other, shop):
        done = simian(shop, *command)
    assert (done.returncode, open_runs(shop), other.writes()) == (1, [run], [])
    assert names_both(done, shop, other)

    assert simian(shop, *command).returncode == 0
    assert simian(shop, "revert", "--all").returncode == 0
    assert (shop.cordoned(), open_runs(shop)) == ([], [])


def test_the_agent_reports_it_as_stuck(shop: Shop, other: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(revert, "STUCK_AFTER", 1)
    run = crash(shop)
    with connected_to(other, shop), shop.app() as app, running_agent(app):
        (stuck,) = until("the fault to be stuck", lambda: events(app, Phase.STUCK))
        halted = simian(shop, "halt")
    assert read_reason(stuck.data, "detail").code is Code.WRONG_PLACE
    assert (halted.returncode, open_runs(shop)) == (1, [run])
    assert names_both(halted, shop, other)


@pytest.mark.slow
def test_the_watchdog_compares_the_address_if_it_cannot_read_the_uid(shop: Shop, other: Shop) -> None:
    crash(shop, watchdog=True)
    with connected_to(other, shop), other.refusing("kube-system"):
        assert not watchdog_reverts(shop)
    with shop.refusing("kube-system"):
        assert watchdog_reverts(shop)
    assert shop.cordoned() == []


@pytest.mark.slow
def test_without_a_ledger_the_record_names_the_cluster(shop: Shop, other: Shop) -> None:
    crash(shop, watchdog=True)
    (shop.folder / "simian.db").write_text("broken" * 1000)
    for file in shop.folder.glob("simian.db-*"):
        file.unlink()
    with connected_to(other, shop):
        done = simian(shop, "revert", "--all")
    assert done.returncode == 1
    assert names_both(done, shop, other)
    assert (simian(shop, "revert", "--all").returncode, shop.cordoned()) == (0, [])


@pytest.mark.slow
def test_leave_changes_nothing_in_another_cluster(shop: Shop, other: Shop) -> None:
    shop.configure(CORDON_NODES, more="halt: {namespace: shop}\nwatchdog: {namespace: shop}")
    with connected_to(other, shop):
        done = simian(shop, "leave")
    assert (done.returncode, other.writes()) == (1, [])
    assert names_both(done, shop, other)


@pytest.mark.slow
def test_a_deleted_cluster_is_closed_by_force(shop: Shop, other: Shop) -> None:
    run = crash(shop)
    with connected_to(other, shop):
        done = simian(shop, "revert", run, "--force", "--reason", "the cluster was deleted")
    assert (done.returncode, open_runs(shop)) == (0, [])
    assert names_both(done, shop, other), "it must not claim that the target is gone"


@pytest.mark.slow
def test_a_new_address_of_the_same_cluster_blocks_nothing(shop: Shop) -> None:
    crash(shop)
    connect(shop, shop.server.url.replace("127.0.0.1", "localhost"))
    shop.server.answer(Request("DELETE", "/api/v1/nodes/node-a", b"", {}))
    assert (simian(shop, "revert", "--all").returncode, open_runs(shop)) == (0, [])


@pytest.mark.slow
def test_a_wrong_cluster_uid_in_the_configuration_blocks_nothing(shop: Shop) -> None:
    crash(shop)
    shop.config.write_text(shop.config.read_text().replace(uid(shop), "wrong"))
    assert (simian(shop, "revert", "--all").returncode, shop.cordoned()) == (0, [])


@pytest.mark.slow
@pytest.mark.parametrize(("has_location", "exit_code"), [(True, 1), (False, 0)])
def test_rows_of_earlier_releases(
    shop: Shop, other: Shop, monkeypatch: pytest.MonkeyPatch, has_location: bool, exit_code: int
) -> None:
    with monkeypatch.context() as earlier:
        earlier.setattr(record, "cluster_of", lambda _identity: "")
        if not has_location:
            earlier.setattr(record, "subjects_data", lambda *_: EventData())
        crash(shop)
    with connected_to(other, shop):
        assert simian(shop, "revert", "--all").returncode == exit_code


@pytest.mark.slow
def test_a_second_fleet_on_the_ledger_reverts_with_the_first_fleets_mark(shop: Shop) -> None:
    crash(shop)
    (shop.folder / "us.yaml").write_text(shop.config.read_text().replace("fleet: test", "fleet: us"))
    assert (simian(shop, "revert", "--all", "-c", "us.yaml").returncode, shop.cordoned()) == (0, [])


# Evidence


def move_to(other: Shop, *monkeys: str) -> None:
    """Use the same ledger for the other cluster."""
    connect(other, other.server.url)
    other.configure(*monkeys, budget="max_percent: 100")


@pytest.mark.slow
def test_only_the_faults_own_cluster_shows_a_recovery(shop: Shop, other: Shop) -> None:
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
    with connected_to(other, shop), shop.app() as app:
        app.recovery.recover()
        finish(app)
        assert phases(app, run) == ["intended", "injected", "observed"]
    with shop.app() as app:
        app.recovery.recover()
        finish(app)
        assert "judged" in phases(app, run)


@pytest.mark.slow
def test_a_pass_proves_nothing_in_another_cluster(shop: Shop, other: Shop) -> None:
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        finish(app)
    assert run in simian(shop, "conform", "shop/web").stdout

    move_to(other, EVICT_PODS)
    assert run not in simian(other, "conform", "shop/web").stdout
    report = json.loads(simian(other, "report", "--since", "1d", "--format", "json").stdout)
    assert [each["name"] for each in report["workloads"]] == [f"shop/Deployment/web in cluster {uid(shop)}"]


@pytest.mark.slow
def test_a_failure_holds_nothing_back_in_another_cluster(shop: Shop, other: Shop) -> None:
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        run_that_fails(shop, app)
    assert simian(shop, "ready", "shop/web").returncode == 3

    move_to(other, DELETE_WEB)
    assert simian(other, "ready", "shop/web", "--allow-new").returncode == 0
    with other.app() as app:
        assert run_monkey(app, "pods", 2).taken


@pytest.mark.slow
def test_a_pass_widens_no_stage_in_another_cluster(shop: Shop, other: Shop) -> None:
    staged = monkey("pods", "pod-evict", stages="{steps: [1, 100%], widen_after: 1}")
    shop.configure(staged)
    with shop.app() as app:
        run_monkey(app, "pods")
        finish(app)
        assert app.engine_context.stages.of("pods", 4).stage == 2

    move_to(other, staged)
    with other.app() as app:
        assert app.engine_context.stages.of("pods", 4).stage == 1


# simian check


def ledger_problems(shop: Shop) -> int:
    with open_context(read_config(shop.config)) as context:
        return sum(not evidence.holds for evidence in check_shared_ledger(context))


@pytest.mark.slow
def test_check_reports_two_fleets_with_the_default_ledger(shop: Shop) -> None:
    copy = shop.folder / "us.yaml"
    text = shop.config.read_text()
    copy.write_text(text)
    assert ledger_problems(shop) == 0, "a backup is the same fleet"
    copy.write_text(text.replace(uid(shop), "another"))
    assert ledger_problems(shop) == 1
    copy.write_text(text.replace("fleet: test", "fleet: us"))
    done = simian(shop, "check")
    assert (done.returncode, "us.yaml" in done.stdout) == (1, True)
    copy.write_text(copy.read_text() + "ledger: sqlite:///us.db\n")
    assert ledger_problems(shop) == 0


@pytest.mark.slow
def test_check_tells_a_shared_ledger_from_a_renamed_fleet(shop: Shop) -> None:
    text = shop.config.read_text()

    def run_as(fleet: str, hour: int) -> None:
        shop.config.write_text(text.replace("fleet: test", f"fleet: {fleet}"))
        with shop.app(dry_run=True) as app:
            run_monkey(app, "pods", hour)
        shop.config.write_text(text)

    run_as("us", 0)
    assert ledger_problems(shop) == 1
    run_as("test", 2)
    assert ledger_problems(shop) == 0
    run_as("us", 4)
    run_as("test", 6)
    assert ledger_problems(shop) == 1
