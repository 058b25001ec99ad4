"""The objects that the chart renders from its values, and the values that it rejects."""

import json
import re
import shlex
from collections import Counter
from pathlib import Path
from typing import Any

import pytest
import yaml
from typer.testing import CliRunner

from simian_army.actions.rbac import RbacRequest, manifests
from simian_army.app.context import read_config
from simian_army.app.halt_sources import halt_file
from simian_army.cli.commands import app
from simian_army.core.model.resilience.settings import PYTHON_IMAGE
from simian_army.core.plugins.ports.kubernetes import HOG_IMAGE, TOXIPROXY
from simian_army.platforms.kubernetes.rights.rbac_objects import Account
from simian_army.scheduler.working_days import Rate
from tests.docs import guides
from tests.helm.chart import CHART, FULL, HOME, KEY, RELEASE, Helm, config_of, granted, halting, of_kind
from tools.docs.tables import DOCS
from tools.packaging import project

MONKEY = {"name": "pods", "use": "chaos", "on": "kubernetes", "schedule": {"every": "2h"}}


def config(**more: Any) -> dict[str, Any]:
    kube = {"context": "in-cluster", "namespaces": ["shop"]}
    return {"config": {"fleet": "shop", "platforms": {"kubernetes": kube}, "monkeys": [MONKEY], **more}}


def pods(objects: list[dict[str, Any]]) -> dict[str, dict[str, Any]]:
    """The pod specs, by the name of what makes the pods. The pre-upgrade hook has its own tests."""
    made = [one for one in of_kind(objects, "Deployment", "Job") if one["metadata"]["name"] != f"{FULL}-validate"]
    found = {one["metadata"]["name"].removeprefix(f"{FULL}-"): one["spec"]["template"]["spec"] for one in made}
    return found | {one["metadata"]["name"].removeprefix(f"{FULL}-"): one["spec"] for one in of_kind(objects, "Pod")}


@pytest.fixture
def rendered(helm: Helm) -> list[dict[str, Any]]:
    return helm.template(config())


def test_lint_finds_nothing(helm: Helm) -> None:
    said = helm.run("lint", "--strict", str(CHART), "-f", str(helm.values(config())))
    assert said.returncode == 0, said.stdout + said.stderr
    assert "1 chart(s) linted, 0 chart(s) failed" in said.stdout
    assert "WARNING" not in said.stdout


def test_every_documented_section_renders(helm: Helm) -> None:
    documented = re.findall(r"^## ([a-z_]+)$", (DOCS / "reference/configuration.md").read_text(), re.MULTILINE)
    sections: dict[str, Any] = {name: {} for name in documented if name not in ("platforms", "monkeys")}
    sections["notices"] = []
    sections["game_day_objects"] = {"monkeys": ["pods"]}
    sections["resilience"] = {"image": "registry.example.com/python:3.13", "drain": "30s"}
    objects = helm.template({**config(**sections), "gameDays": {"enabled": True}})
    written = yaml.safe_load(config_of(objects, helm.folder).read_text())
    assert set(documented) - set(written) == set()
    assert written["resilience"] == sections["resilience"]


def test_every_wrong_value_is_named(helm: Helm) -> None:
    mistakes = {
        "replicas": 2,
        "image": {"pullPolicy": "Sometimes", "digest": "latest"},
        "key": {"value": "short"},
        "ledger": {"size": "big"},
        "leave": {"seconds": 1},
        "agent": {"grace": "long"},
        "securityContext": {"runAsUser": 0, "privileged": True},
        "monitoring": {"podMonitor": {"interval": "often", "label": {}}},
        "config": {
            "fleet": "Shop",
            "key": KEY,
            "ledger": "sqlite:///x.db",
            "monkey": [],
            "platforms": {"kubernetes": {"context": "shop-eu", "namespace": "shop"}},
            "observe": {"listen": ""},
            "safety": {"bugdet": {"concurrent": 1}, "blackouts": [{"weekday": ["sat"]}]},
            "monkeys": [{**MONKEY, "selects": {"names": ["web"]}}, {**MONKEY, "schedule": {"evry": "2h"}}],
        },
    }
    refused = helm.refused(mistakes)
    named = ["/image/pullPolicy", "/image/digest", "/key/value", "/ledger/size", "/leave/seconds", "/agent/grace"]
    named += ["/securityContext/runAsUser", "/config/fleet", "/config/platforms/kubernetes/context"]
    named += ["/monitoring/podMonitor/interval", "'label'"]
    named += ["/config/observe/listen", "'replicas'", "'privileged'", "'key'", "'ledger'", "'monkey'"]
    named += ["'bugdet'", "'weekday'", "'selects'", "'evry'", "'namespace'"]
    assert [name for name in named if name not in refused] == [], refused
    assert KEY not in refused


