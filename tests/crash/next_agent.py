"""Recover from a crash, as the next agent does."""

from simian_army.app.build import App
from simian_army.core.events.event import Phase
from tests.crash.points import Point
from tools.cluster.waiting import until


def recover(app: App, point: Point) -> list[Phase]:
    """Start the next agent, and end the fault if that holds it on. Return the events of the fault."""
    app.fault_holder.start()
    assert app.recovery.recover() == (point.begun and not point.ended)
    assert app.recovery.recover() == 0, "a second look finds nothing more"
    if point.adopted:
        app.fault_holder.end("", "the test ends it")
    until("the fault to end", lambda: not app.fault_holder.active.open())
    assert app.context.ledger.verify() == []
    phases = [event.phase for event in app.context.ledger.query() if event.target]
    assert phases.count(Phase.INTENDED) == point.begun
    return phases
