"""If a fault's mark is removed or its target is edited, no false revert is reported, and the repair is printed."""

import json
import shlex

import pytest

from simian_army.cli.status import status
from simian_army.core.events.event import Phase
from simian_army.core.model import marks
from simian_army.core.model.reasons import Code, Reason, read_reason
from simian_army.engine.revert import HEAD_START, STUCK_AFTER
from tests.stories.shop import (
    CORDON_NODES,
    OPT_IN,
    events,
    monkey,
    open_shop,
    revert_all,
    run_monkey,
    skip_time,
    workload,
)
from tools.cluster.waiting import until


@pytest.fixture
def zone(tmp_path):
    names = {f"n{number}": {"topology.kubernetes.io/zone": name} for number, name in enumerate("aabbcc", 1)}
    nodes = [
        {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}}
        for name, labels in names.items()
    ]
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
    with open_shop(
        tmp_path, [*nodes, namespace, workload("Deployment", "web", {OPT_IN: "enabled"}, replicas=6)]
    ) as shop:
        yield shop


def remove_mark(shop, node):
    shop.change("Node", node, {"metadata": {"labels": {marks.LABEL: None}, "annotations": {marks.ANNOTATION: None}}})


def stuck_message(shop):
    return next((event["message"] for event in shop.server.objects("Event") if event["reason"] == "FaultStuck"), "")


def follow(shop, text):
    """Apply the `kubectl label node` command in a text."""
    *nodes, label = shlex.split(text[text.index("label node ") :].splitlines()[0])[2:]
    for node in nodes:
        shop.label("Node", node, *label.split("="))


def printed(shop, capsys, *, as_json=False):
    capsys.readouterr()
    status(config=shop.config, as_json=as_json)
    return capsys.readouterr().out


@pytest.mark.slow
def test_overdue_revert_shows_the_watchdogs_error(shop, capsys):
    shop.configure(CORDON_NODES)
    with shop.app(watchdog=True) as app:
        run_monkey(app, "nodes")
    (node,) = shop.cordoned()
    remove_mark(shop, node)
    (fault,) = json.loads(printed(shop, capsys, as_json=True))["open"]
    assert (fault["overdue"], fault["watchdog_error"]) == (False, "")

    def is_stuck():
        shop.clock.passed += 600
        return stuck_message(shop)

    shop.start_watchdog()
    until("the watchdog's Event", is_stuck, 60)
    (fault,) = json.loads(printed(shop, capsys, as_json=True))["open"]
    text = printed(shop, capsys)
    assert fault["overdue"] and node in fault["watchdog_error"]
    assert fault["watchdog_error"] in " ".join(text.split())
    assert "overdue" in text and "in time" not in text
    assert f"label node {node} {marks.LABEL}=true" in text

    follow(shop, stuck_message(shop))
    shop.clock.passed += 60
    until("the node to be uncordoned", lambda: not shop.cordoned(), 60)


def test_event_of_a_zone_names_the_node_that_lost_its_mark(zone):
    zone.configure(monkey("nodes", "zone-outage", select="{names: [n1]}", hold="1h"))
    with zone.app() as app:
        (taken,) = run_monkey(app, "nodes").taken
        (other,) = set(zone.cordoned()) - {taken.fault.target.name}
        remove_mark(zone, other)
        skip_time(zone, app, 3600)
        for _ in range(STUCK_AFTER):
            app.fault_holder.tick()
            skip_time(zone, app, 120)
        until("the Event", lambda: stuck_message(zone), 30)
        assert zone.cordoned() == [other]
        follow(zone, stuck_message(zone))
        until("the revert", lambda: app.fault_holder.tick() or not zone.cordoned(), 30)
    assert zone.cordoned() == []


@pytest.mark.slow
def test_own_revert_without_a_mark_is_not_credited_to_others(shop):
    shop.configure(monkey("nodes", "node-taint", hold="1h"))
    with shop.app() as app:
        (taken,) = run_monkey(app, "nodes").taken
        remove_mark(shop, taken.fault.target.name)
        for _ in range(3):
            skip_time(shop, app, 5)
            app.fault_holder.tick()
        (reverted,) = events(app, Phase.REVERTED)
    assert read_reason(reverted.data, "why").code is Code.MARK_REMOVED
    assert not shop.get("Node", taken.fault.target.name)["spec"].get("taints")


def scale_down_and_remove_mark(shop, app):
    """Scale web down to 2 replicas, and remove the mark. Return the fault's state in this process."""
    run_monkey(app, "fewer")
    (open_fault,) = app.fault_holder.active.faults.values()
    unmarked = {"labels": {marks.LABEL: None}, "annotations": {marks.ANNOTATION: None}}
    shop.change("Deployment", "web", {"metadata": unmarked})
    return open_fault


@pytest.fixture
def scaled(shop):
    shop.label("Deployment", "web", OPT_IN, "enabled")
    shop.configure(monkey("fewer", "scale-down, params: {to: 2}", select="{names: [web]}", hold="1h"))
    return shop


def replicas(shop):
    return shop.get("Deployment", "web")["spec"]["replicas"]


def try_revert(app, open_fault):
    """Request a revert, and wait until that attempt has failed."""
    failures = open_fault.tries
    app.fault_holder.end("", "the test is over")
    until("a failed revert", lambda: app.fault_holder.tick() or open_fault.tries > failures, 30)


def test_injector_restores_a_field_without_its_mark(scaled):
    original = replicas(scaled)
    with scaled.app() as app:
        scale_down_and_remove_mark(scaled, app)
        revert_all(app)
        assert len(events(app, Phase.REVERTED)) == 1
    assert replicas(scaled) == original


@pytest.mark.slow
@pytest.mark.parametrize("doubt", ["adopted", "retried", "watchdog due", "paused"])
def test_field_without_its_mark_is_kept_if_a_revert_may_have_preceded(scaled, doubt):
    with scaled.app() as app:
        open_fault = scale_down_and_remove_mark(scaled, app)
        open_fault.is_adopted = doubt == "adopted"
        if doubt == "retried":
            with scaled.refusing("PATCH", "deployments"):
                try_revert(app, open_fault)
        if doubt == "watchdog due":
            skip_time(scaled, app, 3600 + HEAD_START)
        if doubt == "paused":
            app.fault_holder.end("", Reason(Code.CONSENT_UNCHECKED, "the agent was unresponsive"))
        try_revert(app, open_fault)
    assert replicas(scaled) == 2
