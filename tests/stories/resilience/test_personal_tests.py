"""`simian test --context` without a configuration, mostly as a user who has the `edit` role in one namespace."""

import json
import re
import shlex
import stat
from contextlib import nullcontext

import pytest

from simian_army.app.context import read_config
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.model.resilience.names import SIDECAR
from simian_army.features.resilience.replica import Stopped
from tests.docs import guides
from tests.stories.resilience_results import replace_measurement
from tests.stories.restricted_user import DEVELOPER, EDIT, PRIORITY_CLASS_API, restricted_to, rule
from tests.stories.shop import ALWAYS_BLACKOUT, open_shop, workload
from tools.cluster.waiting import until
from tools.command import run_simian

OPT_IN = "simian-army/resilience"
TEST_ENV = "simian-army/test-env"
HALT = "simian-army/halt"
TEST = ("test", "shop/web", "--only", "shutdown")
HERE = ("--context", "here")
PASSED = ResilienceTest("shutdown", evidence="served", is_complete=True)


@pytest.fixture
def shop(tmp_path, monkeypatch):
    """The shop without a configuration. shop/web has opted in, and passes its tests."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    replace_measurement(monkeypatch, lambda _: PASSED)
    with open_shop(tmp_path) as shop:
        shop.opt_in_to_tests("web")
        yield shop


@pytest.fixture
def developer(shop):
    with restricted_to(shop, DEVELOPER):
        yield


def simian(shop, *words, **env):
    return run_simian(*words, cwd=shop.folder, **env)


def folders(shop):
    return sorted((shop.folder / "state/simian-army").glob("*"))


def created_pods(shop):
    return shop.writes().count("POST /api/v1/namespaces/shop/pods 201")


def extra_pods(shop):
    return [pod for pod in shop.server.objects("Pod") if pod["metadata"]["name"].startswith("simian-test-")]


def namespace(name, **metadata):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **metadata}}


def halt_fleet(shop, home):
    metadata = {"name": "simian-army-halt", "namespace": home, "annotations": {HALT: "an incident"}}
    shop.create(namespace(home), {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})


def suggested(done):
    return shlex.split(re.search(r"`simian (.*?)`", done.stderr)[1])


# Consent


@pytest.mark.slow
def test_missing_context_prints_the_command_with_the_current_one(shop, developer):
    done = simian(shop, *TEST)
    assert (done.returncode, suggested(done), folders(shop)) == (2, [*TEST, *HERE], [])
    assert (simian(shop, *suggested(done)).returncode, created_pods(shop)) == (0, 1)


@pytest.mark.parametrize("header", [["--header", "Tenant: secret"], ["--header=Tenant: secret"]])
def test_suggested_command_omits_header_values(shop, header):
    done = simian(shop, *TEST, *header)
    assert ("Tenant" in done.stderr, "secret" in done.stderr) == (True, False)


def test_missing_label_prints_the_command_that_opts_in(shop, developer):
    shop.label("Deployment", "web", OPT_IN, None)
    done = simian(shop, *TEST, *HERE)
    assert (done.returncode, created_pods(shop)) == (3, 0), done
    assert "real replica" in done.stdout
    assert "GitOps" in done.stdout
    command = re.search(r"kubectl .*", done.stdout)[0]
    assert json.loads(simian(shop, *TEST, *HERE, "--json").stdout)["denied"]["remedy"] == command
    assert command == f"kubectl --context here label deployment web --namespace shop {OPT_IN}=enabled --overwrite"


@pytest.mark.slow
def test_missing_annotation_prints_both_forms(shop, developer):
    shop.annotate("Deployment", "web", TEST_ENV, None)
    done = simian(shop, *TEST, *HERE)
    assert (done.returncode, created_pods(shop)) == (3, 0), done
    annotate = ["kubectl", *HERE, "-n", "shop", "annotate", "deployment", "web"]
    assert [shlex.split(each) for each in re.findall(r"kubectl [^`\n]*", done.stdout)] == [
        [*annotate, TEST_ENV + "={}"],
        [*annotate, TEST_ENV + '={"RUN_WORKERS": "false"}'],
    ]


@pytest.mark.slow
def test_dry_run_creates_no_pod(shop, developer):
    done = simian(shop, *TEST, *HERE, "--dry-run")
    assert (done.returncode, "Would test shop/web" in done.stdout, created_pods(shop)) == (0, True, 0), done


@pytest.mark.parametrize(
    ("words", "code"),
    [
        (("test", "web", *HERE), 2),
        (("test", "*/web", *HERE), 2),
        (("test", "shpo/web", *HERE), 3),
        ((*TEST, "--context", ""), 2),
        ((*TEST, "--context", "there"), 2),
        ((*TEST, "--context", "in-cluster"), 2),
        ((*TEST, *HERE, "--image", "python"), 2),
        ((*TEST, *HERE, "--allow-env", "WORKERS=0"), 2),
        ((*TEST, *HERE, "--external-host", "https://db.example.com"), 2),
        ((*TEST, *HERE, "--halt-namespace", "a/b"), 2),
        (("revert", "--all", *HERE), 2),
    ],
)
def test_bad_input_creates_nothing(shop, developer, words, code):
    done = simian(shop, *words)
    assert (done.returncode, folders(shop), "simian.yaml" in done.stderr) == (code, [], False), done


# A configuration takes precedence


@pytest.mark.slow
def test_local_configuration_applies(shop):
    shop.configure(safety=ALWAYS_BLACKOUT)
    assert (simian(shop, *TEST, *HERE).returncode, created_pods(shop), folders(shop)) == (3, 0, [])


def test_named_configuration_must_exist(shop):
    assert simian(shop, *TEST, *HERE, "-c", "simian.yaml").returncode == 2
    assert simian(shop, "-c", "simian.yaml", *TEST, *HERE).returncode == 2
    assert simian(shop, *TEST, *HERE, SIMIAN_CONFIG="simian.yaml").returncode == 2
    assert folders(shop) == []


@pytest.mark.slow
@pytest.mark.parametrize("words", [TEST, ("revert", "--all"), ("report", "--since", "1d"), ("coverage",)])
def test_context_must_match_the_configuration(shop, words):
    shop.configure()
    guides.name_contexts(shop.folder, {"here": shop, "there": shop})
    assert [simian(shop, *words, "--context", name).returncode for name in ("there", "here")] == [2, 0]


@pytest.mark.parametrize(
    "option",
    [
        ("--image", "python:3"),
        ("--external-host", "db.example.com"),
        ("--halt-namespace", "chaos"),
        ("--allow-env", "WORKERS"),
    ],
)
def test_options_cannot_override_a_configuration(shop, option):
    shop.configure()
    done = simian(shop, *TEST, *option)
    assert (done.returncode, option[0] in done.stderr, created_pods(shop)) == (2, True, 0)


@pytest.mark.slow
def test_options_apply_to_one_run(shop, developer, monkeypatch):
    images = []

    def measure(_progress):
        (sidecar,) = (each for each in extra_pods(shop)[0]["spec"]["initContainers"] if each["name"] == SIDECAR)
        images.append(sidecar["image"])
        return PASSED

    def outside_host(*options):
        words = ("test", "shop/web", *HERE, "--dependency", "db.example.com:5432", "--dry-run", "--json", *options)
        return json.loads(simian(shop, *words).stdout)["tests"][-1]["evidence"]

    replace_measurement(monkeypatch, measure)
    simian(shop, *TEST, *HERE, "--image", "mirror.example.com/python:3.13")
    simian(shop, *TEST, *HERE)
    assert [image.startswith("mirror.") for image in images] == [True, False]
    assert "--external-host" not in outside_host("--external-host", "*.example.com")
    assert "--external-host" in outside_host()


@pytest.mark.slow
def test_annotated_variable_needs_the_option(shop):
    shop.annotate("Deployment", "web", TEST_ENV, '{"WORKERS": "0"}')
    refused = simian(shop, *TEST, *HERE)
    assert (refused.returncode, "--allow-env" in refused.stdout, created_pods(shop)) == (3, True, 0)
    assert (simian(shop, *TEST, *HERE, "--allow-env", "WORKERS").returncode, created_pods(shop)) == (0, 1)


# The key and the ledger


@pytest.mark.slow
@pytest.mark.parametrize(("roles", "identity"), [(None, "kube-system"), (DEVELOPER, "shop")])
def test_cluster_is_identified_by_a_readable_namespace(shop, roles, identity):
    with restricted_to(shop, roles) if roles else nullcontext():
        assert simian(shop, *TEST, *HERE).returncode == 0
    (folder,) = folders(shop)
    uid = shop.get("Namespace", identity)["metadata"]["uid"]
    assert read_config(folder / "simian.yaml").settings.platforms.cluster_uid == uid
    assert (folder / "simian.db").exists()
    assert [stat.S_IMODE(each.stat().st_mode) for each in (folder, folder / "simian.key")] == [0o700, 0o600]
    assert sorted(each.name for each in shop.folder.iterdir()) == ["kubeconfig", "state"]


@pytest.mark.slow
def test_namespaces_and_contexts_of_one_cluster_share_a_ledger(shop):
    api = workload("Deployment", "api", {}, replicas=1)
    api["metadata"] |= {"namespace": "billing", "labels": {OPT_IN: "enabled"}, "annotations": {TEST_ENV: "{}"}}
    spec = {"selector": {"app": "api"}, "ports": [{"port": 80}]}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "api", "namespace": "billing"}, "spec": spec}
    shop.create(namespace("billing"), api, service)
    guides.name_contexts(shop.folder, {"here": shop, "alias": shop})
    with restricted_to(shop, {**DEVELOPER, "billing": EDIT}):
        assert simian(shop, *TEST, *HERE).returncode == 0
        assert simian(shop, "test", "api", "-n", "billing", "--only", "shutdown", "--context", "alias").returncode == 0
        guides.name_contexts(shop.folder, {"renamed": shop})
        rows = simian(shop, "coverage", "--context", "renamed").stdout.splitlines()
    assert [row.split()[0] for row in rows if "passed" in row and "/" in row] == ["billing/api", "shop/web"], rows
    assert len(folders(shop)) == 1


@pytest.mark.slow
def test_context_that_leads_to_another_cluster_gets_its_own_ledger(shop, developer, tmp_path_factory):
    assert simian(shop, *TEST, *HERE).returncode == 0
    with open_shop(tmp_path_factory.mktemp("other"), [namespace("first"), namespace("shop")]):
        assert simian(shop, "coverage", *HERE).returncode == 2
        simian(shop, *TEST, *HERE)
    assert len({(folder / "simian.key").read_text() for folder in folders(shop)}) == 2


@pytest.mark.slow
def test_report_and_coverage_show_this_users_tests(shop, developer):
    run = json.loads(simian(shop, *TEST, *HERE, "--json").stdout)["run"]
    for words in (("report", run), ("report", "--since", "1d"), ("coverage",)):
        done = simian(shop, *words, *HERE)
        assert (done.returncode, "shop/web" in done.stdout, "only the tests that you" in done.stderr) == (0, True, True)
        assert "403 " not in done.stdout + done.stderr
    assert suggested(simian(shop, "coverage")) == ["coverage", *HERE]


@pytest.mark.slow
def test_revert_deletes_the_pod_after_a_crash(shop, developer, monkeypatch):
    assert simian(shop, *TEST, *HERE).returncode == 0
    with monkeypatch.context() as crash:
        crash.setattr("simian_army.extensions.resilience.runs.ResilienceExtension.start", lambda *_: None)
        crash.setattr("simian_army.actions.runs.whole_run.WholeRun._follow", lambda *_: None)
        crash.setattr("simian_army.engine.hold.FaultHolder.start", lambda *_: None)
        crash.setattr("simian_army.engine.hold.FaultHolder.stop", lambda *_: [])
        simian(shop, *TEST, *HERE)
    assert extra_pods(shop)
    done = simian(shop, "revert", "--all", *HERE)
    assert (done.returncode, "only the tests that you" in done.stderr, extra_pods(shop)) == (0, True, []), done


@pytest.mark.slow
def test_halt_resume_and_status_need_the_fleets_configuration(shop):
    assert simian(shop, *TEST, *HERE).returncode == 0
    generated = str(folders(shop)[0] / "simian.yaml")
    for words in (("halt",), ("resume", "--reason", "over"), ("status",)):
        done = simian(shop, *words, *HERE)
        assert (simian(shop, *words).returncode, done.returncode) == (2, 2)
        assert suggested(done) == ["revert", "--all", *HERE]
    assert simian(shop, "halt", "-c", generated).returncode == 2


@pytest.mark.slow
def test_personal_configuration_cannot_have_monkeys(shop):
    shop.configure("{name: a, use: chaos, on: kubernetes, schedule: {every: 1h}}", more="personal: {}")
    done = simian(shop, "plan")
    assert (done.returncode, "personal" in done.stderr) == (2, True)


# Guards


@pytest.mark.slow
@pytest.mark.parametrize(
    "forbid",
    [
        lambda shop: shop.label("Deployment", "web", "simian-army/opt-out", "true"),
        lambda shop: shop.label("Namespace", "shop", "simian-army/opt-out", "true"),
        lambda shop: shop.annotate("Namespace", "shop", HALT, "an incident"),
        lambda shop: shop.annotate("Namespace", "shop", "simian-army/require-configuration", "true"),
    ],
    ids=["opt-out", "namespace opt-out", "namespace halt", "configuration required"],
)
def test_guard_prevents_the_test(shop, developer, forbid):
    forbid(shop)
    done = simian(shop, *TEST, *HERE)
    assert (done.returncode, created_pods(shop), "GitOps" in done.stdout) == (3, 0, False), done


@pytest.mark.slow
def test_risky_default_priority_needs_the_printed_cluster_role(shop):
    shop.change("Deployment", "web", {"spec": {"template": {"spec": {"priorityClassName": "low", "priority": -5}}}})
    low = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "low"}, "value": -5}
    shop.create(PRIORITY_CLASS_API, low)
    with restricted_to(shop, DEVELOPER):
        done = simian(shop, *TEST, *HERE)
    assert (done.returncode, created_pods(shop), "create clusterrole" in done.stdout) == (3, 0, True), done.stdout
    verb, resource, group = re.search(
        r"create clusterrole \S+ --verb=(\w+) --resource=(\w+)\.(\S+)`", done.stdout
    ).groups()
    with restricted_to(shop, {**DEVELOPER, "": [rule(group, resource, [verb])]}):
        assert (simian(shop, *TEST, *HERE).returncode, created_pods(shop)) == (0, 1)


@pytest.mark.slow
def test_namespace_that_requires_a_configuration_accepts_one(shop):
    shop.annotate("Namespace", "shop", "simian-army/require-configuration", "true")
    shop.configure()
    done = simian(shop, *TEST)
    assert (done.returncode, "blackouts" in done.stderr) == (0, False)


@pytest.mark.slow
@pytest.mark.parametrize(("home", "option"), [("simian-army", "simian-army"), ("simian-army", "ops"), ("ops", "ops")])
def test_fleets_halt_prevents_the_test(shop, home, option):
    halt_fleet(shop, home)
    done = simian(shop, *TEST, *HERE, "--halt-namespace", option)
    assert (done.returncode, created_pods(shop), "an incident" in done.stdout) == (3, 0, True), done
    assert f"{home}/simian-army-halt) was read" in done.stderr


@pytest.mark.slow
def test_fleets_halt_ends_a_running_test(shop, monkeypatch):
    def measure(progress):
        halt_fleet(shop, "simian-army")
        until("the halt to end the test", lambda: progress.wait(0.02), 60, 0.02)
        raise Stopped

    replace_measurement(monkeypatch, measure)
    done = simian(shop, *TEST, *HERE)
    assert (done.returncode, "an incident" in done.stdout, extra_pods(shop)) == (4, True, []), done


@pytest.mark.slow
def test_forbidden_halt_is_reported_and_the_test_continues(shop, developer):
    halt_fleet(shop, "simian-army")
    done = simian(shop, *TEST, *HERE, "--verbose")
    assert (done.returncode, "cannot stop this test" in done.stderr) == (0, True), done
    assert "permission to list priorityclasses" in done.stdout
    assert "blackouts, probes and protected namespaces do not apply" in done.stderr
    assert "403 " not in done.stdout + done.stderr


@pytest.mark.slow
def test_halt_that_fails_for_another_reason_prevents_the_test(shop):
    with shop.refusing("simian-army-halt", code=500):
        assert (simian(shop, *TEST, *HERE).returncode, created_pods(shop)) == (3, 0)


def test_halt_without_a_configuration_shows_how_to_stop_a_fleet(tmp_path):
    done = run_simian("halt", cwd=tmp_path)
    assert (done.returncode, suggested(done)) == (2, ["halt", "-c", "FILE"])
    assert re.search(f"`kubectl --context .* annotate .*{HALT}=", done.stderr)