def test_it_needs_no_value_and_the_watchdog_makes_a_key(helm: Helm) -> None:
    made = helm.template({"key": {}})
    assert read_config(config_of(made, helm.folder)).settings.fleet == RELEASE
    (secret,) = of_kind(made, "Secret")
    assert {"data", "stringData"}.isdisjoint(secret), "Argo CD renders anew at each sync"
    (role,) = [one for one in of_kind(made, "Role") if one["metadata"]["name"] == secret["metadata"]["name"]]
    assert role["rules"][0]["resourceNames"] == [f"{FULL}-key"]
    (init,) = pods(made)["watchdog"]["initContainers"]
    (records,) = of_kind(made, "Namespace")
    copy = ["--copy-in", records["metadata"]["name"]]
    assert [*init["command"], *init["args"]] == ["simian", "init", "--key-secret", f"{FULL}-key/key", *copy]
    assert "with rights.create: false" in helm.refused({"key": {}, "rights": {"create": False}})
    kept = of_kind(helm.template({"key": {}, "ledger": {"keep": True}}), "Secret", "PersistentVolumeClaim")
    assert [one["metadata"]["annotations"]["helm.sh/resource-policy"] for one in kept] == ["keep"] * 2


def test_settings_with_which_the_agent_would_not_start_are_refused(helm: Helm) -> None:
    assert "needs config.platforms.kubernetes.cluster_uid" in helm.refused(config(dry_run=False))
    assert "needs config.observe.token" in helm.refused(config(observe={"listen": "0.0.0.0:9105"}))
    assert helm.template(config(observe={"listen": "127.0.0.1:9105"}))


def test_a_given_key_stands_in_the_secret_alone(helm: Helm, rendered: list[dict[str, Any]]) -> None:
    (secret,) = of_kind(rendered, "Secret")
    assert secret["stringData"] == {"key": KEY}
    assert KEY not in str([one for one in rendered if one is not secret])
    made = helm.template({**config(), "key": {"value": "", "existingSecret": "mine", "secretKey": "k"}})
    assert of_kind(made, "Secret") == []
    for spec in pods(made).values():
        (key,) = [one for one in spec["containers"][0]["env"] if one["name"] == "SIMIAN_KEY"]
        assert key["valueFrom"]["secretKeyRef"] == {"name": "mine", "key": "k"}


def test_only_the_agent_is_configured_with_the_counters(helm: Helm, tmp_path: Path) -> None:
    counters = {"prometheus": "http://prometheus:9090", "preset": "traefik", "bearer": "${env:PROMETHEUS_TOKEN}"}
    token = {"name": "PROMETHEUS_TOKEN", "valueFrom": {"secretKeyRef": {"name": "prometheus", "key": "token"}}}
    made = helm.template({**config(counters=counters), "env": [token]})
    assert yaml.safe_load(config_of(made, tmp_path).read_text())["counters"] == counters
    assert token in pods(made)["agent"]["containers"][0]["env"]
    assert str(made).count("${env:PROMETHEUS_TOKEN}") == 1


def test_every_pod_is_restricted_limited_and_known_to_the_guards(rendered: list[dict[str, Any]]) -> None:
    assert sorted(pods(rendered)) == ["agent", "leaver", "test", "watchdog"]
    for spec in pods(rendered).values():
        security = {"runAsNonRoot": True, "runAsUser": 65532, "seccompProfile": {"type": "RuntimeDefault"}}
        assert security.items() <= spec["securityContext"].items()
        assert {"hostNetwork", "hostPID", "hostIPC", "shareProcessNamespace"}.isdisjoint(spec)
        (container,) = spec["containers"]
        assert container["securityContext"] == {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "runAsNonRoot": True,
            "capabilities": {"drop": ["ALL"]},
        }
        assert container["resources"]["limits"]["memory"] and container["resources"]["requests"]["cpu"]
        assert all({"configMap", "persistentVolumeClaim", "emptyDir"} & set(one) for one in spec["volumes"])
        assert "ports" not in container
        assert {"SIMIAN_NAMESPACE", "SIMIAN_POD_UID", "SIMIAN_NODE"} <= {one["name"] for one in container["env"]}
    for one in of_kind(rendered, "Deployment", "Job"):
        about = one["spec"]["template"]["metadata"]
        assert about["labels"]["app.kubernetes.io/name"] == "simian-army"
        movable = about.get("annotations", {}).get("cluster-autoscaler.kubernetes.io/safe-to-evict")
        assert movable == ("true" if one["kind"] == "Deployment" else None)


