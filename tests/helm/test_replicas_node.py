"""A fleet as a platform team runs it, with two agents and PostgreSQL, through upgrades, outages and a crowd."""

import json
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest

from tests.helm.chart import CHART, FULL, HOME, KEY, RELEASE
from tests.helm.release import IMAGE, SHOP, Release, monkey
from tests.helm.users import PLUGIN, User
from tests.real.cluster import debian
from tests.released.snapshot import REPOSITORY, released_tree
from tools.cluster.images import Archive
from tools.cluster.node_init import ADDRESS
from tools.cluster.postgres import PASSWORD, Postgres
from tools.cluster.waiting import until

pytestmark = pytest.mark.timeout(1200, func_only=True)

MANUAL = {"manual": True}
MONKEYS = [
    monkey("pods", "pod-evict", "app=web", schedule=MANUAL),
    monkey("images", "pod-failure", "app=sick", schedule=MANUAL, hold="1h"),
]
NEW_KEY = "7e2a9c41" * 8
WAIT = ("--wait", "--timeout", "200s")


@dataclass
class Fleet:
    release: Release
    database: Postgres
    admin: User
    values: dict

    def upgrade(self):
        """Apply the values, and return the strategy with which the agents were replaced."""
        self.release.run("upgrade", RELEASE, str(CHART), "-f", str(self.release.helm.values(self.values)), *WAIT)
        until("two agents", lambda: len(self.agents()) == 2 and self.leader() in self.agents(), 120, 1)
        path = "jsonpath={.spec.strategy.type}"
        return self.release.node.kubectl("get", "deployment", f"{FULL}-agent", "-n", HOME, "-o", path)

    def agents(self):
        pods = self.release.node.pods(HOME, "app.kubernetes.io/component=agent")
        return {pod["metadata"]["name"]: pod for pod in pods}

    def leader(self):
        holder = self.release.node.kubectl("get", "leases", "-n", HOME, "-o", "jsonpath={..holderIdentity}")
        return holder.partition("@")[2].partition("/")[0]

    def in_standby(self, *words):
        (standby,) = self.agents().keys() - {self.leader()}
        return self.admin.kubectl("exec", "-n", HOME, standby, "--", "simian", *words)

    def events(self, name):
        lines = self.admin.simian("audit", "--json", "--last", "1000").splitlines()
        return [event for event in map(json.loads, lines) if event["event"] == name]


@pytest.fixture
def database(real_node):
    """A PostgreSQL server, which pods reach at the node's address."""
    debian.install(("socat",), lambda: shutil.which("socat") is not None)
    sockets = real_node.folder / "postgres"
    sockets.mkdir()
    sockets.chmod(0o777)
    real_node.folder.chmod(0o711)
    with Postgres(debian.postgres_binaries(), unix_socket_directories=str(sockets)) as server:
        server.run(f"CREATE USER simian PASSWORD '{PASSWORD}'", "CREATE DATABASE simian OWNER simian")
        relay = ("socat", f"TCP-LISTEN:5432,bind={ADDRESS},fork,reuseaddr", f"UNIX:{sockets}/.s.PGSQL.{server.port}")
        real_node.serve("postgres", 5432, *relay)
        yield server
        real_node.stop_serving("postgres")


@pytest.fixture
def fleet(release, database, tmp_path):
    """The last release, with its own chart and image."""
    tree = released_tree(tmp_path)
    (tree / ".tools").symlink_to(REPOSITORY / ".tools")  # it has uv, unless that is on PATH
    image = Archive(f"{IMAGE['repository']}:released", release.node.folder / "released.tar")  # the node sees it
    subprocess.run([sys.executable, "-m", "tools.packaging.image", image.path, image.name], cwd=tree, check=True)
    release.node.load(image)
    release.deploy("web")

    values = release.values(MONKEYS) | {"key": {"value": KEY}, "agent": {"replicas": 2, "grace": 20}}
    values["ledger"] = {"url": f"postgresql://simian:{PASSWORD}@{ADDRESS}/simian"}
    values["config"]["safety"]["recovery_limit"] = "1m"
    del values["config"]["halt"]
    file = release.helm.values(values | {"image": IMAGE | {"tag": "released"}})
    release.run("install", RELEASE, str(tree / "helm/simian-army"), "-f", str(file), *WAIT)
    return Fleet(release, database, User(release.node.kubeconfig, tmp_path), values)


