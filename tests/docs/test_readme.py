"""The commands in the README and in docs/getting-started/first-fault.md work as written."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.app.context import read_config
from tests.docs import guides
from tests.real.e2e.sandbox import started
from tests.stories.shop import EVICT_PODS, Shop, open_shop
from tools.cluster import build
from tools.cluster.fleet import FleetOptions, fleet
from tools.cluster.plane import Cluster
from tools.cluster.waiting import PATIENT
from tools.command import run_simian
from tools.docs import install, tables
from tools.docs.sample_fleet import write_configuration
from tools.packaging import project

pytestmark = pytest.mark.slow
HOME = Path(__file__).parents[2]
BIN = Path(sys.executable).parent
README = tables.renewed((HOME / "README.md").read_text(), lambda _: install.first_commands("simian-army"))
"""It has the commands for a clone, also once a version is published."""

INSTALLATION = install.commands("simian-army", "0.1.0")
BLOCKS = "".join(re.findall(r"```sh\n(.*?)```", README + INSTALLATION, re.DOTALL))
COMMANDS = re.sub(r" +# .*", "", re.sub(r" *\\\n *", " ", BLOCKS)).splitlines()
STEPS = (HOME / "docs/getting-started/first-fault.md").read_text()
FIRST_RUN = "".join(re.findall(r"```sh\n(.*?)```", STEPS, re.DOTALL)).splitlines()
PREVIEW = 'simian once pods --dry-run --waive cooldown --waive hours --reason "preview"'
CONTEXT = "my-context"
"""The context that the commands name."""


def typed(command: str, folder: Path, **env: str) -> str:
    """Run one command; it must stand there."""
    assert command in [*COMMANDS, *FIRST_RUN], f"the pages do not say {command}"
    name, *words = shlex.split(command)
    if name == "simian":
        done = run_simian(*words, cwd=folder, **env)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout
    said = subprocess.run(
        ["bash", "-c", command],
        cwd=folder,
        env={**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}", **env},
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
    )
    assert said.returncode == 0, said.stdout + said.stderr
    return said.stdout


def test_no_command_reaches_a_cluster_that_it_does_not_name() -> None:
    assert [command for command in COMMANDS if command.startswith(("kubectl", "helm")) and CONTEXT not in command] == []


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    with open_shop(tmp_path) as made:
        yield made


def test_the_first_run_changes_nothing(shop: Shop) -> None:
    kubeconfig = shop.folder / "kubeconfig"
    kubeconfig.write_text(kubeconfig.read_text().replace("here", CONTEXT))
    env = {"KUBECONFIG": str(kubeconfig)}
    typed("simian init --context my-context", shop.folder, **env)
    typed("simian check", shop.folder, **env)
    quiet = shop.config.read_text()  # the blackouts of the template would make the answer depend on the hour
    start = quiet.index("  blackouts:")
    end = quiet.index("  budget:")
    shop.config.write_text(quiet[:start] + quiet[end:])
    assert "dry run" in typed("simian why shop/web", shop.folder, **env)
    assert "shop/web about " in typed("simian plan --days 7", shop.folder, **env)
    assert "pod shop/web-" in typed(PREVIEW, shop.folder, **env)
    assert shop.writes() == []


def test_three_commands_inject_the_first_fault_at_any_hour(shop: Shop) -> None:
    env = {"KUBECONFIG": str(guides.name_contexts(shop.folder, {CONTEXT: shop}))}
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})  # its invented address must get no requests
    before = set(shop.pods("web"))  # it has the label; see test_a_label_opts_a_deployment_in
    typed("simian init --context my-context", shop.folder, **env)
    shop.config.write_text(shop.config.read_text().replace("[sat, sun]", "[mon, tue, wed, thu, fri, sat, sun]"))
    command = 'simian inject pod-delete shop/web --waive hours --reason "my first fault"'
    assert command in COMMANDS
    assert "PASSED" in typed(command, shop.folder, **env)
    assert len(before - set(shop.pods("web"))) == 1
    assert "would be injected" in typed(PREVIEW, shop.folder, **env), "the cooldown does not deny the next step"


def test_the_configuration_plans_evictions_and_checks_conformity(shop: Shop) -> None:
    env = {"KUBECONFIG": str(guides.name_contexts(shop.folder, {CONTEXT: shop}))}
    typed("simian init --context my-context", shop.folder, **env)
    typed("simian check", shop.folder, **env)
    assert "shop/web about " in typed("simian plan --days 7", shop.folder, **env)
    assert "blocked-drain" in typed("simian conform", shop.folder, **env)


def test_the_sample_fleet_has_three_monkeys_and_a_blackout(shop: Shop) -> None:
    env = {"KUBECONFIG": str(guides.name_contexts(shop.folder, {CONTEXT: shop}))}
    write_configuration(shop.folder, shop.get("Namespace", "kube-system")["metadata"]["uid"])
    settings = read_config(shop.config).settings
    assert [monkey.use for monkey in settings.monkeys] == ["chaos", "latency", "conformity"]
    assert settings.safety.blackouts
    assert "pods" in typed("simian plan --days 7", shop.folder, **env)


def test_the_local_test_needs_no_configuration(tmp_path: Path) -> None:
    command = "simian test --request /products --readiness /healthz --dependency redis://localhost -- npm start"
    options = shlex.split(command.partition(" -- ")[0])[1:]
    done = run_simian(*options, "--dry-run", "--", sys.executable, "-m", "http.server", cwd=tmp_path)
    assert "on a local process" in done.stdout, done


def test_a_halt_is_set_checked_and_lifted(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    assert "halted" in typed("simian halt", shop.folder)
    assert "all faults have been reverted" in typed("simian revert --all", shop.folder)
    assert "HALTED" in typed("simian status", shop.folder)
    assert "the halt is lifted" in run_simian("resume", "--reason", "incident resolved", cwd=shop.folder).stdout


def test_the_readme_says_that_nothing_is_published_until_there_is_a_public_address() -> None:
    address = project.about().get("urls", {}).get("Repository", "")
    readme = (HOME / "README.md").read_text()
    assert ("No version is published yet" in readme) is (not address)
    assert ("uv tool install simian-army" in readme) is bool(address)
    assert "uv tool install simian-army" in install.first_commands("ghcr.io/example/simian-army")
    published = install.commands("ghcr.io/example/simian-army", "0.1.0")
    assert "helm install army oci://ghcr.io/example/charts/simian-army " in published
    assert "clone" not in published


def test_make_has_the_targets_that_the_readme_names() -> None:
    """`make test` is this very run. `make push IMAGE=registry.example.com/simian-army:0.1.0` needs a registry."""
    makefile = (HOME / "Makefile").read_text()
    named = {command.split()[1] for command in COMMANDS if command.startswith("make ")}
    assert {name for name in named if f"\n{name}: " not in makefile} == set()


def test_first_commands_need_only_python_and_make() -> None:
    published = install.first_commands("ghcr.io/example/simian-army")
    for page in ((HOME / "README.md").read_text(), published):
        first_block = page.split("```")[1]
        assert [line.partition("#")[0].strip() for line in first_block.splitlines()[1:]] == ["make demo", "make test"]


def test_make_demo() -> None:
    """It runs `simian demo`, which tests/real/e2e/test_demo.py does."""
    recipe = subprocess.run(
        ["make", "--no-print-directory", "-n", "demo"], cwd=HOME, capture_output=True, text=True, check=True
    ).stdout
    assert recipe.splitlines()[-1] == ".venv/bin/simian demo"


def test_sandbox_command_works(tmp_path: Path) -> None:
    command = "simian sandbox"
    assert command in COMMANDS
    (tmp_path / ".venv").symlink_to(BIN.parent)
    with started(f".venv/bin/{command}", tmp_path) as sandbox:
        assert "pod shop/web-" in sandbox.paste(*sandbox.printed("why")).stdout
        assert sandbox.interrupt() == 0


@pytest.mark.real
def test_the_chart_renders_a_dry_run(tmp_path: Path) -> None:
    """tests/helm/test_install_node.py installs it. Without a cluster, Helm renders what it would install."""
    install = "helm install army helm/simian-army --kube-context my-context --namespace simian-army --create-namespace --set image.repository=registry.example.com/simian-army"
    assert install in COMMANDS
    words = ["bash", "-c", f"{install} --dry-run=client"]
    env = {**os.environ, "PATH": f"{build.helm().parent}:{os.environ['PATH']}", "HELM_CACHE_HOME": str(tmp_path)}
    done = subprocess.run(words, cwd=HOME, env=env, capture_output=True, text=True, check=False, timeout=PATIENT)
    assert "changes nothing" in done.stdout, done.stderr


def test_a_label_opts_a_deployment_in(real_cluster: Cluster, tmp_path: Path) -> None:
    real_cluster.namespace("shop")
    for name in ("web", "cart"):
        real_cluster.deployment("shop", name, 2)
    real_cluster.settle("shop")
    made = fleet(real_cluster, tmp_path, FleetOptions(namespaces="shop", dry_run=True))

    def opted_in(name: str) -> bool:
        answer = json.loads(made.simian("why", f"shop/{name}", "--json").stdout.splitlines()[0])
        return next(one["allowed"] for one in answer["verdicts"] if one["guard"] == "opt-in")

    assert not opted_in("web")
    kubeconfig = tmp_path / "my.kubeconfig"
    kubeconfig.write_text(real_cluster.kubeconfig.read_text().replace(f'"{real_cluster.context}"', f'"{CONTEXT}"'))
    path = f"{build.kubectl().parent}:{os.environ['PATH']}"
    command = "kubectl --context my-context -n shop label deployment web simian-army/chaos=enabled"
    typed(command, tmp_path, KUBECONFIG=str(kubeconfig), PATH=path)
    assert (opted_in("web"), opted_in("cart")) == (True, False)
    real_cluster.remove_namespace("shop")


@pytest.mark.real  # it asks the package index
def test_it_is_installed_by_uv_as_a_tool(tmp_path: Path) -> None:
    uv = shutil.which("uv", path=f"{HOME / '.tools/bin'}:{os.environ['PATH']}")
    assert uv, "make puts uv into .tools/bin"
    folders = {"UV_TOOL_DIR": str(tmp_path / "tools"), "UV_TOOL_BIN_DIR": str(tmp_path / "bin")}
    typed("uv tool install .", HOME, PATH=f"{Path(uv).parent}:{os.environ['PATH']}", **folders)
    said = subprocess.run([tmp_path / "bin/simian", "plugins"], capture_output=True, text=True, check=True, timeout=120)
    assert "pod-evict" in said.stdout