def test_global_registry_replaces_that_of_each_default_image(helm: Helm) -> None:
    values = {**config(), "global": {"imageRegistry": "mirror.example:5000/hub"}}
    rendered = helm.template(values)
    settings = read_config(config_of(rendered, helm.folder)).settings
    kubernetes = settings.platforms.given["kubernetes"]

    ours = {spec["containers"][0]["image"] for spec in pods(rendered).values()} | {kubernetes.proxy_pods.sidecar}
    assert ours == {f"mirror.example:5000/hub/simian-army:{project.about()['version']}"}
    assert kubernetes.proxy_pods.toxiproxy == TOXIPROXY.replace("ghcr.io", "mirror.example:5000/hub")
    assert kubernetes.hog_image == f"mirror.example:5000/hub/library/{HOG_IMAGE}"
    assert settings.resilience.image == f"mirror.example:5000/hub/library/{PYTHON_IMAGE}"
    assert "make push" not in helm.notes(values)


@pytest.mark.parametrize("repository", ["r.example:443/team/army", "team/army", "mirror.example/hub/team/army"])
def test_global_registry_keeps_the_path_and_digest(helm: Helm, repository: str) -> None:
    image = {"repository": repository, "digest": "sha256:" + "a" * 64}
    rendered = helm.template({**config(), "image": image, "global": {"imageRegistry": "mirror.example/hub/"}})
    assert pods(rendered)["agent"]["containers"][0]["image"] == f"mirror.example/hub/team/army@{image['digest']}"


def test_global_registry_leaves_the_images_in_config_alone(helm: Helm) -> None:
    values = config(resilience={"image": "python:3"})
    proxy_pods = {"sidecar": "army:1", "toxiproxy": "proxy:2"}
    values["config"]["platforms"]["kubernetes"] |= {"hog_image": "hog:1", "proxy_pods": proxy_pods}
    rendered = helm.template({**values, "global": {"imageRegistry": "mirror.example"}})
    assert "mirror.example" not in of_kind(rendered, "ConfigMap")[0]["data"]["simian.yaml"]


def test_install_guide_lists_every_image() -> None:
    guide = (DOCS / "guides/cluster.md").read_text()
    for image in (TOXIPROXY, HOG_IMAGE, PYTHON_IMAGE):
        assert f"`{image.partition('@')[0]}`" in guide


def test_global_pull_secrets_are_merged_with_ours(helm: Helm) -> None:
    secrets = {"imagePullSecrets": [{"name": "ours"}], "global": {"imagePullSecrets": ["a", {"name": "b"}, "ours"]}}
    rendered = helm.template(config() | secrets)
    for spec in pods(rendered).values():
        assert spec["imagePullSecrets"] == [{"name": "ours"}, {"name": "a"}, {"name": "b"}]
    kubernetes = read_config(config_of(rendered, helm.folder)).settings.platforms.given["kubernetes"]
    assert kubernetes.proxy_pods.pull_secrets == ("ours", "a", "b")


def test_proxy_pods_run_the_image_of_the_release_unless_config_names_another(helm: Helm) -> None:
    values = {**config(), "image": {"repository": "r.example/army", "tag": "2"}, "imagePullSecrets": [{"name": "r"}]}
    rendered = helm.template(values)
    proxy_pods = read_config(config_of(rendered, helm.folder)).settings.platforms.given["kubernetes"].proxy_pods
    assert (proxy_pods.sidecar, proxy_pods.pull_secrets) == ("r.example/army:2", ("r",))
    assert pods(rendered)["agent"]["containers"][0]["image"] == proxy_pods.sidecar

    given = {"sidecar": "other.example/army:3", "pull_secrets": []}
    values["config"]["platforms"]["kubernetes"]["proxy_pods"] = given
    text = of_kind(helm.template(values), "ConfigMap")[0]["data"]["simian.yaml"]
    assert yaml.safe_load(text)["platforms"]["kubernetes"]["proxy_pods"] == given


def test_seed_may_be_a_number(helm: Helm) -> None:
    values = config()
    values["config"]["seed"] = 20261231
    rendered = helm.template(values)
    assert read_config(config_of(rendered, helm.folder)).settings.seed == "20261231"


