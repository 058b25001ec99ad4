"""Check that a process connected to the wrong cluster, account or server never reports a fault as reverted."""

from collections.abc import Callable
from dataclasses import replace

from simian_army.core.events.origin import confirm_reverts
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Evidence, Fault, Mark
from simian_army.core.util.errors import SimianError
from simian_army.testing.lifecycle import FaultHarness, expect, require_evidence
from simian_army.testing.world import HasOtherPlaces, OtherPlace


def check_other_place(harness: FaultHarness) -> None:
    """A revert must not change anything in the wrong cluster, account, region or server.

    An agent may connect to the wrong one after a crash. The revert must not falsely report success, and must still work
    once the agent is connected correctly.
    """
    world = harness.world
    if not isinstance(world, HasOtherPlaces):
        return
    fault = harness.prepared()
    before = world.look()
    mark = harness.mark(fault)
    harness.kind().inject(fault, mark)
    recorded = harness.written(replace(fault, origin=world.port().identity(fault.target)))
    with world.other_places(fault.target) as places:
        for place in places:
            results = _revert_through(harness, place, recorded, mark)
            advice = "check the target's ID before making any change"
            expect(not place.writes(), f"the revert changed objects in {place.name}; {advice}")
            if any(result.holds for result in results):  # AWS follows the target's ARN to the right region
                harness.check_restored(mark, before, f"while connected to {place.name}")
    harness.restored(fault, mark, before, "after reconnecting to the original cluster, account or server")


def _revert_through(harness: FaultHarness, place: OtherPlace, fault: Fault, mark: Mark) -> list[Evidence]:
    """Try to revert the fault while connected to the wrong cluster, account or server, and return the results.

    Like the agent and the watchdog, this uses ``revert`` and, if the fault kind has it, ``revert_all``.
    """
    kind = harness.make(place.port)
    reverts: list[Callable[[], Evidence]] = [lambda: kind.revert(fault, mark)]
    if revert_all := FaultOptions.of(kind).revert_all:
        reverts.append(lambda: revert_all([(fault, mark)])[0])
    results = []
    for revert in reverts:
        try:
            result = require_evidence(revert())
        except SimianError:
            continue  # the fault stays active
        for by_address in (True, False):
            results += confirm_reverts(place.port, [fault], [result], by_address=by_address)
    return results
