"""One release of the chart with the real image on a real node, from installation to removal."""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.helm.chart import CHART, FULL, HOME, KEY, RELEASE, granted, halting, of_kind, refused, unused
from tests.helm.release import IMAGE, SHOP, Release, monkey
from tests.helm.users import User
from tests.released.snapshot import released_chart
from tools.cluster.node import RESTRICTED
from tools.cluster.waiting import until

pytestmark = pytest.mark.timeout(580, func_only=True)
LATE = "install-node-late"
"""A class whose volumes are bound once a pod uses them, and its volume."""
NOT_SEEN = {
    # the API server asks for it without a line in its audit log; tests/platforms/kubernetes/test_execution.py has it
    (SHOP, "", "pods/exec", "", "create"),
    # nothing here is owned by such workloads or called by a webhook; tests/helm/test_role_real.py has them
    (SHOP, "", "services", "", "get"),
    *((SHOP, "apps", kind, "", verb) for kind in ("daemonsets", "statefulsets") for verb in ("get", "watch")),
    *((SHOP, "batch", kind, "", verb) for kind in ("jobs", "cronjobs") for verb in ("get", "list", "watch")),
    # every Service here has a selector; tests/platforms/kubernetes/test_service_backends.py has one without
    (SHOP, "discovery.k8s.io", "endpointslices", "", "list"),
    (SHOP, "", "limitranges", "", "list"),  # for `simian conform`
    # a few owners are read one by one
    *((SHOP, "apps", kind, "", "watch") for kind in ("deployments", "replicasets")),
}
"""Rights of the agent that it does not use here."""

LIST_EVENTS = (SHOP, "", "events", "", "list")
"""The agent uses this right only if a recovery is slow, to show what blocks it."""


MONKEYS = [
    monkey("pods", "pod-evict", "app in (web, shy)", "5s"),
    monkey("images", "pod-failure", "app in (sick, shy)", "5s", hold="1h"),
    monkey("kill", "container-kill", "app=desk"),
    monkey("touch", "exec", "app=desk", params={"argv": ["touch", "/tmp/touched"]}),
]


KEPT = {f"{HOME} PersistentVolumeClaim/{FULL}-ledger", f"{HOME} Secret/{FULL}-key"}


def deleting(notes: str) -> list[str]:
    """Return kubectl's arguments from the command in the notes that deletes what an uninstall keeps."""
    (command,) = [line for line in notes.splitlines() if "secret/" in line]
    return command.split()[3:]


def test_a_release_injects_answers_halts_reverts_and_leaves_nothing(release: Release) -> None:
    node = release.node
    release.deploy("web", "desk", "shy")
    since = release.node.audit_mark()
    before = release.objects()
    web = set(release.pods("web"))
    shy = set(release.pods("shy"))

    notes = release.apply("install", MONKEYS)
    assert "is LIVE" in notes
    until("the schedule to evict a pod", lambda: not web <= set(release.pods("web")))
    until("the schedule to give a pod a failing image", release.has_failing_image)
    assert "no problems found" in release.simian("check")

    release.simian("once", "kill")
    until("the container to run again", lambda: release.restarts("desk") == 1)
    release.simian("once", "touch")
    desks = [pod["metadata"]["name"] for pod in release.pods("desk").values()]
    assert sum("touched" in node.exec(SHOP, name, "ls", "/tmp").split() for name in desks) == 1
    name = next(iter(release.pods("shy").values()))["metadata"]["name"]
    assert "DENIED   opt-in" in release.simian("why", f"pod {SHOP}/{name}")

    for words in halting(notes):
        node.kubectl(*words)
    until("the halt to revert what is held", release.is_reverted)
    assert f"{SHOP}/simian-army-halt" in release.simian("status")
    release.simian("resume", "--reason", "seen")
    until("the schedule to go on", release.has_failing_image)

    with release.console(User(node.kubeconfig, release.helm.folder)) as visitor:
        page = visitor.get()
        assert "Fault active" in page.text
        assert visitor.post(page.buttons["Stop everything"]).status < 400
    until("the console's halt to revert what is held", release.is_reverted)
    assert "Ada (console)" in " ".join(release.simian("status").split())
    release.simian("resume", "--reason", "seen")
    until("the schedule to go on", release.has_failing_image)

    assert refused(release.calls(since)) == []
    release.apply("upgrade", [])  # the agent before it loses its rights while it still runs
    until("the upgrade to revert what its monkey held", release.is_reverted)

    release.apply("upgrade", MONKEYS)
    until("another fault", release.has_failing_image)
    for component in ("agent", "watchdog"):
        release.stop_process(component)
    release.run("uninstall", RELEASE, "--wait", "--timeout", "180s")
    assert not release.has_failing_image(), "the job of the chart reverted it"
    calls = release.calls(since)
    assert "pods" in [call.resource for call in calls if call.writes and call.user.endswith("-leaver")]
    assert release.objects() >= KEPT
    node.kubectl(*deleting(notes))
    until("all objects to be gone", lambda: release.objects() <= before)
    assert (set(release.pods("shy")), release.restarts("shy")) == (shy, 0), "it did not opt in"
    atoms = granted(release.helm.template(release.values(MONKEYS)), f"{FULL}-agent")
    assert unused(atoms - {LIST_EVENTS}, [call for call in calls if call.user.endswith("-agent")]) == NOT_SEEN


