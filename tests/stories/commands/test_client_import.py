"""The official Kubernetes client is slow to import, so only commands that reach a cluster load it, and early."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from simian_army.actions import halt as halt_action
from simian_army.core.model.targets import HALT
from tests.stories.shop import EVICT_PODS, Shop
from tools.cluster.waiting import until
from tools.command import run_simian

ROOT = Path(__file__).parents[3]

OTHER_COMMANDS = """
import sys
from pathlib import Path

import simian_army.sidecar.__main__
from simian_army.cli.commands import COMMANDS
from tools.command import run_simian

server = [sys.executable, "-m", "http.server", "{port}", "--bind", "127.0.0.1"]
local_test = ["test", "--only", "startup", "--readiness", "/?ready", "--", *server]
help_pages = [[name, "--help"] for name in COMMANDS]
for words in [*help_pages, local_test, ["halt"], ["audit"], ["rbac"], ["plugins"]]:
    done = run_simian(*words, cwd=Path.cwd())
    assert done.returncode == 0, done
    assert "kubernetes" not in sys.modules, words
"""

HALT_WITH_HELD_IMPORT = """
import sys
from simian_army.cli import main
from tests.stories.held_import import hold_import

hold_import(sys.stdin.read)
sys.argv = ["simian", "halt", "--reason", "incident"]
main()
"""

STARTED_PROCESS = """
import sys
from pathlib import Path

from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from simian_army.app.watchdog_process import run_watchdog

loaded = read_config(Path("simian.yaml"))
with {}:
    assert "kubernetes.client.api_client" in sys.modules
"""

IMPORTS_IN_THREADS = """
from concurrent.futures import ThreadPoolExecutor, wait
from importlib import import_module

import simian_army.platforms.kubernetes.platform
from tests.stories.held_import import hold_import

imports = []

def start_other_imports():
    for name in ("manifests.api_schema", "api.transport"):
        imports.append(pool.submit(import_module, f"simian_army.platforms.kubernetes.{name}"))
    wait(imports, 1)  # until they are waiting for this thread's import

with ThreadPoolExecutor(2) as pool:
    hold_import(start_other_imports)
    import simian_army.platforms.kubernetes.api.transport
assert len([other.result() for other in imports]) == 2
"""


@contextmanager
def python(program: str, folder: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Run a program in a new process. At the end of the block, close its input, and expect it to succeed."""
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "TMPDIR": str(folder)}
    with subprocess.Popen([sys.executable, "-c", program], cwd=folder, env=environment, stdin=subprocess.PIPE) as child:
        yield child
    assert child.returncode == 0


def run_python(program: str, folder: Path) -> None:
    with python(program, folder):
        pass


def configmap_halt(shop: Shop) -> str | None:
    for configmap in shop.server.objects("ConfigMap"):
        if configmap["metadata"]["name"] == "simian-army-halt":
            return configmap["metadata"].get("annotations", {}).get(HALT)
    return None


def ledger_phases(shop: Shop) -> list[str]:
    lines = run_simian("audit", "--json", cwd=shop.folder).stdout.splitlines()
    return [json.loads(line)["event"] for line in lines]


@pytest.mark.slow
def test_other_commands_local_tests_and_sidecars_do_not_load_it(shop: Shop) -> None:
    run_python(OTHER_COMMANDS, shop.folder)


@pytest.mark.slow
@pytest.mark.parametrize(
    "process", ["open_context(loaded) as context, build_app(context)", "run_watchdog(loaded, until_idle=True)"]
)
def test_agent_and_watchdog_load_it_before_any_guard_or_revert(shop: Shop, process: str) -> None:
    run_python(STARTED_PROCESS.format(process), shop.folder)


@pytest.mark.slow
def test_threads_can_load_it_at_the_same_time(tmp_path: Path) -> None:
    run_python(IMPORTS_IN_THREADS, tmp_path)


@pytest.mark.slow
def test_halt_writes_the_ledger_while_the_client_is_loading(shop: Shop) -> None:
    shop.configure(EVICT_PODS, more="halt: {namespace: shop}\nleader: {namespace: shop}")
    assert ledger_phases(shop) == []
    with python(HALT_WITH_HELD_IMPORT, shop.folder):
        until("the halt in the ledger", lambda: ledger_phases(shop) == ["halted"], 60)
        assert configmap_halt(shop) is None
    assert configmap_halt(shop) == "incident"


def test_halt_writes_the_configmap_while_the_ledger_hangs(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.configure(EVICT_PODS, more="halt: {namespace: shop}")
    open_context = halt_action.open_context

    def open_after_the_configmap(*arguments, **options):
        until("the halt in the ConfigMap", lambda: configmap_halt(shop) == "incident", 60)
        return open_context(*arguments, **options)

    monkeypatch.setattr(halt_action, "open_context", open_after_the_configmap)
    assert run_simian("halt", "--reason", "incident", cwd=shop.folder).returncode == 0
    assert ledger_phases(shop) == ["halted"]