def test_agent_and_watchdog_avoid_one_node(rendered: list[dict[str, Any]]) -> None:
    made = {one["metadata"]["name"]: one["spec"]["template"]["metadata"] for one in of_kind(rendered, "Deployment")}
    labels = {name.removeprefix(f"{FULL}-"): about["labels"] for name, about in made.items()}
    for component, other in (("agent", "watchdog"), ("watchdog", "agent")):
        affinity = pods(rendered)[component]["affinity"]["podAntiAffinity"]
        (rule,) = affinity["preferredDuringSchedulingIgnoredDuringExecution"]
        assert rule["podAffinityTerm"]["topologyKey"] == "kubernetes.io/hostname"
        avoided = rule["podAffinityTerm"]["labelSelector"]["matchLabels"].items()
        assert all(avoided <= labels[name].items() for name in (component, other)), "a standby, too"


def test_probes_pods_and_notes_name_commands_that_there_are(helm: Helm, rendered: list[dict[str, Any]]) -> None:
    containers = {name: spec["containers"][0] for name, spec in pods(rendered).items()}
    probes = [containers[name][f"{probe}Probe"] for name in ("agent", "watchdog") for probe in PROBES]
    plugin = f"  kubectl simian --context CONTEXT --fleet-namespace {HOME} "
    lines = [line.partition(" | ")[0] for line in helm.notes(config()).splitlines() if line.startswith(plugin)]
    told = [["simian", *line.removeprefix(plugin).split()] for line in lines]
    assert [command[1] for command in told] == ["check", "plan", "console", "rbac"]
    health_options = [probe["exec"]["command"][6:] for probe in probes]  # after the script and its heartbeat file
    commands = [*told, *(["simian", "health", *options] for options in health_options)]
    for command in [*commands, *([*one["command"], *one["args"]] for one in containers.values())]:
        assert command[0] == "simian"
        shown = CliRunner().invoke(app, [command[1], "--help"], env={"COLUMNS": "200"}).stdout
        assert [word for word in command[1:] if word.startswith("-") and word not in shown] == [], command


PROBES = ("startup", "liveness", "readiness")


def test_the_notes_say_how_to_push_the_image_until_it_names_a_registry(helm: Helm) -> None:
    assert f"make push IMAGE=registry.example/team/simian-army:{project.about()['version']}" in helm.notes(config())
    pushed = {"image": {"repository": "registry.example/team/simian-army"}}
    assert "make push" not in helm.notes(config() | pushed)


def test_suggested_monkey_comes_with_blackouts(helm: Helm) -> None:
    (command,) = (line for line in helm.notes({}).splitlines() if "config.monkeys=" in line)
    blackouts = shlex.split(command)[-1].removeprefix("config.safety.blackouts=")
    assert json.loads(blackouts) == [{"weekdays": ["sat", "sun"]}, {"daily": "17:00-09:00"}]


def test_the_notes_halt_where_the_agent_looks(helm: Helm) -> None:
    for halt, space, name in (
        ({}, HOME, "simian-army-halt"),
        ({"namespace": "halts", "configmap": "stop"}, "halts", "stop"),
    ):
        said = config(halt=halt)
        assert halting(helm.notes(said)) == [
            ["-n", space, "create", "configmap", name, "--from-literal=for=simian"],
            ["-n", space, "annotate", "configmap", name, "simian-army/halt=why"],
        ]
        roles = [one for one in of_kind(helm.template(said), "Role") if one["metadata"]["name"] == f"{FULL}-agent"]
        (role,) = [one for one in roles if any(rule.get("resourceNames") == [name] for rule in one["rules"])]
        assert role["metadata"]["namespace"] == space, "there it may read it"


def test_on_is_a_word_in_whatever_yaml_helm_reads(helm: Helm) -> None:
    file = helm.folder / "plain.yaml"
    file.write_text(
        f"key: {{value: {KEY}}}\nconfig:\n  fleet: shop\n  platforms: {{kubernetes: {{context: in-cluster}}}}\n"
        "  safety: {budget: {per_day: 1000000}, blackouts: [{daily: 17:00-09:00}]}\n"
        "  notices: [{use: apprise, on: [stuck], with: {urls: ['json://127.0.0.1']}}]\n"
        "  monkeys: [{name: pods, use: chaos, on: kubernetes, schedule: {every: 2h}, with: {fault: pod-delete}}]\n"
    )
    said = helm.run("template", RELEASE, str(CHART), "-n", HOME, "-f", str(file))
    assert said.returncode == 0, said.stderr
    made = [one for one in yaml.safe_load_all(said.stdout) if one]
    settings = read_config(config_of(made, helm.folder / "read")).settings
    assert (settings.monkeys[0].on, settings.safety.budget.per_day) == ("kubernetes", Rate.parse(1000000))
    assert [str(phase) for phase in settings.notices[0].on] == ["stuck"]
    rules = [rule for role in of_kind(made, "ClusterRole") for rule in role["rules"] if "delete" in rule["verbs"]]
    assert rules[0]["resources"] == ["pods"], "the monkey's fault was seen"


