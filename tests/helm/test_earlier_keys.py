"""The chart gives earlier fleet keys only to the pods that read the ledger, and keeps them out of its ConfigMap."""

import pytest

from tests.helm.chart import CHART, FULL, KEY, RELEASE, Helm, of_kind

pytestmark = pytest.mark.real

OLD = "0dd" * 8


def pod_template(made: list[dict], component: str) -> dict:
    (deployment,) = [each for each in of_kind(made, "Deployment") if each["metadata"]["name"] == f"{FULL}-{component}"]
    return deployment["spec"]["template"]


def earlier_keys(template: dict) -> list[dict]:
    variables = template["spec"]["containers"][0]["env"]
    return [each["valueFrom"]["secretKeyRef"] for each in variables if "EARLIER_KEY" in each["name"]]


def test_only_the_agent_gets_earlier_keys(helm: Helm) -> None:
    made = helm.template({"key": {"value": KEY, "earlier": [{"existingSecret": "key-2026"}, {"value": OLD}]}})
    assert earlier_keys(pod_template(made, "agent")) == [
        {"name": "key-2026", "key": "key"},
        {"name": f"{FULL}-earlier-keys", "key": "key-1"},
    ]
    assert earlier_keys(pod_template(made, "watchdog")) == []
    assert "${env:SIMIAN_EARLIER_KEY_1}" in str(of_kind(made, "ConfigMap"))
    assert [each["stringData"] for each in made if OLD in str(each)] == [{"key-1": OLD}]


def test_rotation_within_one_secret_restarts_the_watchdog(helm: Helm) -> None:
    before = helm.template({"key": {"existingSecret": "mine"}})
    earlier = [{"existingSecret": "mine", "secretKey": "2026"}]
    after = helm.template({"key": {"existingSecret": "mine", "earlier": earlier}})
    assert pod_template(before, "watchdog") != pod_template(after, "watchdog")


def test_generated_key_is_kept_as_an_earlier_key(helm: Helm) -> None:
    earlier = [{"existingSecret": f"{FULL}-key"}]
    made = helm.template({"key": {"existingSecret": "new", "earlier": earlier}, "ledger": {"keep": False}})
    assert [each["metadata"]["name"] for each in of_kind(made, "Secret")] == [f"{FULL}-key"]

    overwriting = helm.values({"key": {"value": KEY, "earlier": earlier}})
    assert "another Secret" in helm.run("template", RELEASE, str(CHART), "-f", str(overwriting)).stderr
