"""Faults and halts for the console to show."""

from datetime import timedelta

from simian_army.app.build import App
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.fault_events import fault_json
from simian_army.core.model.entities import Fault, Halt, Target
from tests.stories.shop import (
    Shop,
    run_monkey,
)


def halt_of(shop: Shop) -> Halt | None:
    with open_context(read_config(shop.config)) as context:
        return context.ledger.halted()


TWO_AT_ONCE = "cooldown: 0s, max_percent: 100, per_group: 2"


def cordon(shop: Shop, app: App, *nodes: str) -> list[str]:
    """Have each node cordoned by a run of its own, and return these."""
    ids = [shop.get("Node", node)["metadata"]["uid"] for node in nodes]
    runs = [run_monkey(app, "nodes", hour, only=uid).run.id for hour, uid in enumerate(ids)]
    assert shop.cordoned() == list(nodes)
    return runs


WEB = Target("kubernetes", "pod", "1", "web-1", "shop", "shop/Deployment/web", None, {})


def record(app: App, target: Target, *later: tuple[Phase, dict[str, object]], **intent: object) -> None:
    """Write a fault of one minute into the ledger, as an agent would, and let the lease go."""
    context = app.context
    now = app.context.clock.now()
    run = Run(f"run-{target.name}", "monkey", now, "")
    fault = Fault("a-fault", target, {}, {}, timedelta(minutes=1))
    data = {**fault_json(fault, now + fault.hold), **intent}
    context.ledger.append(context.event_factory.create(Phase.INTENDED, run, target, key="", **data))
    context.ledger.append(*(context.event_factory.create(each, run, target, key="", **more) for each, more in later))
    context.lease.release()


INJECTED = (Phase.INJECTED, dict[str, object]())
REVERTED = (Phase.REVERTED, dict[str, object]())
