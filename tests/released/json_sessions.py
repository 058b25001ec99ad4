"""Run every command that has ``--json`` against the embedded shop, in the situations that change its output.

The snapshot depends on these sessions: add situations, but do not change the existing ones.
"""

import json
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from simian_army.engine import hold
from simian_army.engine.evidence import group_recovery
from simian_army.engine.revert import STUCK_AFTER
from simian_army.measuring import sampling
from simian_army.recovery import uninstall
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    Shop,
    monkey,
    open_shop,
    run_monkey,
    running_agent,
    skip_time,
    workload,
)
from tests.stories.team import leading_day
from tests.stub_server import Reply, serving
from tools.command import run_simian

EVICT = "{monkey: pods, target: shop/web, expect: injected}"
DENIED = "{monkey: pods, target: shop/checkout, expect: denied}"
INTERVALS = (
    (hold, "TICK", 0.05),
    (hold, "IDLE_TICK", 0.05),
    (hold, "RECOVERY_EVERY", 0.1),
    (group_recovery, "CHECK_EVERY", (0.1, 0.5)),
    (uninstall, "POLL_INTERVAL", 0.1),
    (sampling, "EVERY", 0.1),
    (sampling, "AFTER", 0.2),
)


@dataclass(frozen=True)
class Output:
    """What a command printed. Its ``name`` is the command and the situation, such as ``once: dry run``."""

    name: str
    exit_code: int
    documents: list[Any]


def run_sessions(folder: Path) -> Iterator[Output]:
    """Run all sessions, each with its own cluster and ledger."""
    with pytest.MonkeyPatch.context() as patch:
        for module, name, value in INTERVALS:
            patch.setattr(module, name, value)
        for session in SESSIONS:
            (folder / session.__name__).mkdir()
            with open_shop(folder / session.__name__) as shop:
                shop.configure(EVICT_PODS, CORDON_NODES)
                yield from session(shop)


def simian(shop: Shop, name: str, arguments: str = "", *, option: str = "--json", typed: str = "") -> Output:
    """Run the command that ``name`` starts with, and parse the JSON documents in its output."""
    words = shlex.split(f"{name.partition(':')[0]} {arguments} {option}")
    done = run_simian(*words, cwd=shop.folder, typed=typed)
    text = done.stdout.strip()
    documents = []
    assert text, f"{name}: {done.stderr}"
    while text:
        document, end = json.JSONDecoder().raw_decode(text)
        documents.append(document)
        text = text[end:].lstrip()
    return Output(name, done.returncode, documents)


def reading(shop: Shop) -> Iterator[Output]:
    yield simian(shop, "check")
    yield simian(shop, "rbac")
    yield simian(shop, "plugins")
    yield simian(shop, "plan", "--days 1")
    yield simian(shop, "plan", "--days 7")  # whether a single day has a denied run depends on the date
    yield simian(shop, "conform")
    yield simian(shop, "why: allowed", "shop/web")
    yield simian(shop, "why: denied", "shop/checkout")
    yield simian(shop, "why: opted out", "shop/cart")
    yield simian(shop, "why: namespace", "-n shop")
    yield simian(shop, "status: idle")
    yield simian(shop, "ready: unknown", "shop/web")
    yield simian(shop, "health: no heartbeat", "--beat beat")
    (shop.folder / "beat").touch()
    yield simian(shop, "health: alive", "--beat beat")
    yield simian(shop, "test: not opted in", "shop/web --dry-run")


def judging(shop: Shop) -> Iterator[Output]:
    for name, latency, count in (("old", 100, 60), ("same", 100, 60), ("slow", 200, 60), ("short", 100, 2)):
        rows = "".join(f"{1_700_000_000 + 15 * n},{latency + n % 3}\n" for n in range(count))
        (shop.folder / f"{name}.csv").write_text(f"timestamp,latency\n{rows}")
    yield simian(shop, "judge: pass", "same.csv old.csv --history history.json --release 2 --previous 1")
    yield simian(shop, "judge: fail", "slow.csv old.csv")
    yield simian(shop, "judge: too few samples", "short.csv short.csv")


def injections(shop: Shop) -> Iterator[Output]:
    yield simian(shop, "inject: list")
    yield simian(shop, "inject: denied", "pod-delete shop/search --no-measure")
    yield simian(shop, "inject: passed", "pod-delete shop/web --no-measure")


def single_runs(shop: Shop) -> Iterator[Output]:
    yield simian(shop, "once: dry run", "pods --target shop/web --dry-run")
    yield simian(shop, "once: denied", "pods --target shop/checkout")
    yield simian(shop, "once: not eligible", "pods --target shop/search")
    yield (passed := simian(shop, "once: passed", "pods --target shop/web"))
    yield simian(shop, "report: passed", passed.documents[0]["run"], option="--format json")
    yield simian(shop, "ready: ready", "shop/web")
    yield simian(shop, "halt", "--reason incident")
    yield simian(shop, "status: halted")
    yield simian(shop, "once: halted", "pods --target shop/web")
    yield simian(shop, "resume", "--reason over")
    shop.configure(monkey("pods", "pod-evict", approval="{}"))
    yield simian(shop, "once: needs approval", "pods --target shop/web --wait 0s")
    yield simian(shop, "status: needs approval")
    yield simian(shop, "audit: runs")
    yield simian(shop, "audit verify")
    shop.configure(EVICT_PODS, more="ledger: sqlite:///new.db")
    yield simian(shop, "audit copy", "--from sqlite:///simian.db")


