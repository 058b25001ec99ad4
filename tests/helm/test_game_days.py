"""The chart's support for GameDay objects: what it installs, and a team running one on a real control plane."""

import json
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.helm.chart import CHART, FULL, HOME, RELEASE, WHO, Helm, Obj, config_of, granted, of_kind, refused, unused
from tests.helm.rights import same
from tests.helm.shop import RBAC, Shop
from tools.chart import GAME_DAYS, game_days
from tools.cluster import build, world
from tools.cluster.plane import Cluster
from tools.command import run_simian

SPACE = "practising"
CRD = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/gamedays.simian-army.io"
EXAMPLE = Path(__file__).parents[2] / "examples/gameday-object.yaml"


def values(cluster_uid: str = "5f1c", **option: bool) -> dict[str, Any]:
    pods = {"name": "pods", "use": "chaos", "on": "kubernetes", "schedule": {"manual": True}}
    config = {
        "dry_run": False,
        "platforms": {"kubernetes": {"context": "in-cluster", "cluster_uid": cluster_uid, "namespaces": [SPACE]}},
        **{section: {"namespace": HOME} for section in ("leader", "halt", "watchdog")},
        "observe": {"listen": "127.0.0.1:0"},
        "game_day_objects": {"monkeys": ["pods"]},
        "monkeys": [{**pods, "with": {"fault": "pod-evict"}}],
    }
    return {"gameDays": {"enabled": True, **option}, "config": config, "ledger": {"storageClass": "-"}}


def team_roles(objects: list[Obj]) -> list[Obj]:
    return [role for role in of_kind(objects, "ClusterRole") if "-gamedays-" in role["metadata"]["name"]]


@pytest.mark.registry
def test_the_chart_carries_the_definition_as_the_models_have_it() -> None:
    assert GAME_DAYS.read_text() == game_days(), "run `make docs`"


def test_while_it_is_off_nothing_of_it_is_installed_or_granted(helm: Helm) -> None:
    off = {**values(), "gameDays": {}}
    assert not any(word in json.dumps(helm.template(off)) for word in ("gamedays", "game_day_objects"))
    assert "config.game_day_objects has no effect" in helm.notes(off)
    assert "needs config.game_day_objects.monkeys" in helm.refused({"gameDays": {"enabled": True}})


def test_the_agent_may_write_only_the_status_and_teams_all_but_that(helm: Helm) -> None:
    ours = {atom[2:] for atom in same(helm, values())["agent"] if atom[1] == "simian-army.io"}
    assert ours == {("gamedays", "", "get"), ("gamedays", "", "list"), ("gamedays/status", "", "patch")}
    objects = helm.template(values())
    assert [role["rules"][0]["resources"] for role in team_roles(objects)] == [["gamedays"]] * 2
    assert "aggregate-to" not in json.dumps(objects)
    assert "-gamedays-" not in json.dumps(of_kind(objects, "RoleBinding", "ClusterRoleBinding"))
    assert json.dumps(helm.template(values(aggregate=True))).count("aggregate-to") == 2


def test_the_definition_is_installed_unless_that_is_turned_off(helm: Helm) -> None:
    reused = {**values(), "gameDays": {"enabled": True, "crd": None}}  # as after `--reuse-values` of an older release
    assert of_kind(helm.template(reused), "CustomResourceDefinition")
    assert not of_kind(helm.template(values(crd=False)), "CustomResourceDefinition")


def test_rbac_prints_the_same_definition_and_roles(helm: Helm) -> None:
    objects = helm.template(values())
    done = run_simian("rbac", "--json", "-c", str(config_of(objects, helm.folder)), cwd=helm.folder)
    printed = json.loads(done.stdout)["items"]
    definitions = [one["spec"] for each in (printed, objects) for one in of_kind(each, "CustomResourceDefinition")]
    assert definitions[0] == definitions[1]
    assert sorted(str(sorted(role["rules"][0].items())) for role in team_roles(printed)) == sorted(
        str(sorted(role["rules"][0].items())) for role in team_roles(objects)
    )


@pytest.fixture
def shop(real_cluster: Cluster, tmp_path: Path) -> Iterator[Shop]:
    """The workloads of the example, in a namespace that has opted in."""
    real_cluster.namespace(HOME)
    real_cluster.namespace(SPACE, {"simian-army/chaos": "enabled"})
    real_cluster.deployment(SPACE, "web", 4)
    real_cluster.deployment(SPACE, "checkout", 4)
    budgets = f"/apis/policy/v1/namespaces/{SPACE}/poddisruptionbudgets"
    real_cluster.admin.create(budgets, world.budget("checkout", "checkout", 4))
    yield Shop(real_cluster, tmp_path)
    real_cluster.admin.delete(CRD)
    for name in (*WHO, "gamedays-edit", "gamedays-view"):
        for kind in ("clusterroles", "clusterrolebindings"):
            real_cluster.admin.delete(f"{RBAC}/{kind}/{HOME}-{FULL}-{name}")
    real_cluster.remove_namespace(HOME)
    real_cluster.remove_namespace(SPACE)


