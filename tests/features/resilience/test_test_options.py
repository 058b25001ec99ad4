"""A test's options survive being stored for the agent, and being printed as a command."""

import shlex

import pytest
from msgspec import structs

from simian_army.core.model.resilience.experiments import Conditions, Experiment
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions.resolution import resolve
from simian_army.features.resilience.actions.retests import plan_retests
from simian_army.features.resilience.cli.options import GROUPS
from simian_army.features.resilience.planning.command_line import format_command
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.parameters import decode_options, encode_options
from simian_army.features.resilience.planning.selected_tests import selected_tests

TYPED = TestOptions(
    workload="shop/web",
    request=["/a", "POST /o?k=1 {}"],
    successor=["/old=/new"],
    max_writes=9,
    port="http",
    header={"X-Key": "hunter2"},
    secret_header=["X-Token=login/token"],
    dependency=["a:1"],
    optional=["b"],
    required=["c"],
    only=["shutdown"],
    experiment=["pile-up"],
    outage=180.0,
    drain=5.0,
    fail_fast=True,
)
STORED = {
    "attended": True,
    "only": ["shutdown", "dependency"],
    "experiments": ["pile_up"],
    "request": "/a",
    "requests": ["POST /o?k=***", "/new"],
    "successors": {"/old": "/new"},
    "payloads": {"POST /o?k=***": "/o?k=1 e30="},
    "max_writes": 9,
    "port": "http",
    "headers": {"X-Key": "hunter2"},
    "secret_headers": ["X-Token=login/token"],
    "dependencies": ["a:1"],
    "optional": ["b"],
    "required": ["c"],
    "outage": 180.0,
    "drain": 5.0,
    "fail_fast": True,
}


def test_options_are_stored_under_the_released_keys():
    assert encode_options(resolve(TYPED)) == STORED
    assert encode_options(resolve(TestOptions(workload="shop/web"))) == {"attended": True}


def test_the_agent_reads_the_same_options():
    assert decode_options(STORED) == replace(resolve(TYPED), workload="", request=(), successor=())


def test_a_configured_experiment_leaves_the_other_tests_selected():
    options = decode_options({"experiments": ["hang"], "headers": None})
    assert options == TestOptions(experiment=["hang"])
    assert "shutdown" in options.tests


@pytest.mark.parametrize("group", GROUPS)
@pytest.mark.registry
def test_every_option_has_a_field(group):
    assert set(group.__annotations__) <= {field.name for field in structs.fields(TestOptions)}


def test_a_printed_command_has_placeholders():
    words = shlex.split(format_command(resolve(TYPED)))
    assert {"X-Key: VALUE", "POST /o?k=*** BODY", "180"} <= set(words)
    assert not any("hunter2" in word or "e30=" in word for word in words)


def retest_of(route, options):
    unsettled = [Experiment("hang", (route,), conditions=Conditions(declared="optional", outage=60.5))]
    (retest,) = plan_retests(ResilienceTest("dependency", "a"), unsettled, resolve(options), ResilienceSettings())
    return retest.command


def test_a_retest_keeps_the_options_that_an_experiment_does_not_record():
    command = retest_of("/a?token=1", replace(TYPED, no_publish=True, as_json=True))
    assert command.startswith(
        "simian test shop/web --request '/a?token=1' --max-writes 9 --port http --optional a:1 --only dependency "
        "--outage 60.5 --secret-header X-Token=login/token --no-publish"
    )


def test_a_stored_route_cannot_become_an_option():
    assert retest_of("--report=/etc/passwd", TYPED) == ""


def test_dependency_of_a_shutdown_test_is_not_a_missing_test():
    assert selected_tests(["shutdown"], ["redis:6379"]) == ("shutdown",)
