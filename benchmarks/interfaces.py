"""Measure each everyday command and each page of the console on a real API server, as if from a laptop.

Each workload has three pods, a Service, a disruption budget and a ConfigMap, and the ledger has a year of history.
The fleet is a dry run, so that every command sees the same cluster.
"""

import argparse
import json
import re
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import astuple, dataclass
from datetime import timedelta
from functools import partial
from pathlib import Path
from urllib.request import urlopen

from benchmarks.parts.process import Cost, cpu_seconds, megabytes, run_from_launcher
from benchmarks.parts.slow_link import SlowLink, slow_link
from simian_army.app.context import read_config
from simian_army.console.secret import issue_secret
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.runs import SummaryData
from simian_army.core.model.owner_retests import RETEST
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.rows import canonical_json
from simian_army.results.base.result import EXIT_CODES
from simian_army.results.runs.failures import read_analyses
from tools.cluster import world
from tools.cluster.build import CannotBuildError, say
from tools.cluster.fleet import KEY, Fleet, FleetOptions, fleet
from tools.cluster.plane import Cluster
from tools.cluster.waiting import CLOCK, pause, until
from tools.figures import Figure, report_figures
from tools.simulations.ledger_history import NAMESPACES, append_all, fault_events

SIZES = (200, 2000)
DELAY = 0.03
YEAR = timedelta(days=365)
WORKLOADS_PER_DAILY_FAULT = 40
OPEN_SECONDS = 65
"""Long enough for the console to read the cluster again, which it does once a minute."""
WARM_UP_SECONDS = 4
"""Long enough for the first reads and renderings, which a console that stays open does not repeat."""
QUIET_SECONDS = 1.5
TARGET = "shop-0/web-0"

COMMANDS = (
    "status",
    f"why {TARGET}",
    "coverage",
    "plan",
    "check",
    "conform",
    f"conform {TARGET}",
    f"suggest {TARGET}",
    f"inject pod-evict {TARGET} --dry-run",
    "once pods",
    "report --since 90d",
    "audit",
)
WAS_IT_US = f"/was-it-us?workload={TARGET}"
PAGES = (
    WAS_IT_US,  # first, so that its target is not met with what another page has cached
    "/",
    "/coverage",
    "/monkeys",
    "/history",
    "/game-day",
    "/dependency",
    "/workload?id=shop-0/Deployment/web-0",
    "/report?run=run-0",
)
OPEN_CONSOLE = f"an open console, for {OPEN_SECONDS} s"
DENIALS = "denials"
FAILURES = "failures"
FAILED_WORKLOADS = 200
FAILED_NAMESPACES = 10
IDLE_MINUTES = 5
"""Long enough to include the summaries' periodic search and prediction."""
MEGABYTES_READ = {f"why {TARGET}": 2.9, f"conform {TARGET}": 0.5, WAS_IT_US: 2.9}
"""The targets for the questions about one workload, in the large fleet: a tenth of reading the whole cluster."""


@dataclass(frozen=True, slots=True)
class Usage:
    """The cost of one command or page. The memory of a page is the agent's peak so far."""

    requests: int
    megabytes_read: float
    cpu_seconds: float
    megabytes: float
    seconds: float


def create_workloads(cluster: Cluster, numbers: Sequence[int]) -> None:
    """Create these workloads in the namespaces that the generated history names, and wait until their pods run."""
    nodes = cluster.nodes(4)
    namespaces = {f"shop-{number % NAMESPACES}" for number in numbers}
    for namespace in namespaces:
        cluster.namespace(namespace)
    for number in numbers:
        place = f"namespaces/shop-{number % NAMESPACES}"
        name = f"web-{number}"
        deployment = world.deployment(name, 3, {"simian-army/chaos": "enabled"}, {})
        deployment["spec"]["template"]["spec"]["nodeName"] = nodes[number % len(nodes)]
        service = {"metadata": {"name": name}, "spec": {"selector": {"app": name}, "ports": [{"port": 80}]}}
        cluster.admin.create(f"/apis/apps/v1/{place}/deployments", deployment)
        cluster.admin.create(f"/apis/policy/v1/{place}/poddisruptionbudgets", world.budget(name, name, 2))
        cluster.admin.create(f"/api/v1/{place}/services", service)
        cluster.admin.create(f"/api/v1/{place}/configmaps", {"metadata": {"name": name}, "data": {"level": "info"}})
    for namespace in namespaces:
        cluster.settle(namespace, 900)


def open_ledger(folder: Path) -> SqlLedger:
    """Open the ledger in a fleet's folder."""
    return SqlLedger.open(f"sqlite:///{folder / 'simian.db'}", KEY.encode())


def fill_ledger(folder: Path, workloads: int) -> None:
    """Write a year of evictions."""
    runs = YEAR.days * workloads // WORKLOADS_PER_DAILY_FAULT
    start = CLOCK.now() - YEAR
    with open_ledger(folder) as ledger:
        append_all(ledger, (fault_events(number, start + YEAR * number / runs, workloads) for number in range(runs)))