def test_pods_start_anew_when_config_or_key_change_and_not_else(helm: Helm) -> None:
    def digests(said: dict[str, Any]) -> list[str]:
        made = of_kind(helm.template(said), "Deployment")
        return [one["spec"]["template"]["metadata"]["annotations"]["simian-army/config"] for one in made]

    before = digests(config())
    assert digests(config()) == before
    for changed in (config(fleet="till"), {**config(), "key": {"value": KEY[::-1]}}):
        assert all(one != other for one, other in zip(before, digests(changed), strict=True))


def test_the_ledger_lies_on_a_claim_that_may_be_chosen_or_in_postgresql(helm: Helm) -> None:
    made = helm.template({**config(), "ledger": {"storageClass": "-", "volumeName": "pv-1", "keep": True}})
    (claim,) = of_kind(made, "PersistentVolumeClaim")
    assert (claim["spec"]["storageClassName"], claim["spec"]["volumeName"]) == ("", "pv-1")
    notes = claim["metadata"]["annotations"]
    assert notes["helm.sh/resource-policy"] == "keep"
    assert notes["argocd.argoproj.io/compare-options"] == "IgnoreExtraneous", "it stays when the ledger moves"

    other = helm.template({**config(), "ledger": {"existingClaim": "mine"}})
    assert of_kind(other, "PersistentVolumeClaim") == []
    volumes = {one["name"]: one for one in pods(other)["agent"]["volumes"]}
    assert volumes["ledger"]["persistentVolumeClaim"] == {"claimName": "mine"}
    assert "ledger" not in {one["name"] for one in pods(other)["watchdog"]["volumes"]}

    url = "postgresql://simian:${env:DB_PASSWORD}@db/simian"
    made = helm.template({**config(), "ledger": {"url": url}, "agent": {"replicas": 2}})
    assert of_kind(made, "PersistentVolumeClaim") == []
    (budget,) = of_kind(made, "PodDisruptionBudget")
    assert budget["spec"]["selector"]["matchLabels"]["app.kubernetes.io/component"] == "agent"
    assert f"ledger: {url}" in of_kind(made, "ConfigMap")[0]["data"]["simian.yaml"]
    mounts = pods(made)["agent"]["containers"][0]["volumeMounts"]
    assert "/etc/simian-army" in [one["mountPath"] for one in mounts if not one.get("readOnly")]
    assert "agent.replicas above 1 needs ledger.url" in helm.refused({**config(), "agent": {"replicas": 2}})


@pytest.mark.parametrize(("url", "is_shared"), [("postgresql://db/simian", True), ("", False)])
def test_halt_falls_back_to_the_configmap_only_with_postgresql(helm: Helm, url: str, is_shared: bool) -> None:
    made = helm.template({**config(), "ledger": {"url": url}})
    rights = granted(made, f"{FULL}-agent")
    assert read_config(config_of(made, helm.folder)).settings.halt.is_shared == is_shared
    assert ((HOME, "", "configmaps", "", "create") in rights) == is_shared
    assert (HOME, "", "configmaps", "simian-army-halt", "patch") in rights


def test_what_the_agent_writes_lies_on_its_volume(helm: Helm, rendered: list[dict[str, Any]]) -> None:
    loaded = read_config(config_of(rendered, helm.folder))
    mounts = {one["name"]: one["mountPath"] for one in pods(rendered)["agent"]["containers"][0]["volumeMounts"]}
    ledger = Path(loaded.settings.ledger.get_secret_value().removeprefix("sqlite:///"))
    assert {ledger.parent, halt_file(loaded).path.parent} == {Path(mounts["ledger"])}


