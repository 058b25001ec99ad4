"""The guide to cluster tests, followed on the demo's cluster, whose test pods serve over real sockets."""

import json
import re
import shlex

import pytest
import yaml

from simian_army.embedded.kube.patches import json_patch
from simian_army.embedded.resilience.demo_kubelet import DemoKubelet
from tests.docs import guides
from tests.stories.restricted_user import DEVELOPER, restricted_to
from tests.stories.shop import open_shop
from tools.command import run_simian

PAGE = "guides/test-a-service.md"


def cluster_commands():
    """The commands for the Deployment: its first test, and the later ones."""
    return [command for command in guides.commands(PAGE) if "shop/web" in command]


def opt_in(shop):
    """Carry out the guide's `kubectl label` and `kubectl annotate`."""
    label, annotate = (command for command in guides.commands(PAGE) if command[0] == "kubectl")
    guides.label(shop, label)
    shop.annotate("Deployment", "web", *annotate[-1].split("="))


def without_figures(text):
    return re.sub(r"[\d.]*\d", "N", " ".join(text.split()))


def test_configuration_for_teams_works(tmp_path):
    live, *_ = cluster_commands()
    with open_shop(tmp_path) as shop:
        guides.name_contexts(tmp_path, {"my-context": shop})
        guides.simian(["simian", "init"], tmp_path)
        guides.go_live(shop, yaml.safe_load(guides.blocks(PAGE, "yaml")[0]), tmp_path / "simian.yaml")
        opt_in(shop)
        assert "Would test shop/web" in guides.simian([*live, "--dry-run"], tmp_path).stdout
    assert (tmp_path / "simian.db").exists()


@pytest.mark.slow
def test_later_commands_plan_a_test(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    _first, *commands = cluster_commands()
    assert commands
    with open_shop(tmp_path) as shop:
        guides.name_contexts(tmp_path, {"my-context": shop})
        opt_in(shop)
        for command in commands:
            assert "Would test shop/web" in guides.simian([*command, "--dry-run"], tmp_path).stdout


@pytest.mark.slow
def test_namespace_user_finds_and_fixes_a_weakness(tmp_path, monkeypatch):
    live, *_ = cluster_commands()
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    with open_shop(tmp_path) as shop, restricted_to(shop, DEVELOPER):
        shop.server.manager.kubelet = DemoKubelet(shop.server.cluster)
        guides.name_contexts(tmp_path, {"my-context": shop})
        opt_in(shop)
        failed = run_simian(*live[1:], "--report", "result.xml", cwd=tmp_path)
        assert failed.returncode == 1, failed.stdout + failed.stderr
        # The rows depend on the machine's timing, and the notes after the heading on the cluster.
        shown = guides.blocks(PAGE, "text")[0]
        for part in (shown.split("  passed")[0], shown.split("\n\n")[1]):
            assert without_figures(part) in without_figures(failed.stdout)
        assert 'failures="1"' in (tmp_path / "result.xml").read_text()

        command = shlex.split(re.search(r"kubectl .*", failed.stdout.replace("\\\n", ""))[0])
        assert command[:8] == ["kubectl", "--context", "my-context", "-n", "shop", "patch", "deployment", "web"]
        shop.change(
            "Deployment", "web", {"spec": json_patch(shop.get("Deployment", "web"), json.loads(command[-1]))["spec"]}
        )
        shop.server.settle(30)
        passed = json.loads(guides.simian([*live, "--only", "shutdown", "--json"], tmp_path).stdout)
        assert (passed["verdict"]["result"], passed["revision"], passed["weaknesses"]) == ("passed", "2", [])
        assert not [pod for pod in shop.server.objects("Pod") if pod["metadata"]["name"].startswith("simian-test-")]
