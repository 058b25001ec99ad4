"""In a pod of the chart, suggested commands use the plug-in."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.core.util.printed_commands import (
    CHART_CONFIG,
    CONTEXT,
    Destination,
    as_called,
    simian,
    thread_destination,
    without_context,
)


@pytest.fixture(autouse=True)
def in_agents_pod(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("SIMIAN_NAMESPACE", "simian-army")
    with thread_destination(Destination(CHART_CONFIG, CONTEXT)):
        yield


def test_commands_name_the_cluster_and_no_file() -> None:
    assert simian("why {}", "shop/web") == "kubectl simian --context CONTEXT why shop/web"
    assert without_context(simian("status")) == "kubectl simian status"


def test_commands_name_another_fleet_namespace(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SIMIAN_NAMESPACE", "chaos")
    assert simian("status") == "kubectl simian --context CONTEXT --fleet-namespace chaos status"


def test_commands_in_a_sentence_are_rewritten_unless_the_plug_in_refuses_them() -> None:
    assert as_called("`simian resume` or `simian init`") == "`kubectl simian --context CONTEXT resume` or `simian init`"


def test_an_agent_that_the_chart_did_not_install_names_its_file() -> None:
    with thread_destination(Destination(Path("/srv/simian.yaml"), CONTEXT)):
        assert simian("status") == "simian status -c /srv/simian.yaml"