def test_a_job_reverts_everything_before_the_release_goes(helm: Helm) -> None:
    role = {"eks.amazonaws.com/role-arn": "arn:aws:iam::123456789012:role/chaos"}
    mine = {"labels": {"mesh": "off"}, "annotations": {"mesh/inject": "false"}}
    said = {**config(), "serviceAccounts": {"watchdog": {"annotations": role}}, "watchdog": mine}
    made = helm.template(said)
    accounts = {one["metadata"]["name"]: one["metadata"].get("annotations", {}) for one in of_kind(made, ACCOUNT)}
    allowed = [name for name, notes in accounts.items() if role.items() <= notes.items()]
    assert allowed == [f"{FULL}-watchdog", f"{FULL}-leaver"]
    (job,) = [one for one in of_kind(made, "Job") if one["metadata"]["name"] == f"{FULL}-leaver"]
    about = job["spec"]["template"]["metadata"]
    assert mine["labels"].items() <= about["labels"].items()
    assert about["annotations"] == mine["annotations"]

    hooks = [one for one in made if "pre-delete" in str(one["metadata"])]
    notes = {one["kind"]: one["metadata"]["annotations"] for one in hooks}
    assert notes.keys() == {ACCOUNT, "Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding", "Job"}
    assert all("hook-succeeded" in one["helm.sh/hook-delete-policy"] for one in notes.values())
    assert max(notes, key=lambda kind: int(notes[kind]["helm.sh/hook-weight"])) == "Job", "it needs the others"
    assert "leaver" not in pods(helm.template({**config(), "leave": {"enabled": False}}))


ACCOUNT = "ServiceAccount"


def test_pods_that_must_complete_get_no_istio_sidecar(rendered: list[dict[str, Any]]) -> None:
    finite = [*(job["spec"]["template"] for job in of_kind(rendered, "Job")), *of_kind(rendered, "Pod")]
    assert [pod["metadata"]["labels"]["sidecar.istio.io/inject"] for pod in finite] == ["false"] * 3


def test_a_network_policy_lets_only_the_named_pods_read_metrics(helm: Helm, rendered: list[dict[str, Any]]) -> None:
    (policy,) = of_kind(rendered, "NetworkPolicy")
    assert "ingress" not in policy["spec"], "metrics are on loopback"
    observe = {"listen": "0.0.0.0:9200", "token": "${env:METRICS_TOKEN}"}
    made = helm.template(config(observe=observe))
    (policy,) = of_kind(made, "NetworkPolicy")
    assert policy["spec"]["ingress"] == [{"ports": [{"port": 9200}]}]
    assert pods(made)["agent"]["containers"][0]["ports"] == [{"name": "metrics", "containerPort": 9200}]
    prometheus = {"podSelector": {"matchLabels": {"app": "prometheus"}}}
    made = helm.template({**config(observe=observe), "networkPolicy": {"from": [prometheus]}})
    (policy,) = of_kind(made, "NetworkPolicy")
    assert policy["spec"]["ingress"] == [{"from": [prometheus], "ports": [{"port": 9200}]}]


def test_comparisons_open_a_port_with_a_service_and_need_a_token(helm: Helm, rendered: list[dict[str, Any]]) -> None:
    assert not of_kind(rendered, "Service")
    metric = {"name": "latency", "query": 'max(latency{release=~"$members"})'}
    comparisons = {"web": {"prometheus": "http://prometheus:9090", "metrics": [metric]}}
    assert "needs config.serve.token" in helm.refused(config(comparisons=comparisons))
    made = helm.template(config(comparisons=comparisons, serve={"token": "t" * 32}))
    (service,) = of_kind(made, "Service")
    (policy,) = of_kind(made, "NetworkPolicy")
    assert (service["metadata"]["name"], service["spec"]["ports"][0]["port"]) == ("army-simian-army-api", 9106)
    assert policy["spec"]["ingress"] == [{"ports": [{"port": 9106}]}]
    agent = next(each for each in of_kind(made, "Deployment") if each["metadata"]["name"].endswith("agent"))
    assert agent["spec"]["template"]["spec"]["containers"][0]["ports"] == [{"name": "api", "containerPort": 9106}]


def test_the_console_is_on_and_nothing_exposes_it(helm: Helm, rendered: list[dict[str, Any]]) -> None:
    with_console = [each for each in rendered if "9107" in json.dumps(each)]
    assert [(each["kind"], each["metadata"]["name"]) for each in with_console] == [
        ("ConfigMap", "army-simian-army-config")
    ]
    assert "console:\n  listen: 127.0.0.1:9107\n" in with_console[0]["data"]["simian.yaml"]
    assert "9107" not in json.dumps(helm.template(config(console={"listen": ""})))
    assert " console\n" not in helm.notes(config(console={"listen": ""}))
    assert "needs a loopback address" in helm.refused(config(console={"listen": "0.0.0.0:9107"}))


