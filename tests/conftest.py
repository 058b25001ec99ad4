"""Shared fixtures, which provide real components and isolate tests from the host machine."""

import fcntl
import gc
import os
import sys
import threading
from contextlib import ExitStack, nullcontext, suppress
from typing import TYPE_CHECKING

import pytest
import structlog
from hypothesis import HealthCheck, is_hypothesis_test, settings

from simian_army.app.context import read_config
from simian_army.app.watchdog import WatchdogStarter
from simian_army.app.watchdog_process import run_watchdog
from simian_army.core.util.log import JSON_LINES
from simian_army.core.util.printed_commands import Destination, set_destination
from simian_army.recovery.watchdog import client
from tests.cheap import take_shortcuts
from tests.dates import fixed_date
from tests.loopback import only_loopback
from tests.real.cluster import agent_image, machine, rollout_tools
from tests.real.cluster.build import CONTROL_PLANE, require
from tests.real.cluster.debian import postgres_binaries
from tests.real.cluster.policy import needs
from tools.cluster import build
from tools.cluster.images import Archive
from tools.cluster.node import Node
from tools.cluster.plane import RARE_PROGRESS, Cluster
from tools.cluster.postgres import Postgres
from tools.cluster.toxi import Toxi
from tools.cluster.waiting import BUSY

if TYPE_CHECKING:
    from collections.abc import Generator, Iterator
    from pathlib import Path

pytest_plugins = ["tests.threads"]

take_shortcuts()