@pytest.mark.slow
def test_a_team_that_may_do_nothing_else_runs_a_game_day_with_kubectl(helm: Helm, shop: Shop) -> None:
    cluster = shop.cluster
    file = str(helm.values(values(shop.cluster.uid)))
    team = cluster.kubeconfig_with(shop.folder / "team.kubeconfig", cluster.service_account(SPACE, "team"))

    def run_helm(*words: str) -> str:
        done = helm.run(*words, "-n", HOME, KUBECONFIG=str(cluster.kubeconfig))
        assert done.returncode == 0, done.stderr
        return done.stdout

    def kubectl(command: str, text: str = "", code: int = 0, kubeconfig: Path = team) -> str:
        options = [f"--kubeconfig={kubeconfig}", f"--cache-dir={shop.folder / 'cache'}", "-n", SPACE]
        words = [str(build.kubectl()), *options, *shlex.split(command.removeprefix("kubectl "))]
        done = subprocess.run(words, input=text, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == code, (done.stdout, done.stderr, shop.logs())
        return done.stdout + done.stderr

    def wait(condition: str, seconds: int = 90, code: int = 0) -> None:
        kubectl(f"wait gameday/lose-a-pod --for={condition} --timeout={seconds}s", code=code)

    notes = run_helm("install", RELEASE, str(CHART), "-f", file)
    objects = helm.template(values(cluster.uid))
    shop.install(of_kind(objects, "ConfigMap"))
    kubectl("wait crd/gamedays.simian-army.io --for=condition=Established", kubeconfig=cluster.kubeconfig)
    day = EXAMPLE.read_text().replace("namespace: shop", f"namespace: {SPACE}")
    assert "forbidden" in kubectl("apply -f -", day, code=1)
    binding = next(line for line in notes.splitlines() if "create rolebinding" in line).partition("NAMESPACE ")[2]
    kubectl(binding.replace("--group=TEAM", f"--serviceaccount={SPACE}:team"), kubeconfig=cluster.kubeconfig)
    assert "forbidden" in kubectl("get pods", code=1)
    assert 'unknown field "spec.steps[0].fault"' in kubectl("apply -f -", day.replace("pause:", "fault:"), code=1)

    since = cluster.audit_mark()
    with shop.agent():
        kubectl("apply -f -", day)
        wait("jsonpath={.status.phase}=Waiting")
        kubectl(kubectl("get gameday lose-a-pod -o jsonpath={.status.commands.go-on}"))
        wait("condition=Finished")
        wait("condition=Passed", 0)
        assert "unchanged" in kubectl("apply -f -", day)
        assert kubectl("get gamedays --no-headers").split()[:4] == ["lose-a-pod", "Finished", "2/2", "passed"]
        assert "forbidden" in kubectl("patch gameday lose-a-pod --subresource=status --type=merge -p {}", code=1)
        report = shop.simian("agent", *kubectl("get gameday lose-a-pod -o jsonpath={.status.report}").split()[1:])
        assert "A pod of the web shop is evicted" in report.stdout
    kubectl("apply -f -", day.replace("monkey: pods", "monkey: nodes"))
    wait("condition=Finished", 0, code=1)  # that was the result of the earlier spec
    with shop.agent():
        wait("condition=Finished")
        wait("condition=Passed", 0, code=1)
    calls = [call for call in cluster.calls(since) if call.user.endswith(f"{FULL}-agent")]
    assert refused(calls) == []
    assert unused({atom for atom in granted(objects, f"{FULL}-agent") if atom[1] == "simian-army.io"}, calls) == set()
    assert sum(call.resource == "pods/eviction" and call.code == 201 for call in calls) == 1

    assert "[CustomResourceDefinition] gamedays.simian-army.io" in run_helm("uninstall", RELEASE, "--no-hooks")
    assert "was installed by" not in run_helm("install", RELEASE, str(CHART), "-f", file)
    run_helm("uninstall", RELEASE, "--no-hooks")
    assert f"was installed by the release {HOME}/{RELEASE}" in run_helm("install", "other", str(CHART), "-f", file)
    run_helm("uninstall", "other", "--no-hooks")
    assert "Invalid" in kubectl("get gamedays", kubeconfig=cluster.kubeconfig)