def failed_run(shop: Shop) -> Iterator[Output]:
    with serving(lambda _: Reply(500 if shop.evictions() else 200)) as page:
        shop.configure(monkey("pods", "pod-evict", steady_state=f"[{{http: '{page.url}'}}]"))
        yield (failed := simian(shop, "once: steady state broken", "pods --target shop/web"))
    run = failed.documents[0]["run"]
    shop.configure(EVICT_PODS)
    yield simian(shop, "once: not analysed", "pods --target shop/web")
    yield simian(shop, "status: not analysed")
    yield simian(shop, "why: not analysed", "shop/web")
    yield simian(shop, "ready: not analysed", "shop/web")
    yield simian(shop, "report: failed", run, option="--format json")
    (shop.folder / "whys.yaml").write_text("whys: [{why: no room, remedy: add a node, owner: team-shop}]")
    yield simian(shop, "analyse", f"{run} --file whys.yaml")
    yield simian(shop, "report: period", "--since 1d", option="--format json")
    yield simian(shop, "coverage")
    yield simian(shop, "analyse: done", f"{run} --done 1")
    yield simian(shop, "audit: failed run")


def with_agent(shop: Shop) -> Iterator[Output]:
    with shop.app() as app, running_agent(app):
        yield simian(shop, "once: by the agent", "pods --target shop/web")
        yield simian(shop, "once: refused by the agent", "pods --target shop/nothing")
        run = run_monkey(app, "nodes").run.id
        yield simian(shop, "status: fault held")
        yield simian(shop, "ready: fault held", "shop/web")
        yield simian(shop, "revert: one run", run)
        yield simian(shop, "revert: all", "--all")
    yield simian(shop, "audit: held fault", f"--run {run}")


def stuck_fault(shop: Shop) -> Iterator[Output]:
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        with shop.refusing("PATCH", "/nodes/"):
            app.fault_holder.end(run, "a test")
            for _ in range(STUCK_AFTER):
                app.fault_holder.tick()
                skip_time(shop, app, 120)
    yield simian(shop, "status: stuck")
    with shop.refusing("PATCH", "/nodes/"):
        yield simian(shop, "revert: force", f"{run} --force --reason broken")


def without_ledger(shop: Shop) -> Iterator[Output]:
    with shop.app() as app:
        run_monkey(app, "nodes")
    shop.lose_ledger()
    (shop.folder / "simian.db").mkdir()
    yield simian(shop, "halt: without the ledger")
    yield simian(shop, "revert: without the ledger", "--all")


def game_days(shop: Shop) -> Iterator[Output]:
    (shop.folder / "passes.yaml").write_text(f"name: passes\nsteps: [{EVICT}, {DENIED}]")
    yield (day := simian(shop, "gameday: passed", "passes.yaml"))
    yield simian(shop, "report: game day", day.documents[0]["gameday"], option="--format json")
    yield simian(shop, "day: watch", f"watch {day.documents[0]['gameday']}")
    yield simian(shop, "gameday: dry run", "passes.yaml --dry-run")
    (shop.folder / "denied.yaml").write_text(f"name: denied\nsteps: [{{monkey: pods, target: shop/cart}}, {EVICT}]")
    yield simian(shop, "gameday: denied", "denied.yaml")
    with leading_day(shop, f"{DENIED[:-1]}, pause: ask}}", EVICT) as team:
        team.waits(2, "pause: ask")
        yield simian(shop, "status: game day")
        yield simian(shop, "day: stop", "stop")
    yield simian(shop, "audit: game days", "--phase gameday")


def leaving(shop: Shop) -> Iterator[Output]:
    lease = {"acquireTime": "2026-11-23T12:00:00.000000Z", "leaseDurationSeconds": 15, "holderIdentity": ""}
    metadata = {"name": "simian-army-test", "namespace": "shop"}
    shop.create(
        *(workload("Deployment", f"simian-army-{name}", {}, replicas=0) for name in ("agent", "watchdog")),
        {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": lease},
    )
    shop.configure(EVICT_PODS, more="\n".join(f"{key}: {{namespace: shop}}" for key in ("leader", "halt", "watchdog")))
    yield simian(shop, "leave")


SESSIONS: tuple[Callable[[Shop], Iterator[Output]], ...] = (
    reading,
    judging,
    single_runs,
    injections,
    failed_run,
    with_agent,
    stuck_fault,
    without_ledger,
    game_days,
    leaving,
)
