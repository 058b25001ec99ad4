"""Faults on workloads, Secrets and pods need the opt-in of everything that uses the object, and leave no trace."""

import base64
import json
import sqlite3
from contextlib import closing

import pytest

from simian_army.app.agent import build_agent
from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from simian_army.app.monitoring import start_monitoring
from simian_army.cli import revert as revert_command
from simian_army.core.model import marks
from simian_army.monitoring import log
from tests.monitoring.notifications.receiver import receiver
from tests.stories.shop import (
    NOON,
    OPT_IN,
    OPT_OUT,
    Json,
    Shop,
    denials,
    finish,
    monkey,
    result,
    revert_all,
    run_monkey,
    workload,
)
from tools.command import run_simian


def on(name: str, fault: str) -> str:
    """Return a monkey that hits the object of this name."""
    return monkey("some", fault, select=f"{{namespaces: [shop], names: [{name}]}}", hold="1h")


def test_a_deployment_is_scaled_down_and_up_again_and_every_pod_that_stops_counts(shop: Shop) -> None:
    for hour, (to, guard) in enumerate(((0, "quorum"), (1, "budget"))):
        shop.configure(on("web", f"scale-down, params: {{to: {to}}}"), budget="cooldown: 0s, max_percent: 50")
        with shop.app() as app:
            assert guard in denials(run_monkey(app, "some", hour))
    assert shop.writes() == []
    shop.configure(on("web", "scale-down, params: {to: 3}"))
    with shop.app() as app:
        assert run_monkey(app, "some", 2).taken
        assert shop.get("Deployment", "web")["spec"]["replicas"] == 3
        revert_all(app)
    assert shop.get("Deployment", "web")["spec"]["replicas"] == 4


# Secrets

VALUE = "s3cret-51c3e7"


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


@pytest.fixture
def secret(shop: Shop) -> Shop:
    """The shop, with the Secret ``token`` that a DaemonSet reads, and a monkey that changes it."""
    metadata = {"name": "token", "namespace": "shop", "labels": {OPT_IN: "enabled"}}
    daemon = workload("DaemonSet", "reader", {OPT_IN: "enabled"})
    daemon["spec"]["template"]["spec"]["containers"][0]["envFrom"] = [{"secretRef": {"name": "token"}}]
    shop.create(
        {"apiVersion": "v1", "kind": "Secret", "type": "Opaque", "metadata": metadata, "data": {"a": encoded(VALUE)}},
        daemon,
    )
    shop.configure(on("token", "secret-fault, params: {key: a, value: wrong}"))
    return shop


@pytest.mark.slow
def test_a_secret_is_changed_and_its_readers_are_watched_until_they_recover(secret: Shop) -> None:
    reader = secret.pods("reader")[0]
    secret.label("Pod", reader, OPT_OUT, "true")
    with secret.app() as app:
        assert reader in denials(run_monkey(app, "some"))["blast-radius"]
        assert secret.get("Secret", "token")["data"] == {"a": encoded(VALUE)}
        secret.label("Pod", reader, OPT_OUT, None)
        outcome = run_monkey(app, "some", 2)
        assert outcome.taken, denials(outcome)
        assert secret.get("Secret", "token")["data"] == {"a": encoded("wrong")}
        revert_all(app)
        assert "shop/DaemonSet/reader" in result(app, outcome.run.id)["groups"]
    assert secret.get("Secret", "token")["data"] == {"a": encoded(VALUE)}


@pytest.mark.slow
def test_a_changed_secret_is_restored_without_the_ledger(secret: Shop) -> None:
    with secret.app() as app:
        assert run_monkey(app, "some").taken
    secret.lose_ledger()
    assert revert_command.revert("", every=True, config=secret.config, reason="a test") == 0
    (only,) = secret.server.objects("Secret", "shop")
    assert only["data"] == {"a": encoded(VALUE)}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
def test_the_value_of_a_secret_is_told_nowhere(
    secret: Shop, capfd: pytest.CaptureFixture[str], caplog: pytest.LogCaptureFixture
) -> None:
    """Not in the ledger, its files, the log, notifications, the output of commands, or any other object."""
    outputs: list[str] = []
    with receiver() as webhook:
        on_phases = "[intended, injected, observed, reverted, judged]"
        secret.config.write_text(
            f"{secret.config.read_text()}notices:\n"
            f"  - {{use: apprise, on: {on_phases}, with: {{urls: ['{webhook.url()}']}}}}\n"
        )
        log.configure()
        loaded = read_config(secret.config)
        with (
            start_monitoring(loaded, log.log_event) as monitoring,
            open_context(loaded, listener=monitoring.handle) as context,
            build_app(context, start_watchdog=secret.start_watchdog) as app,
        ):
            context.lease.acquire()
            with monitoring.watching(build_agent(app), app):
                outcome = app.engine.fire(app.monkeys_by_name["some"], NOON)
                outputs += [str(outcome), files(secret), json.dumps(other_objects(secret))]
                for words in (["status"], ["plan"], ["audit", "--json"], ["check"], ["why", "secret shop/token"]):
                    outputs.append(run_simian(*words, "-c", str(secret.config), cwd=secret.folder).stdout)
                revert_all(app)
                result(app, outcome.run.id)
            assert outcome.taken
        outputs += [files(secret), json.dumps(webhook.got), caplog.text, *capfd.readouterr()]
        assert len(webhook.got) >= 4
    assert "secret-fault" in outputs[1]
    for text in outputs:
        assert VALUE not in text
        assert encoded(VALUE).rstrip("=") not in text


def files(shop: Shop) -> str:
    """Return everything that was written to files."""
    paths = [path for path in shop.folder.rglob("*") if path.is_file() and "beat" not in path.name]
    with closing(sqlite3.connect(shop.folder / "simian.db")) as ledger:
        rows = list(ledger.iterdump())
    return "\n".join([*rows, *(path.read_bytes().decode("latin-1") for path in paths)])


def other_objects(shop: Shop) -> list[Json]:
    """Return all objects but the backup of the value."""
    kinds = ("Secret", "ConfigMap", "Event", "Pod", "Lease", "Deployment", "Namespace")
    return [o for kind in kinds for o in shop.server.objects(kind) if "-kept-" not in o["metadata"]["name"]]


@pytest.mark.slow
def test_what_a_fault_creates_is_deleted_even_without_the_ledger(shop: Shop) -> None:
    def hogs() -> list[Json]:
        return [pod for pod in shop.server.objects("Pod", "shop") if marks.is_marked(pod)]

    shop.configure(monkey("some", "cpu-hog", select="{labels: app=web}", hold="1h"), cluster="hog_image: 'ours:1'")
    with shop.app() as app:
        outcome = run_monkey(app, "some")
        assert outcome.taken, denials(outcome)
        assert [pod["spec"]["containers"][0]["image"] for pod in hogs()] == ["ours:1"]
        (held,) = app.fault_holder.active.open()
        assert not app.fault_holder.objection(held), "what it created needs no consent"
        shop.label("Pod", outcome.taken[0].fault.target.name, OPT_OUT, "true")
        assert OPT_OUT in app.fault_holder.objection(held).text
    shop.lose_ledger()
    with shop.app() as app:
        assert app.recovery.recover() == 1
        finish(app)
    assert shop.server.settle(60)
    assert hogs() == []
