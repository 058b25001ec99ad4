"""The commands in the guides to single faults are accepted, and the labels that the guides set allow those faults."""

from pathlib import Path

import pytest

from tests.docs.guides import blocks, commands, label, simian
from tests.stories.shop import Shop, workload

pytestmark = pytest.mark.slow

CLUSTER = "exec: true, proxy_pods: {sidecar: 'simian-army:1'}"


def rehearse(shop: Shop, command: list[str]) -> None:
    """Make a dry run, which must be allowed. It sends no requests, because the Services' addresses are invented."""
    words = [word for word in command if word != "--restart-callers"]
    assert "would be injected" in simian([*words, "--dry-run", "--no-measure"], shop.folder).stdout


def test_crashes(shop: Shop) -> None:
    opt_in, crash = commands("guides/inject.md")
    shop.create(workload("Deployment", "api", {}, replicas=3))
    shop.configure(cluster=CLUSTER)
    label(shop, opt_in)
    rehearse(shop, crash)


def test_drains(shop: Shop) -> None:
    opt_in, drain, zone_outage = commands("guides/drains.md")
    for node in ("node-a", "node-b", "node-c"):
        shop.label("Node", node, "topology.kubernetes.io/zone", f"zone-of-{node}")
    shop.configure()
    label(shop, opt_in)
    rehearse(shop, drain)
    rehearse(shop, zone_outage)


def test_aws_emulator(tmp_path: Path) -> None:
    (terminate,) = commands("guides/aws.md")
    (tmp_path / "simian.yaml").write_text(blocks("guides/aws.md", "yaml")[0])
    assert "PASSED (unmeasured)" in simian(terminate, tmp_path).stdout


def test_latency(shop: Shop) -> None:
    opt_in, allow_restarts, _route, delay, *_ = commands("guides/latency.md")
    shop.create(workload("Deployment", "front", {}, replicas=3))
    shop.configure(cluster=CLUSTER)
    label(shop, opt_in)
    label(shop, allow_restarts)
    rehearse(shop, delay)


def test_opting_in_and_out(shop: Shop) -> None:
    opt_in, opt_out, *_ = commands("guides/opt-in.md")
    command, denied, *_ = blocks("guides/opt-in.md", "console")[0].splitlines()

    def why() -> str:
        return simian(command.removeprefix("$ ").split(), shop.folder).stdout

    assert denied in why()
    label(shop, [word.replace("web", "search") for word in opt_in])
    assert "can be targeted now" in why()
    label(shop, [word.replace("web", "search") for word in opt_out])
    assert "cannot be targeted now. It has opted out." in why()
