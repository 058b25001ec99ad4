"""The fallback halt follows the chart's own ConfigMap, whatever else carries its label."""

import pytest

from tests.cli.kubectl.laptop import agent_pod

pytestmark = [pytest.mark.slow, pytest.mark.real_date]

WATCHDOG = agent_pod("watchdog", is_running=False) | {
    "spec": {"volumes": [{"name": "config", "configMap": {"name": "army-config"}}]}
}


def configmap(name, created, text):
    return {"metadata": {"name": name, "creationTimestamp": created}, "data": {"simian.yaml": text}}


@pytest.mark.parametrize(
    ("pods", "other"),
    [
        ([WATCHDOG], configmap("a-config", "2026-01-01T00:00:00Z", "halt: {configmap: other}")),
        ([], configmap("a-config", "2026-03-01T00:00:00Z", "halt: {configmap: other}")),
        ([], configmap("a-copy", "2026-01-01T00:00:00Z", "halt: [")),
    ],
    ids=["not mounted", "newer", "older copy"],
)
def test_second_configmap_does_not_redirect_the_halt(laptop, pods, other):
    own = configmap("army-config", "2026-02-01T00:00:00Z", "halt: {configmap: stop}")
    laptop.set_cluster(pods=pods, configmaps=[other, own])
    assert laptop.run("halt").returncode == 0
    (annotate,) = laptop.calls("annotate")
    assert "stop" in annotate