def test_an_upgrade_from_an_earlier_chart_reverts_what_is_held(release: Release, tmp_path: Path) -> None:
    released = released_chart(tmp_path)
    values = release.values([monkey("images", "pod-failure", "app=sick", "5s", hold="1h")])
    values["key"] = {"value": KEY}
    wait = ("--wait", "--timeout", "120s")
    release.run("install", RELEASE, str(released), "-f", str(release.helm.values(values)), *wait)
    until("the schedule to give a pod a failing image", release.has_failing_image)
    release.stop_process("agent")  # it cannot revert the fault itself when it is told to stop
    release.run("upgrade", RELEASE, str(CHART), "--reuse-values", "--set-json", "config.monkeys=[]", *wait)
    until("the fault to be reverted", release.is_reverted, 60)


def test_one_command_installs_a_dry_run_where_no_volume_is_provided(release: Release) -> None:
    before = release.objects()
    image = [f"--set=image.{key}={value}" for key, value in IMAGE.items()]
    notes = release.run("install", RELEASE, str(CHART), *image, "--wait", "--timeout", "120s")
    assert "is in dry-run mode" in notes and "no default StorageClass" in notes
    release.run("test", RELEASE)
    assert "no problems found" in release.simian("check")
    uid = f"--set=config.platforms.kubernetes.cluster_uid={release.node.uid}"
    live = ("--reset-then-reuse-values", "--set=config.dry_run=false", uid, "-n", HOME)
    refused = release.helm.run("upgrade", RELEASE, str(CHART), *live, KUBECONFIG=str(release.node.kubeconfig))
    assert "live faults require a persistent ledger" in refused.stderr
    release.run("uninstall", RELEASE, "--wait")
    release.node.kubectl(*deleting(notes))
    until("all objects to be gone", lambda: release.objects() <= before)


def test_argo_cd_installs_and_deletes_wave_by_wave(release: Release) -> None:
    """Argo CD waits until all of a wave is healthy, and deletes the last wave first."""
    node = release.node
    before = release.objects()
    late = {"metadata": {"name": LATE}, "provisioner": "kubernetes.io/no-provisioner"}
    node.admin.create("/apis/storage.k8s.io/v1/storageclasses", late | {"volumeBindingMode": "WaitForFirstConsumer"})
    node.volume(LATE, LATE)
    values = release.values([monkey("images", "pod-failure", "app=sick", "5s", hold="1h")])
    values |= {"ledger": {"storageClass": LATE}, "key": {"value": ""}}
    waves: dict[int, list[dict[str, Any]]] = {}
    for one in release.helm.template(values):
        notes = one["metadata"].get("annotations", {})
        if "helm.sh/hook" not in notes:
            waves.setdefault(int(notes.get("argocd.argoproj.io/sync-wave", 0)), []).append(one)
    files = [release.helm.folder / f"wave-{number}.json" for number in sorted(waves)]
    for file, number in zip(files, sorted(waves), strict=True):
        file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": waves[number]}))
        node.kubectl("apply", "-f", str(file))
        for one in of_kind(waves[number], "Deployment", "PersistentVolumeClaim"):
            healthy = "condition=Available" if one["kind"] == "Deployment" else "jsonpath={.status.phase}=Bound"
            name = f"{one['kind']}/{one['metadata']['name']}"
            node.kubectl("wait", "-n", HOME, f"--for={healthy}", name, "--timeout=100s")

    until("the schedule to give a pod a failing image", release.has_failing_image)
    for file in reversed(files):
        node.kubectl("delete", "-f", str(file), "--cascade=foreground")
        assert not release.has_failing_image(), "the agent has reverted it"
    node.kubectl("delete", "storageclass,persistentvolume", LATE)
    lease = f"{HOME} Lease/simian-army-on-node"
    until("all objects but the Lease to be gone", lambda: release.objects() - before <= {lease})


def test_what_is_held_when_the_namespace_is_deleted_is_reverted_by_the_next_release(release: Release) -> None:
    node = release.node
    held = [monkey("images", "pod-failure", "app=sick", "5s", hold="1h")]
    release.apply("install", held)
    until("the schedule to give a pod a failing image", release.has_failing_image)
    release.stop_process("agent")  # or it may revert the fault just before its rights go
    node.remove_namespace(HOME, wait=True)
    assert release.has_failing_image()
    node.namespace(HOME, RESTRICTED)
    release.add_volume()
    release.apply("install", [monkey("images", "pod-failure", "app=sick")])  # it may revert what it may inject
    until("the next installation to revert it", release.is_reverted)