def test_a_network_policy_limits_where_the_pods_connect_only_if_asked(
    helm: Helm, rendered: list[dict[str, Any]]
) -> None:
    (policy,) = of_kind(rendered, "NetworkPolicy")
    assert policy["spec"]["policyTypes"] == ["Ingress"]
    api_server = [{"ports": [{"port": 443}]}]
    (policy,) = of_kind(helm.template({**config(), "networkPolicy": {"egress": api_server}}), "NetworkPolicy")
    assert (policy["spec"]["policyTypes"], policy["spec"]["egress"]) == (["Ingress", "Egress"], api_server)


def test_a_chart_around_it_may_switch_it(helm: Helm) -> None:
    assert helm.template({**config(), "enabled": True, "global": {"region": "eu"}, "tags": {"chaos": True}})


def test_what_yaml_takes_for_a_number_is_refused_by_name(helm: Helm) -> None:
    texts = {"labels": {"cost-centre": 4711}, "annotations": {"evict": False}, "nodeSelector": {"gpu": True}}
    wrong = {
        **dict.fromkeys(("agent", "watchdog"), texts),
        "serviceAccounts": {name: {"annotations": {"seconds": 60}} for name in ("agent", "watchdog")},
        "commonLabels": {"cost-centre": 4711},
        "commonAnnotations": {"checked": True},
        "env": [{"name": "PORT", "value": 5432}],
    }
    refused = helm.refused(wrong)
    named = [f"/{pod}/{key}/{name}" for pod in ("agent", "watchdog") for key in texts for name in texts[key]]
    named += [f"/serviceAccounts/{name}/annotations/seconds" for name in ("agent", "watchdog")]
    named += ["/commonLabels/cost-centre", "/commonAnnotations/checked", "/env/0/value"]
    assert [name for name in named if name not in refused] == [], refused


def test_every_object_has_the_labels_and_annotations_that_a_policy_wants(helm: Helm) -> None:
    common = {"commonLabels": {"cost-centre": "4711"}, "commonAnnotations": {"contact": "sre"}}
    made = helm.template({**config(), **common, "key": {}})
    templates = [one["spec"]["template"] for one in of_kind(made, "Deployment", "Job")]
    for about in (one["metadata"] for one in [*made, *templates]):
        assert (about["labels"]["cost-centre"], about["annotations"]["contact"]) == ("4711", "sre"), about
    kube = read_config(config_of(made, helm.folder)).settings.platforms.kubernetes
    assert (kube.labels, kube.annotations) == (common["commonLabels"], common["commonAnnotations"])
    for one in manifests(read_config(config_of(made, helm.folder)), RbacRequest(HOME), [Account("agent", HOME, "a")]):
        assert one["metadata"]["labels"]["cost-centre"] == "4711"
        assert one["metadata"]["annotations"] == common["commonAnnotations"]


def test_on_openshift_pods_run_as_users_of_their_namespace(helm: Helm) -> None:
    def users(*words: str) -> set[Any]:
        said = helm.run("template", RELEASE, str(CHART), *words)
        specs = pods([one for one in yaml.safe_load_all(said.stdout) if one]).values()
        return {spec["securityContext"].get(key) for spec in specs for key in ("runAsUser", "runAsGroup", "fsGroup")}

    openshift = ("--api-versions", "security.openshift.io/v1")
    assert users() == {65532}
    assert users(*openshift) == {None}
    assert users(*openshift, "--set", "securityContext.runAsUser=1000") == {1000, None}


def test_all_pods_have_the_certificates_of_the_company(helm: Helm) -> None:
    volume = {"name": "company", "configMap": {"name": "ca"}}
    mount = {"name": "company", "mountPath": "/etc/company"}
    made = pods(helm.template({**config(), "volumes": [volume], "volumeMounts": [mount], "key": {}}))
    for spec in made.values():
        assert volume in spec["volumes"]
        assert all(mount in one["volumeMounts"] for one in (*spec["containers"], *spec.get("initContainers", ())))


def test_a_pod_gets_only_the_environment_that_it_uses(helm: Helm) -> None:
    names = ("DB_PASSWORD", "HOOK", "PROMETHEUS", "AWS_ID", "HTTPS_PROXY")
    look = {"prometheus": "https://p.example", "query": "up", "min": 1, "headers": {"X": "${env:PROMETHEUS}"}}
    said = config(
        notices=[{"use": "apprise", "on": ["stuck"], "with": {"urls": ["${env:HOOK}"]}}],
        monkeys=[{**MONKEY, "steady_state": [look]}],
    )
    said["config"]["platforms"]["aws"] = {"external_id": "${env:AWS_ID}"}
    env = [{"name": name, "value": "x"} for name in names]
    made = pods(helm.template({**said, "env": env, "ledger": {"url": "postgresql://u:${env:DB_PASSWORD}@db/s"}}))
    got = {name: {one["name"] for one in spec["containers"][0]["env"]} & set(names) for name, spec in made.items()}
    reverts = {"AWS_ID", "HTTPS_PROXY"}
    assert got == {"agent": set(names), "test": set(names), "watchdog": reverts, "leaver": reverts}


