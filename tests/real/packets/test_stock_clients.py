"""Stock clients cannot tell the real injector from a server that has gone silent. `pytest -s` prints what they saw."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.real.cluster import debian, machine
from tests.real.cluster.build import require
from tools.cluster import build
from tools.cluster.waiting import BUSY

pytestmark = [pytest.mark.real, pytest.mark.node, pytest.mark.xdist_group("stock_clients")]

PACKAGES = ("nftables", "redis-server", "python3-redis", "python3-urllib3", "python3-psycopg", "python3-psycopg-pool")
LIBRARIES = Path("/usr/lib/python3/dist-packages")
NAMESPACES = ("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child=KILL", "--mount-proc")


def is_installed() -> bool:
    libraries = (LIBRARIES / name for name in ("redis", "urllib3", "psycopg", "psycopg_pool"))
    return all(map(shutil.which, ("nft", "redis-server"))) and all(library.exists() for library in libraries)


@pytest.fixture(scope="module")
def seen():
    machine.ready()
    debian.install(PACKAGES, is_installed)
    debian.postgres_binaries()
    require(build.coredns)
    command = [*NAMESPACES, sys.executable, "-m", "tests.real.packets.lab", str(build.coredns())]
    done = subprocess.run(command, capture_output=True, text=True, timeout=280, check=False)
    assert done.returncode == 0, done.stderr
    print(done.stdout)
    return json.loads(done.stdout)


@pytest.mark.parametrize("client", ["redis", "http", "postgres", "dns"])
def test_client_fails_as_with_a_silent_server(seen, client):
    injected = seen[f"{client} injected"]
    assert injected == seen[f"{client} silent"]
    assert all(outcome.endswith("after a wait") for outcome in injected["calls"])
    assert injected["other port"] == "ok"


def test_only_the_chosen_traffic_is_dropped(seen):
    dropped = {name for name, outcome in seen["exemptions"].items() if outcome != "ok"}
    assert dropped == {"in networks"}


@pytest.mark.parametrize("fault", ["pod-blackhole", "outbound-blackhole"])
def test_abandoned_transaction_releases_its_lock_after_the_revert(seen, fault):
    assert (seen["lock"][f"during {fault}"], seen["lock"][f"after {fault}"]) == (True, False)


@pytest.mark.parametrize("signal", ["SIGKILL", "SIGSTOP"])
def test_fault_ends_without_its_injector(seen, signal):
    assert seen[signal] < BUSY  # the fault would have lasted ten minutes
