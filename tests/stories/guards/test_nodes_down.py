"""Node faults yield to outages, upgrades and reboots that are already under way."""

from contextlib import contextmanager, nullcontext

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.model.reasons import Code
from tests.stories.failures import simian
from tests.stories.shop import OPT_IN, denials, events, monkey, open_shop, run_monkey, skip_time, workload
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow

KURED = "weave.works/kured-reboot-in-progress"
HELD_BY_A1 = '{"nodeID": "a1", "metadata": {"unschedulable": true}, "created": "2026-11-23T12:00:00Z", "TTL": 0}'
CORDONED = {"spec": {"unschedulable": True}}


def with_readiness(status):
    return {"status": {"conditions": [{"type": "Ready", "status": status}]}}


def cordoned_with(taint):
    return {"spec": {"unschedulable": True, "taints": [{"key": taint, "effect": "NoSchedule"}]}}


def node(name, state=None):
    labels = {"topology.kubernetes.io/zone": name[0], OPT_IN: "enabled"}
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}, **(state or {})}


@pytest.fixture
def shop(tmp_path):
    """Three zones of two empty nodes."""
    with open_shop(tmp_path, [node(name) for name in ("a1", "a2", "b1", "b2", "c1", "c2")]) as shop:
        yield shop


def configure(shop, fault="node-drain", safety=""):
    budget = "cooldown: 0s, max_percent: 100, concurrent: 9, per_group: 9, per_hour: 9, per_day: 9"
    shop.configure(monkey("nodes", fault, hold="20s"), safety=safety, budget=budget)


def run_on(shop, app, name="a1", hour=0):
    return run_monkey(app, "nodes", hour, only=shop.get("Node", name)["metadata"]["uid"])


def denying(shop, fault="node-drain", safety=""):
    configure(shop, fault, safety)
    with shop.app(dry_run=True) as app:
        return denials(run_on(shop, app)).keys()


@pytest.mark.parametrize("fault", ["node-cordon", "node-drain", "node-taint", "zone-outage"])
def test_two_nodes_down_deny_the_fault(shop, fault):
    shop.create(node("d1", CORDONED), node("d2", with_readiness("Unknown")))
    assert denying(shop, fault) == {"nodes"}


def test_one_node_may_be_down(shop):
    shop.create(node("d1", CORDONED))
    assert not denying(shop)


def test_setting_raises_the_limit(shop):
    shop.create(node("d1", CORDONED), node("d2", CORDONED))
    assert not denying(shop, safety="max_nodes_down_percent: 25")


@pytest.mark.parametrize(
    "taint", ["ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted", "node-role.kubernetes.io/control-plane"]
)
def test_leaving_and_control_plane_nodes_do_not_count(shop, taint):
    shop.create(node("d1", cordoned_with(taint)), node("d2", cordoned_with(taint)))
    assert not denying(shop)


@pytest.mark.parametrize(("minutes", "guards"), [(14, set()), (16, {"nodes"})])
def test_joining_nodes_count_only_if_they_never_get_ready(shop, minutes, guards):
    shop.create(node("d1", with_readiness("False")), node("d2", with_readiness("False")))
    shop.clock.passed += minutes * 60
    assert denying(shop) == guards


def test_our_cordons_are_no_outage_but_leave_one_node(shop):
    configure(shop, "node-cordon")
    with shop.app() as app:
        for hour, name in enumerate(("a1", "a2", "b1", "b2", "c1")):
            assert not denials(run_on(shop, app, name, hour))
        assert denials(run_on(shop, app, "c2", 5)).keys() == {"nodes"}


def test_only_zone_is_never_drained(shop):
    for name in ("b1", "b2", "c1", "c2"):
        shop.label("Node", name, "topology.kubernetes.io/zone", "a")
    assert denying(shop, "zone-outage, params: {max_percent: 100}") == {"nodes"}


@pytest.mark.parametrize("fault", ["node-drain", "zone-outage"])
def test_node_that_awaits_a_reboot_is_not_cordoned(shop, fault):
    shop.annotate("Node", "a1", KURED, "2026-11-23T12:00:00Z")
    assert denying(shop, fault) == {fault}


def set_lock(shop, lock):
    """Install kured, with this lock. None of its pods is scheduled."""
    kured = workload("DaemonSet", "kured", {})
    kured["metadata"] |= {"namespace": "kube-system", "annotations": {"weave.works/kured-node-lock": lock}}
    kured["spec"]["template"]["spec"]["nodeSelector"] = {"nowhere": "true"}
    shop.create(kured)