def create_fleet(cluster: Cluster, link: SlowLink, workloads: int, name: str = "fleet") -> Fleet:
    """Return a fleet with a console and a year of history, which reaches the cluster through ``link``."""
    folder = fleet(cluster, cluster.folder / f"{name}-{workloads}", FleetOptions("*", "every: 1h", dry_run=True)).folder
    remote = Fleet(folder, folder / "kubeconfig")
    kubeconfig = json.loads(cluster.kubeconfig.read_text())
    kubeconfig["clusters"][0]["cluster"] = {"server": link.url}
    kubeconfig["users"][0]["user"] = {}
    remote.kubeconfig.write_text(json.dumps(kubeconfig))
    config = remote.config.read_text().replace("safety:\n", "safety:\n  min_age: 0s\n")
    remote.config.write_text(config + 'observe: {listen: "127.0.0.1:0"}\nconsole: {listen: "127.0.0.1:0"}\n')
    remote.config.chmod(0o600)
    fill_ledger(folder, workloads)
    return remote


def measure(link: SlowLink, work: Callable[[], Cost]) -> Usage:
    """Return the cost of ``work``, with the requests that it caused."""
    link.sizes.clear()
    cost = work()
    return Usage(len(link.sizes), sum(link.sizes) / 1e6, cost.cpu_seconds, cost.megabytes, cost.seconds)


def run_command(remote: Fleet, command: str) -> Cost:
    """Run a command to completion."""
    return run_from_launcher(remote.command(*command.split()), remote.environment)


def visit(link: SlowLink, pid: int, url: str, seconds: float = 0) -> Cost:
    """Load a page, or leave a live one open for ``seconds``, and return what that costs the agent."""
    cpu_before = cpu_seconds(pid)
    start = CLOCK.monotonic()
    with urlopen(url, timeout=300) as response:
        while response.readline() and (not seconds or CLOCK.monotonic() - start < seconds):
            pass
    waited = CLOCK.monotonic() - start
    wait_until_quiet(link, pid)
    return Cost(waited, megabytes(pid, "VmHWM"), cpu_seconds(pid) - cpu_before)


def wait_until_quiet(link: SlowLink, pid: int) -> None:
    """Wait until the agent has finished its work. A page does not wait for a slow read, but is still its cause."""

    def is_quiet() -> bool:
        requests = len(link.sizes)
        cpu_before = cpu_seconds(pid)
        pause(QUIET_SECONDS)
        return len(link.sizes) == requests and cpu_seconds(pid) - cpu_before < 0.05 * QUIET_SECONDS

    until("the agent to be idle", is_quiet, 120)


@contextmanager
def running_agent(remote: Fleet, link: SlowLink) -> Iterator[tuple[int, str]]:
    """Start the agent, and yield its process ID and its console's URL."""
    (remote.folder / "run.log").unlink(missing_ok=True)
    agent = remote.start()
    try:
        find_address = partial(re.findall, r"the console is at (http://[0-9.:]+)")
        until("the console to start", lambda: bool(find_address(agent.log.read_text())), 120)
        wait_until_quiet(link, agent.pid)
        yield agent.pid, find_address(agent.log.read_text())[0]
    finally:
        agent.stop()


def measure_all(remote: Fleet, link: SlowLink, only: re.Pattern[str]) -> Iterator[tuple[str, Usage]]:
    """Yield the usage of each command and page that matches ``only``."""
    for command in filter(only.search, COMMANDS):
        yield command, measure(link, partial(run_command, remote, command))
    with running_agent(remote, link) as (pid, console):
        secret = issue_secret(read_config(remote.config), CLOCK.now())
        for page in filter(only.search, PAGES):
            url = f"{console}{page}{'&' if '?' in page else '?'}secret={secret}"
            yield page, measure(link, partial(visit, link, pid, url))
        if only.search(OPEN_CONSOLE):
            url = f"{console}/live/?secret={secret}"
            visit(link, pid, url, WARM_UP_SECONDS)
            yield OPEN_CONSOLE, measure(link, partial(visit, link, pid, url, OPEN_SECONDS))


def measure_denials(remote: Fleet, link: SlowLink) -> float:
    """Request a real run while every workload is in its cooldown, and return the kB stored for each denied one.

    A requested run stores more than a scheduled one, because the agent also responds to the request.
    """
    config = remote.config.read_text().replace("dry_run: true", "dry_run: false")
    config = config.replace("cooldown: 0s", "cooldown: 60d")
    config = config.replace("{every: 1h}", "{manual: true}, traffic: false")  # kwok's Services must get no requests
    remote.config.write_text(config)
    with running_agent(remote, link), open_ledger(remote.folder) as ledger:
        before = ledger.last_seq()
        done = subprocess.run(remote.command("once", "pods"), env=remote.environment, capture_output=True, check=False)
        if done.returncode != EXIT_CODES["not tested"]:
            raise SystemExit(f"the run was not denied:\n{done.stdout.decode()}{done.stderr.decode()}")
        # Only a fleet's first run records when each workload opted in.
        events = [event for event in ledger.query(after=before) if event.phase is not Phase.FOUND]
    denied = {row.group for event in events for row in SummaryData.of(event).denied}
    return sum(len(canonical_json(event.data)) for event in events) / len(denied) / 1000


