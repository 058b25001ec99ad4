"""The annotation that identifies an active fault as a test, and explains how to stop it."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

from simian_army.core.model.entities import Target
from simian_army.core.model.spared_days import about_fault, stop_command
from simian_army.core.util.printed_commands import EMBEDDED, Destination, set_destination
from tests.safety.scenes import instance, node, pod

END = datetime(2026, 12, 22, 16, 5, 30, tzinfo=UTC)


def about(target: Target, end: datetime = END, zone: str = "UTC") -> list[str]:
    command = stop_command(ZoneInfo(zone), target, timedelta(minutes=10), end)
    return about_fault("shop-eu", "abcdefgh27", "node-cordon", end, command).splitlines()


def test_it_says_that_this_is_a_test_how_to_stop_it_and_who_runs_it() -> None:
    assert about(node()) == [
        "Simian Army test. To stop it for today:",
        "kubectl annotate node n1 simian-army/spare-on=2026-12-22 --overwrite",
        "node-cordon until 2026-12-22 16:05:30 UTC, injected by fleet shop-eu, run abcdefgh27",
    ]


def test_kubectl_describe_does_not_cut_the_command() -> None:
    assert "--overwrite" in "\n".join(about(pod("web-7d4b9c6f5-x2x4z")))[:140]


def test_a_fault_over_midnight_is_stopped_before_and_after_it() -> None:
    assert "spare-on=2026-12-22,2026-12-23 " in about(node(), END.replace(hour=23, minute=5), "Europe/Berlin")[1]


def test_the_command_is_for_the_cluster_in_which_it_is_read() -> None:
    set_destination(Destination(context="prod eu"))
    assert about(node())[1].startswith("kubectl annotate node n1 ")
    set_destination(Destination(context=EMBEDDED))
    assert about(node())[1].startswith(f"kubectl --context {EMBEDDED} annotate "), "no real cluster has this node"


def test_without_a_command_it_still_says_what_it_is() -> None:
    assert about(instance())[0] == "Simian Army test."
