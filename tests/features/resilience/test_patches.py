"""The printed patch makes the change that was tried, and keeps everything else."""

import subprocess
from copy import deepcopy

import pytest

from simian_army.embedded.kube.patches import json_patch
from simian_army.features.resilience import fixes
from simian_army.features.resilience.replicas.kubernetes.patches import apply_fixes, patch_between
from tests.features.resilience.objects import APP, workload

LIVENESS = {"httpGet": {"path": "/health", "port": "http"}, "periodSeconds": 5}
POST_START = {"postStart": {"exec": {"command": ["warm-up"]}}}
PROXY = {"name": "proxy", "lifecycle": {**POST_START, "preStop": {"exec": {"command": ["echo", "two words", "$HOME"]}}}}
SOURCE = workload(pod={"containers": [{**APP, "livenessProbe": LIVENESS}, PROXY]})[0]
TEMPLATE = SOURCE["spec"]["template"]


def fixed(fix, template=TEMPLATE):
    return apply_fixes(template, [fix], 8080)


def with_hook(hook):
    return workload(app={"lifecycle": {"preStop": hook}})[0]["spec"]["template"]


@pytest.mark.parametrize(
    "fix",
    [fixes.PreStopSleep(5), fixes.StartupProbe("app"), fixes.TcpProbe("app", "liveness"), fixes.LongerGracePeriod(60)],
    ids=lambda fix: fix.summary,
)
def test_patch_gives_the_template_that_was_tried(fix):
    patched = json_patch(deepcopy(SOURCE), list(patch_between(TEMPLATE, fixed(fix), SOURCE).operations))
    assert patched["spec"]["template"] == fixed(fix) != TEMPLATE


def test_sleep_covers_every_container_and_keeps_hooks():
    spec = fixed(fixes.PreStopSleep(5))["spec"]
    app, proxy = (container["lifecycle"] for container in spec["containers"])
    assert (app, spec["terminationGracePeriodSeconds"]) == ({"preStop": {"sleep": {"seconds": 5}}}, 35)
    assert proxy["postStart"] == POST_START["postStart"]
    command = [word.replace("sleep 5 ", "sleep 0 ") for word in proxy["preStop"]["exec"]["command"]]
    assert subprocess.run(command, capture_output=True, text=True, check=True).stdout == "two words $HOME\n"


@pytest.mark.parametrize(
    "hook",
    [
        {"httpGet": {"port": 8080}},
        {"sleep": {"seconds": 5}},
        {"exec": {"command": ["/bin/sleep", "10"]}},
        {"exec": {"command": ["/bin/sh", "-c", "sleep 15s && nginx -s quit"]}},
    ],
)
def test_sleep_is_not_added_twice_and_never_replaces_an_http_hook(hook):
    assert fixed(fixes.PreStopSleep(5), with_hook(hook)) == with_hook(hook)


@pytest.mark.parametrize(
    ("command", "seconds"),
    [(["sleep", "2"], 5), (["/bin/bash", "-ec", "sleep 12\n"], 12), (["sh", "-c", "sleep 5; kill 1"], None)],
)
def test_native_sleep_replaces_only_a_hook_that_does_nothing_else(command, seconds):
    hook = {"exec": {"command": command}}
    assert fixed(fixes.NativeSleep(5), with_hook(hook)) == with_hook(
        {"sleep": {"seconds": seconds}} if seconds else hook
    )


def test_yaml_removes_the_old_handlers():
    source = workload(app={"livenessProbe": LIVENESS, "lifecycle": {"preStop": {"exec": {"command": ["sleep", "5"]}}}})[
        0
    ]
    template = source["spec"]["template"]
    changed = apply_fixes(template, [fixes.TcpProbe("app", "liveness"), fixes.NativeSleep(5)], 8080)
    (container,) = patch_between(template, changed, source).manifest["spec"]["template"]["spec"]["containers"]
    assert container["livenessProbe"] == {"tcpSocket": {"port": "http"}, "periodSeconds": 5, "httpGet": None}
    assert container["lifecycle"] == {"preStop": {"sleep": {"seconds": 5}, "exec": None}}


def test_no_patch_if_the_source_has_other_containers():
    assert patch_between(TEMPLATE, fixed(fixes.PreStopSleep(5)), workload()[0]) is None