@contextmanager
def awaiting_reboot(shop, fault="node-cordon"):
    """Inject a fault on a1, which kured then annotates. Yield a function that tries to revert it."""
    configure(shop, fault)
    with shop.app() as app:
        run_on(shop, app)
        (held,) = app.fault_holder.active.held()
        shop.annotate("Node", "a1", KURED, "2026-11-23T12:00:00Z")
        yield lambda: app.engine_context.kinds[fault].revert(held.fault, held.mark)


@pytest.mark.parametrize(
    ("lock", "waits"),
    [
        (None, False),
        ('{"nodeID": "b1"}', False),
        ('{"maxOwners": 2, "locks": []}', False),
        (HELD_BY_A1, True),
        ('{"maxOwners": 2, "locks": [{"nodeID": "b1"}, {"nodeID": "a1"}]}', True),
        ("not JSON", True),
    ],
)
def test_revert_waits_only_while_the_lock_may_name_the_node(shop, lock, waits):
    if lock:
        set_lock(shop, lock)
    with awaiting_reboot(shop) as revert:
        assert revert().holds is not waits
        assert bool(shop.cordoned()) is waits


@pytest.mark.parametrize("fault", ["node-cordon", "zone-outage"])
@pytest.mark.parametrize("is_readable", [True, False])
def test_revert_waits_for_at_most_half_an_hour(shop, fault, is_readable):
    set_lock(shop, HELD_BY_A1 if is_readable else '{"nodeID": "b1"}')
    with awaiting_reboot(shop, fault) as revert, nullcontext() if is_readable else shop.refusing("/daemonsets"):
        for minutes in (15, 15):
            assert revert().code is Code.REVERT_POSTPONED
            shop.clock.passed += 60 * minutes
        assert revert().holds
        assert not shop.cordoned()
        assert shop.get("Node", "a1")["metadata"]["annotations"].keys() == {KURED}


@pytest.mark.parametrize("fault", ["node-cordon", "node-drain", "zone-outage"])
def test_revert_waits_for_kured(shop, fault):
    set_lock(shop, HELD_BY_A1)
    configure(shop, fault)
    with shop.app(watchdog=True) as app:
        run_on(shop, app)
        shop.annotate("Node", "a1", KURED, "2026-11-23T12:00:00Z")
        app.fault_holder.end("", "the test is over")
        until(
            "the reason",
            lambda: app.fault_holder.tick() or "kured reboots" in simian(shop, "status", "--json").stdout,
            30,
        )
        assert shop.cordoned() == ["a1"]
        assert not events(app, Phase.REVERTED, Phase.STUCK)

        shop.annotate("Node", "a1", KURED, None)
        until("the revert", lambda: app.fault_holder.tick() or events(app, Phase.REVERTED), 30)
    assert not shop.cordoned()


def test_kured_may_cordon_a_node_that_a_zone_has_released(shop):
    set_lock(shop, '{"maxOwners": 2, "locks": [{"nodeID": "a1"}, {"nodeID": "a2"}]}')
    configure(shop, "zone-outage")
    with shop.app() as app:
        run_on(shop, app)
        (held,) = app.fault_holder.active.held()
        kind = app.engine_context.kinds["zone-outage"]
        shop.annotate("Node", "a1", KURED, "2026-11-23T12:00:00Z")
        assert kind.revert(held.fault, held.mark).code is Code.REVERT_POSTPONED

        shop.annotate("Node", "a1", KURED, None)
        shop.change("Node", "a2", {"metadata": {"annotations": {KURED: "2026-11-23T12:05:00Z"}}, **CORDONED})
        assert kind.revert(held.fault, held.mark).holds
    assert shop.cordoned() == ["a2"]


def test_watchdog_and_recovery_wait_for_kured(shop):
    set_lock(shop, HELD_BY_A1)
    configure(shop, "node-cordon")
    with shop.app(watchdog=True) as app:
        run_on(shop, app)
        shop.annotate("Node", "a1", KURED, "2026-11-23T12:00:00Z")
        shop.clock.passed += 26  # the agent never ticks again
        until("the watchdog's reason", lambda: "kured reboots" in simian(shop, "status", "--json").stdout, 30)
        shop.stop_watchdogs()
    with shop.app() as app:
        app.recovery.recover()
        skip_time(shop, app, 1)
        assert shop.cordoned() == ["a1"]

        shop.annotate("Node", "a1", KURED, None)
        until("the revert", lambda: app.fault_holder.tick() or not shop.cordoned(), 30)