def measure_failures(cluster: Cluster, link: SlowLink, existing: int) -> Iterator[Figure]:
    """Yield the cost of a leader with many open failures: while it is idle, and after all owners have annotated."""
    workloads = FAILED_WORKLOADS * NAMESPACES // FAILED_NAMESPACES
    numbers = [number for number in range(workloads) if number % NAMESPACES < FAILED_NAMESPACES]
    create_workloads(cluster, [number for number in numbers if number >= existing])
    remote = create_fleet(cluster, link, workloads, FAILURES)
    runs = {number: number + workloads * YEAR.days for number in numbers}  # the history has the lower numbers
    config = remote.config.read_text().replace("dry_run: true", "dry_run: false")
    config = config.replace("observe: {", "observe: {summaries: true, ")
    remote.config.write_text(config.replace("{every: 1h}", '{cron: "0 0 1 1 *"}'))  # no run must begin
    with open_ledger(remote.folder) as ledger:
        append_all(ledger, (fault_events(run, CLOCK.now(), workloads, has_failed=True) for run in runs.values()))

    def measure_idle(title: str) -> Figure:
        link.sizes.clear()
        pause(IDLE_MINUTES * 60)
        return Figure(f"an idle leader with {title}", len(link.sizes) / IDLE_MINUTES, "requests a minute", target=150)

    with running_agent(remote, link) as (pid, _), open_ledger(remote.folder) as ledger:
        yield measure_idle(f"{len(numbers)} open failures")
        cpu_before = cpu_seconds(pid)
        for number in numbers:
            path = f"/apis/apps/v1/namespaces/shop-{number % NAMESPACES}/deployments/web-{number}"
            cluster.admin.patch(path, {"metadata": {"annotations": {RETEST: f"run-{runs[number]}: fixed"}}})
        start = CLOCK.monotonic()
        until("the annotations to be recorded", lambda: len(read_analyses(ledger)) == len(numbers), 600, 1)
        waited = CLOCK.monotonic() - start
        pause(max(0, 60 - waited))  # the summaries and the Events follow
        yield Figure(f"recording {len(numbers)} annotations", waited, "s", target=60)
        yield Figure(f"recording {len(numbers)} annotations", cpu_seconds(pid) - cpu_before, "s of CPU time", target=20)
        yield measure_idle(f"{len(numbers)} requested retests")


def print_row(name: str, values: tuple[object, ...]) -> None:
    """Print one row of a table."""
    cells = (f"{value:10.2f}" if isinstance(value, float) else f"{value:>10}" for value in values)
    print(f"{name:42}", *cells, flush=True)


def figures(name: str, small: Usage, large: Usage) -> Iterator[Figure]:
    """Yield the figures of a command or page that have a target."""
    if name in ("plan", "check", f"suggest {TARGET}"):
        yield Figure(name, max(small.requests, large.requests), "requests", limit=500, target=250)
    if name == "plan":
        yield Figure("plan, small fleet", small.seconds, "s", target=7)
    if name in MEGABYTES_READ:
        yield Figure(f"{name}, large fleet", large.megabytes_read, "MB read", target=MEGABYTES_READ[name])
    if name == OPEN_CONSOLE:
        yield Figure("an open console, large fleet", 100 * large.cpu_seconds / large.seconds, "% of a core", target=3)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sizes", nargs=2, type=int, default=SIZES, metavar=("SMALL", "LARGE"), help="in workloads")
    parser.add_argument("--only", type=re.compile, default="", metavar="REGEX", help=f"such as 'plan|{DENIALS}'")
    options = parser.parse_args()
    sizes = sorted(options.sizes)
    columns = ("requests", "MB read", "CPU s", "peak MB", "waiting s")
    small = dict[str, Usage]()
    large = dict[str, Usage]()
    measured = list[Figure]()
    try:
        with Cluster() as cluster, slow_link(cluster, DELAY) as link:
            for existing, size, results in ((0, sizes[0], small), (sizes[0], sizes[1], large)):
                say(f"creating {size} workloads ...")
                create_workloads(cluster, range(existing, size))
                remote = create_fleet(cluster, link, size)
                print_row(f"{size} workloads", columns)
                for name, usage in measure_all(remote, link, options.only):
                    results[name] = usage
                    print_row(name, astuple(usage))
                if options.only.search(DENIALS):
                    kilobytes = measure_denials(remote, link)
                    measured.append(Figure(f"a denied workload among {size}", kilobytes, "kB", target=0.5))
            if options.only.search(FAILURES):
                measured += measure_failures(cluster, link, existing=sizes[1])
    except CannotBuildError as error:
        print(f"not measured: {error}")
        return 0

    print_row("large relative to small", columns)
    for name, usage in large.items():
        pairs = zip(astuple(usage), astuple(small[name]), strict=True)
        print_row(name, tuple(after / before if before else "-" for after, before in pairs))
        measured += figures(name, small[name], usage)
    return report_figures(measured)


if __name__ == "__main__":
    sys.exit(main())