def test_a_journey_keeps_its_variables_and_stays_out_of_the_watchdog(helm: Helm) -> None:
    steps = ["GET /", {"request": "POST /cart/{{uuid}}", "json": {"card": "${env:CARD}"}}]
    journeys = {"order": {"workload": "shop/web", "steps": steps}}
    objects = helm.template({**config(journeys=journeys), "env": [{"name": "CARD", "value": "x"}]})
    (files,) = (each["data"] for each in of_kind(objects, "ConfigMap") if "revert.yaml" in each["data"])
    assert yaml.safe_load(files["simian.yaml"])["journeys"] == journeys
    assert "journeys" not in files["revert.yaml"]
    assert "CARD" not in str(pods(objects)["watchdog"])


def test_the_notes_name_faults_whose_permissions_are_as_good_as_cluster_admin(helm: Helm) -> None:
    monkeys = [{**MONKEY, "name": fault, "with": {"fault": fault}} for fault in ("scale-down", "pod-evict")]
    warning = "The permissions for scale-down are granted in all namespaces, which is equivalent to cluster-admin"
    assert warning not in helm.notes(config(monkeys=monkeys))
    everywhere = config(monkeys=monkeys, platforms={"kubernetes": {"context": "in-cluster", "namespaces": ["*"]}})
    assert warning in helm.notes(everywhere)


def test_the_guide_for_many_clusters_renders_a_live_fleet_for_each(helm: Helm, tmp_path: Path) -> None:
    guide = "guides/cluster.md"
    values = yaml.safe_load(guides.blocks(guide, "yaml")[0].replace(" on:", ' "on":'))
    fleets = []
    for words in (words for words in guides.commands(guide) if "--install" in words):
        file = str(helm.values(values))
        done = helm.run("template", RELEASE, str(CHART), "-n", HOME, "-f", file, *words[words.index("--set") :])
        assert done.returncode == 0, done.stderr
        settings = read_config(config_of([*filter(None, yaml.safe_load_all(done.stdout))], tmp_path)).settings
        fleets.append((settings.fleet, settings.dry_run, settings.platforms.kubernetes.cluster_uid))
        records = settings.watchdog.namespace.replace(HOME, "simian-army", 1)
        assert f"watchdog: {{namespace: {records}}}" in "".join(guides.blocks(guide, "sh"))
    assert fleets == [("shop-eu", False, guides.UID), ("shop-us", False, guides.UID)]


def test_parameters_accept_the_durations_that_the_agent_accepts(helm: Helm) -> None:
    def with_grace(grace: str) -> dict[str, Any]:
        return config(monkeys=[{**MONKEY, "with": {"fault": "pod-delete", "params": {"grace": grace}}}])

    assert helm.template(with_grace("0.5m30s"))
    assert "grace" in helm.refused(with_grace("-30s"))


@pytest.mark.parametrize("name", ["4711", "no"])
@pytest.mark.parametrize("key", [(), ("existingSecret", "secretKey")])
def test_names_that_resemble_numbers_or_booleans_stay_strings(helm: Helm, name: str, key: tuple[str, ...]) -> None:
    def render(name: str) -> list[dict[str, Any]]:
        values = config(
            platforms={"kubernetes": {"context": "in-cluster", "namespaces": [name]}},
            halt={"namespace": name, "configmap": name},
            game_day_objects={"monkeys": ["pods"]},
            safety={"by_hand": {"faults": ["pod-evict"]}},
        )
        values |= {
            "fullnameOverride": name,
            "key": dict.fromkeys(key, name),
            "ledger": {"existingClaim": name} if key else {"storageClass": name, "volumeName": name},
            "agent": {"priorityClassName": name},
            "serviceAccounts": {"agent": {"name": name}, "watchdog": {"name": name}},
            "gameDays": {"enabled": True},
            "operators": {"restricted": True, "groups": [name]},
            "monitoring": {"dashboard": {"enabled": True}},
        }
        return helm.template(values, namespace=name, release=name)

    assert scalar_types(render(name)) == scalar_types(render("plain"))


def scalar_types(value: object) -> Counter[type]:
    if isinstance(value, dict | list):
        return sum(map(scalar_types, value.values() if isinstance(value, dict) else value), Counter())
    return Counter([type(value)])
