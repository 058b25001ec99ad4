"""How a test container's unexpected exit is classified."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from simian_army.core.util.clock import SystemClock
from simian_army.core.util.conversion import convert
from simian_army.features.resilience.harness.messages import REFUSE, Step
from simian_army.features.resilience.replica import Setup
from simian_army.features.resilience.replicas.compose.engine import State
from simian_army.features.resilience.replicas.compose.replica import RunningContainer
from simian_army.features.resilience.replicas.local.replica import Host
from tests.features.resilience.compose.recorded import Shop

TIME = "2027-01-04T10:00:00Z"


def exit_during_outage(planned, **inspected):
    """Return a replica whose container has exited with these fields in `docker inspect`."""
    state = convert({"Status": "exited", "StartedAt": TIME, "FinishedAt": TIME, **inspected}, State)
    host = Host(SystemClock(), Path("log"), print)
    progress = SimpleNamespace(wait=lambda _: False)
    replica = RunningContainer(planned, Setup(Step()), SimpleNamespace(name="test"), host, progress)
    replica._container = SimpleNamespace(has_exited=True, final_state=lambda: state, last_lines=list)
    replica._write_step(Step(mode=REFUSE))
    replica.wait_until(replica.restarts, 5)
    return replica


@pytest.mark.parametrize(("is_out_of_memory", "cause"), [(True, "exit"), (False, "unknown")])
def test_running_out_of_memory_is_the_services_own_exit(is_out_of_memory, cause):
    replica = exit_during_outage(Shop().plan(), ExitCode=137, OOMKilled=is_out_of_memory)
    assert replica.last_restart().cause == cause


@pytest.mark.parametrize(
    ("settings", "code", "warns"),
    [
        ({"restart": "on-failure:3"}, 0, True),
        ({"deploy": {"restart_policy": {"condition": "on-failure"}}}, 0, True),
        ({"restart": "on-failure"}, 1, False),
        ({"restart": "unless-stopped"}, 0, False),
    ],
)
def test_worker_that_its_policy_leaves_down_gets_a_warning(settings, code, warns):
    shop = Shop()
    shop.stop("web")
    shop.web.update(settings)
    assert bool(exit_during_outage(shop.plan(job="./submit"), ExitCode=code).warnings) is warns