def test_restarts_change_nothing(fleet):
    upgrades_from_the_last_release(fleet)
    refuses_wrong_values(fleet)
    halts_through_the_standby(fleet)
    halts_while_the_database_is_down(fleet)
    fails_a_recovery_that_outlasts_the_leader(fleet)
    rotates_the_key(fleet)
    survives_a_crowd(fleet)


def upgrades_from_the_last_release(fleet):
    fleet.release.simian("once", "pods")
    assert fleet.upgrade() == "Recreate"
    assert len(fleet.events("judged")) == 1

    fleet.values["config"]["timezone"] = "Europe/Berlin"
    assert fleet.upgrade() == "RollingUpdate"


def refuses_wrong_values(fleet):
    agents = fleet.agents().keys()
    misplaced = {**MONKEYS[0], "with": {"fault": "scale-down", "to": 2}}
    file = fleet.release.helm.values(fleet.values | {"config": fleet.values["config"] | {"monkeys": [misplaced]}})
    words = ("upgrade", RELEASE, str(CHART), "-n", HOME, "-f", str(file), *WAIT)
    done = fleet.release.helm.run(*words, KUBECONFIG=str(fleet.release.node.kubeconfig))
    assert done.returncode == 1
    assert "config.monkeys[0].with.to" in done.stdout + done.stderr
    assert fleet.agents().keys() == agents


def halts_through_the_standby(fleet):
    with fleet.admin.start("once", "images"):
        until("the fault", fleet.release.has_failing_image, 120)
        fleet.database.run("ALTER USER simian PASSWORD 'another'")  # the leader keeps its connections
        done = fleet.in_standby("halt", "--reason", "a rejected password")
        assert done.returncode == 0, done.stderr
        until("the leader to revert it", fleet.release.is_reverted, 20)
    fleet.database.run(f"ALTER USER simian PASSWORD '{PASSWORD}'")
    assert "a rejected password" in fleet.events("halted")[-1]["data"]["reason"]
    fleet.admin.simian("resume", "--reason", "it is over")


def halts_while_the_database_is_down(fleet):
    fleet.database.stop()
    fleet.admin.simian("halt", "--reason", "an outage")
    fleet.database.start()
    until("its record", lambda: "an outage, by admin" in fleet.events("halted")[-1]["data"]["reason"], 120, 2)
    fleet.admin.simian("once", "pods", code=3)
    fleet.admin.simian("resume", "--reason", "it is over")


def fails_a_recovery_that_outlasts_the_leader(fleet):
    node = fleet.release.node
    node.settle(SHOP)
    judged = len(fleet.events("judged"))
    node.kubectl("create", "quota", "full", "-n", SHOP, "--hard=pods=1")
    with fleet.admin.start("once", "pods"):
        until("the eviction", lambda: len(fleet.release.pods("web")) == 1, 120)
        node.kubectl("delete", "pod", "-n", HOME, fleet.leader())
    (outcome,) = until("the verdict", lambda: fleet.events("judged")[judged:], 240, 5)
    assert outcome["data"]["outcome"] == "bad"
    node.kubectl("delete", "quota", "full", "-n", SHOP)


def rotates_the_key(fleet):
    judged = len(fleet.events("judged"))
    fleet.admin.simian("halt", "--reason", "a new key")
    fleet.values["key"] = {"value": NEW_KEY, "earlier": [{"value": KEY}]}
    assert fleet.upgrade() == "Recreate"
    fleet.admin.simian("audit", "verify")
    fleet.admin.simian("resume", "--reason", "the key is rotated")
    assert len(fleet.events("rotated")) == 1
    assert len(fleet.events("judged")) == judged


def survives_a_crowd(fleet):
    before = fleet.agents()
    why = ("why", f"{SHOP}/sick")
    inject = ("inject", "pod-failure", f"{SHOP}/sick", "--hold", "20s", "--no-measure")

    def run(words):
        done = fleet.admin.kubectl(*PLUGIN, *words)
        # The users share this machine with the node, whose CPU priority can starve kubectl before it reaches the agent.
        is_starved = "no response from context" in done.stderr
        return fleet.admin.kubectl(*PLUGIN, *words) if is_starved else done

    with ThreadPoolExecutor(40) as pool:
        results = list(pool.map(run, [why, inject] * 20))
    assert [done.stderr for done in results if done.returncode not in (0, 3, 4)] == []
    assert any(done.returncode == 0 for done in results)
    for name, pod in fleet.agents().items():
        assert pod["status"]["containerStatuses"] == before[name]["status"]["containerStatuses"]
