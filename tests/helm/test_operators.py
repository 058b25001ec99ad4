"""The chart restricts operators only on request, and owns their Role."""

import pytest
import yaml

from simian_army.app.context import read_config
from tests.helm.chart import CHART, FULL, HOME, RELEASE, WHO, config_of, granted, of_kind, offered

pytestmark = pytest.mark.slow

CONFIG = {"safety": {"by_hand": {"faults": ["pod-evict"]}}}
OPERATORS = {"restricted": True, "groups": ["sre"]}


def template(helm, operators, config):
    values = helm.values({"operators": operators, "config": CONFIG | config})
    return helm.run("template", RELEASE, str(CHART), "-n", HOME, "-f", str(values))


def render(helm, **config):
    done = template(helm, OPERATORS, config)
    assert done.returncode == 0, done.stderr
    return [each for each in yaml.load_all(done.stdout, yaml.CSafeLoader) if each]


def operators_rights(objects):
    roles = [role for role in of_kind(objects, "Role") if role["metadata"]["name"] == f"{FULL}-operators"]
    return {
        (role["metadata"]["namespace"], verb, resource, *rule.get("resourceNames", ()))
        for role in roles
        for rule in role["rules"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


def test_off_by_default(helm):
    objects = helm.template({})
    assert operators_rights(objects) == set()
    assert of_kind(objects, "ValidatingAdmissionPolicy") == []
    assert "operators" not in of_kind(objects, "ConfigMap")[0]["data"]["simian.yaml"]


def test_agent_may_check_the_policy_and_knows_the_named_probes(helm, tmp_path):
    objects = render(helm, game_day_objects={"probes": {"web": {"workload": "shop/web"}}})
    config = config_of(objects, tmp_path)
    settings = read_config(config).settings
    assert (settings.operators.restricted, list(settings.game_day_objects.probes)) == (True, ["web"])
    rights = {who: granted(objects, f"{FULL}-{who}") for who in WHO}
    assert rights == offered(config)
    assert (HOME, "", "pods/exec", "policy-check", "create") in rights["agent"]


def test_role_follows_the_halt_and_the_console(helm):
    usual = operators_rights(render(helm))
    assert {(HOME, "create", "pods/portforward"), (HOME, "patch", "configmaps", "simian-army-halt")} <= usual
    assert operators_rights(render(helm, halt={"namespace": "ops", "configmap": "stop"}, console={"listen": ""})) == {
        *((HOME, "get", "pods"), (HOME, "list", "pods"), (HOME, "list", "configmaps"), (HOME, "list", "leases")),
        *((HOME, "get", "pods/exec"), (HOME, "create", "pods/exec")),
        *(
            ("ops", "create", "configmaps"),
            ("ops", "get", "configmaps", "stop"),
            ("ops", "patch", "configmaps", "stop"),
        ),
    }


@pytest.mark.parametrize(
    ("operators", "config", "missing"),
    [
        ({"groups": ["sre"]}, {}, "operators.restricted"),
        (OPERATORS, {"safety": {}}, "config.safety.by_hand.faults"),
        ({}, {"operators": {"restricted": True}}, "operators"),
    ],
    ids=["groups without the policy", "no list of faults", "setting without the policy"],
)
def test_unsafe_values_are_refused(helm, operators, config, missing):
    done = template(helm, operators, config)
    assert done.returncode != 0
    assert missing in done.stderr
