"""A test pod may consume real jobs: the required annotation, and the variables that switch consumers off."""

import pytest

from simian_army.core.model.resilience.names import TEST_ENV
from simian_army.core.util.errors import Refused
from simian_army.features.resilience.fixes import PreStopSleep
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.replica import Setup
from simian_army.features.resilience.replicas.kubernetes.pods import Pods
from tests.features.resilience.objects import web

MARKER = {"name": "SIMIAN_TEST", "value": "1"}
OFF = {"name": "WORKERS", "value": "0"}


def annotated(text='{"WORKERS": "0"}', **changes):
    return web(metadata={"annotations": {TEST_ENV: text}}, settings={"allow_env": ("WORKERS",)}, **changes)


def variables(pod):
    return pod["spec"]["containers"][0]["env"]


@pytest.mark.parametrize("attended", [True, False])
def test_workload_without_the_annotation_gets_no_pod(attended):
    cluster = annotated(None)
    with pytest.raises(Refused, match=TEST_ENV):
        cluster.first_pod(attended=attended)
    assert cluster.tried is None


def test_annotation_on_the_pod_template_is_enough():
    cluster = annotated(None)
    cluster.objects[1]["spec"]["template"]["metadata"]["annotations"] = {TEST_ENV: '{"WORKERS": "0"}'}
    assert variables(cluster.first_pod()) == [OFF, MARKER]


def test_every_pod_is_marked_as_a_test():
    assert variables(web().first_pod()) == [MARKER]
    assert variables(web(app={"env": [{"name": "SIMIAN_TEST", "value": "0"}]}).first_pod()) == [MARKER]


def test_variables_reach_init_containers_but_not_our_sidecar():
    sidecar, worker = annotated(pod={"initContainers": [{"name": "worker"}]}).first_pod()["spec"]["initContainers"]
    assert worker["env"] == [OFF, MARKER]
    assert OFF not in sidecar["env"]


def test_variable_replaces_every_definition_and_precedes_its_uses():
    secret = {"name": "WORKERS", "valueFrom": {"secretKeyRef": {"name": "web", "key": "workers"}}}
    use = {"name": "FLAGS", "value": "--workers=$(WORKERS)"}
    cluster = annotated(app={"env": [secret, use, {"name": "WORKERS", "value": "4"}]})
    assert variables(cluster.first_pod()) == [OFF, MARKER, use]


def test_value_is_not_expanded():
    assert variables(annotated('{"WORKERS": "$(TOKEN) $$(TOKEN)"}').first_pod())[0]["value"] == "$$(TOKEN) $$$$(TOKEN)"


@pytest.mark.parametrize(
    "text",
    [
        '{"WORKERS": "0", "NODE_OPTIONS": "--inspect"}',
        '{"workers": "0"}',
        '{"SIMIAN_TEST": "0"}',
        '{"WORKERS": "0", "WORKERS": "1"}',
        '{"WORKERS": {"valueFrom": {"secretKeyRef": {"name": "web", "key": "token"}}}}',
        '{"WORKERS": false}',
        '{"WORKERS": "\\u0000"}',
        '[["WORKERS", "0"]]',
        "WORKERS=0",
        "",
    ],
)
def test_unusable_annotation_refuses_the_test(text):
    with pytest.raises(Refused, match=TEST_ENV):
        annotated(text).first_pod()


def test_fix_is_tried_with_the_variables_and_printed_without_them():
    planned = annotated().plan()
    fixes = (PreStopSleep(5),)
    assert variables(planned.manifest(Setup(Step(), fixes=fixes), {"annotations": {}}, 60)) == [OFF, MARKER]
    patch = repr(Pods(None, planned, None, None, None, None).patch(fixes))
    assert ("preStop" in patch, "WORKERS" in patch, "SIMIAN_TEST" in patch) == (True, False, False)