# each run tries the same examples; on a busy machine the time of one says nothing about the code
ours = settings(derandomize=True, deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("ours", ours)
examples = int(os.environ.get("SIMIAN_EXAMPLES", "5000"))
settings.register_profile("soak", ours, derandomize=False, max_examples=examples, database=None)
settings.load_profile("ours")

# as core/util/log.py does at its first message: a test that captures logs before would leave them on stdout
structlog.configure(logger_factory=lambda *_: structlog.PrintLogger(sys.stderr))

REAL = {"real_cluster", "real_node", "built_image", "real_toxiproxy", "postgres", "helm", "alertmanager", "prometheus"}
"""The fixtures that need more than Python."""
FAKE = {
    "AWS_ACCESS_KEY_ID": "testing",
    "AWS_SECRET_ACCESS_KEY": "testing",
    "AWS_SESSION_TOKEN": "testing",
    "AWS_DEFAULT_REGION": "eu-west-1",
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    "AWS_EXECUTION_ENV": "",
    **dict.fromkeys((f"ECS_CONTAINER_METADATA_{name}" for name in ("FILE", "URI", "URI_V4")), ""),
    "KUBECONFIG": os.devnull,
}
"""What tests and their processes get instead of the credentials of whoever runs them."""


@pytest.fixture(autouse=True)
def commands_begin_anew() -> None:
    """Forget which configuration the previous test read, which printed commands name, and that it wrote a log."""
    set_destination(Destination())
    JSON_LINES.clear()


@pytest.fixture(autouse=True)
def kubeconfig_is_restored(monkeypatch: pytest.MonkeyPatch) -> None:
    """Restore the variable after each test, in whichever order the test and its fixtures undo their changes to it."""
    monkeypatch.setenv("KUBECONFIG", os.environ["KUBECONFIG"])


@pytest.fixture(scope="session", autouse=True)
def nothing_leaves_the_machine() -> Iterator[None]:
    """Refuse every connection outside loopback, and hide the user's own credentials."""
    with pytest.MonkeyPatch.context() as patch:
        for name, value in FAKE.items():
            patch.setenv(name, value)
        with only_loopback():
            yield


@pytest.fixture(autouse=True)
def watchdogs_are_threads(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Run the watchdog of an agent in this process in a thread, which starts at once."""
    over = threading.Event()
    threads = list[threading.Thread]()
    start = WatchdogStarter.__call__

    def begin(starter: WatchdogStarter) -> None:
        if starter.server_urls:  # it finds the embedded servers by its environment
            start(starter)
            return
        threads.append(threading.Thread(target=_undertake, args=(starter.config, over), daemon=True))
        threads[-1].start()

    monkeypatch.setattr(WatchdogStarter, "__call__", begin)
    monkeypatch.setattr(client, "START_TIMEOUT", BUSY)
    yield
    over.set()
    for thread in threads:
        thread.join()


def _undertake(config: Path, over: threading.Event) -> None:
    with suppress(Exception):  # a process would only have written it to its log
        with run_watchdog(read_config(config), until_idle=True) as watchdog:
            watchdog.stopping = over
            watchdog.run()


def pytest_sessionstart(session: pytest.Session) -> None:
    """Let `simian` print whole lines, which tests compare; pytest's own stay as wide as the terminal."""
    if session.config.pluginmanager.has_plugin("terminalreporter"):
        writer = session.config.get_terminal_writer()
        writer.fullwidth = min(writer.fullwidth, 120)
    os.environ["COLUMNS"] = "4000"
    os.environ.pop("SIMIAN_CONFIG", None)  # it would point commands at the developer's own fleet


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    """Let one worker at a time import a test file, so that the first compiles it and the others use its bytecode."""
    with fixed_date(), ExitStack() as stack:
        if isinstance(collector, pytest.Module):
            fcntl.flock(stack.enter_context(collector.path.open()), fcntl.LOCK_EX)
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Run a test and its fixtures at the fixed date, unless it shares the machine's clock with another process."""
    shares_clock = any(map(item.get_closest_marker, ("real", "crash", "real_date")))
    with nullcontext() if shares_clock else fixed_date():
        return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the tests that need real components, and group those that share a cluster, a browser or the image.

    Each worker has its own session fixtures. `make test-real` sends a whole group to one worker, so that each cluster
    starts once, and no test drains its nodes or kills its API server during another.
    """
    for item in items:
        names = set(getattr(item, "fixturenames", ()))
        if names & REAL:
            item.add_marker(pytest.mark.real)
        if is_hypothesis_test(getattr(item, "obj", None)):
            item.add_marker(pytest.mark.slow)
        if "real_node" in names or item.get_closest_marker("alone") or item.get_closest_marker("weaknesses"):
            item.add_marker(pytest.mark.node)
        if "argo_rollouts" in names:
            item.add_marker(pytest.mark.rollouts)
        clusters = names & {"real_node", "real_cluster"}
        for group in clusters or names & {"browser", "built_image"}:
            item.add_marker(pytest.mark.xdist_group(group))
        if names & {"real_node", "built_image", "real_cluster"} and item.get_closest_marker("timeout") is None:
            # the first test may build kwok or an image, which takes minutes that are not its own
            item.add_marker(pytest.mark.timeout(900, func_only=True))
    items.sort(key=lambda item: item.path.parent.match("real/latency"))  # last, since their nodes run until the end


def pytest_collection_finish() -> None:
    """Exempt the modules and the collected tests from garbage collection, since they live until the process exits."""
    gc.freeze()


@pytest.fixture(scope="session")
def real_cluster() -> Iterator[Cluster]:
    """A started real cluster with four nodes, shared by the whole run: work in a namespace of your own."""
    require(*CONTROL_PLANE, build.kwok)
    with Cluster(progress=RARE_PROGRESS) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def argo_rollouts(real_cluster: Cluster) -> Iterator[None]:
    """Argo Rollouts in the real cluster, with its controller."""
    with rollout_tools.argo_rollouts(real_cluster):
        yield


@pytest.fixture(scope="module")
def flagger(real_cluster: Cluster) -> Iterator[None]:
    """Flagger in the real cluster, with its controller. It routes by the objects of Istio, which itself does not run."""
    with rollout_tools.flagger(real_cluster):
        yield


@pytest.fixture(scope="session")
def real_node() -> Iterator[Node]:
    """A started real node with its own control plane, shared by the whole run: work in a namespace of your own."""
    machine.ready()
    require(*CONTROL_PLANE, build.node)
    with Node() as node, node.cpu_priority():  # starved pods fail their probes, and a starved agent loses its lease
        yield node


@pytest.fixture(scope="session")
def built_image() -> Archive:
    """The agent's image, built from this tree."""
    try:
        return agent_image.built()
    except build.CannotBuildError as error:
        needs(f"the agent's image cannot be built: {error}")


@pytest.fixture(scope="session")
def agents_image(real_node: Node, built_image: Archive) -> str:
    """The name of the agent's image, which the real node has."""
    real_node.load(built_image)
    return built_image.name


@pytest.fixture(scope="session")
def real_toxiproxy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The URL of a started real toxiproxy, shared by the whole run: remove the proxies you make."""
    require(build.toxiproxy)
    with Toxi(tmp_path_factory.mktemp("toxiproxy")) as server:
        yield server.url


@pytest.fixture(scope="session")
def postgres() -> Iterator[Postgres]:
    """A started PostgreSQL, shared by the whole run: work in a database of your own; leave it running."""
    with Postgres(postgres_binaries()) as server:
        yield server
