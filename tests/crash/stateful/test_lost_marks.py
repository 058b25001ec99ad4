"""What happens to a held fault when a tenant removes its mark. Random histories rarely get this far."""

from contextlib import closing

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.model import marks
from tests.crash.stateful.expectations import has_effect
from tests.crash.stateful.simulation import Simulation
from tests.crash.stateful.tenant import change_mark

pytestmark = pytest.mark.slow


@pytest.fixture(params=["cordon", "resize"])
def kind(request):
    return request.param


@pytest.fixture
def simulation(kind):
    """A fleet that holds a fault on two nodes. The model must have no objection at the end."""
    with closing(Simulation()) as simulation:
        simulation.repair_all()
        simulation.fire(kind)
        yield simulation
        assert [*simulation.problems(), *simulation.leftovers()] == []


def affected(simulation, kind):
    return [node for node in simulation.server.nodes.values() if has_effect(node, kind)]


def open_phases(simulation):
    return [phase for _, phase in simulation.ledger.open_faults()]


@pytest.mark.parametrize("label", [True, False], ids=["label", "annotation"])
def test_half_a_mark_is_enough(simulation, kind, label):
    simulation.tenant.remove_mark(affected(simulation, kind)[0], label=label, annotation=not label)
    simulation.stop_agent()
    assert affected(simulation, kind) == []
    assert open_phases(simulation) == []


@pytest.mark.parametrize("kind", ["cordon"])
def test_a_cordon_without_a_mark_is_stuck(simulation, kind):
    node = affected(simulation, kind)[0]
    simulation.tenant.remove_mark(node, label=True, annotation=True)
    simulation.stop_agent()
    simulation.repair()
    assert affected(simulation, kind) == [node]
    assert open_phases(simulation) == [Phase.STUCK]


@pytest.mark.parametrize("kind", ["resize"])
def test_a_field_without_a_mark_is_restored_by_its_injector(simulation, kind):
    simulation.tenant.remove_mark(affected(simulation, kind)[0], label=True, annotation=True)
    simulation.stop_agent()
    assert affected(simulation, kind) == []
    assert open_phases(simulation) == []


def test_a_stuck_fault_is_reverted_once_it_is_marked_again(simulation, kind):
    node = affected(simulation, kind)[0]
    simulation.tenant.remove_mark(node, label=True, annotation=True)
    simulation.kill_agent()
    simulation.repair()
    assert affected(simulation, kind) == [node]
    simulation.tenant.write_mark(node, "")
    simulation.pass_time(40)
    assert affected(simulation, kind) == []
    assert open_phases(simulation) == []


@pytest.mark.parametrize("kind", ["resize"])
def test_a_plug_in_is_stuck_under_the_mark_of_another_fleet(simulation, kind):
    node = affected(simulation, kind)[0]
    simulation.tenant.write_mark(node, change_mark(marks.mark_text(node), "fleet", "theirs"))
    simulation.stop_agent()
    simulation.repair()
    assert affected(simulation, kind) == [node]
    assert open_phases(simulation) == [Phase.STUCK]
