"""Resilience tests wait for the faults on a workload and its dependencies. Here, search depends on web."""

import queue
from contextlib import closing, contextmanager
from types import SimpleNamespace

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.embedded.aws import CloudServer
from simian_army.features.resilience import runner
from simian_army.features.resilience.judging import JudgedExperiment
from simian_army.features.resilience.running.overlaps import Overlaps
from simian_army.features.resilience.verdicts.check import failed, passed
from simian_army.testing import FakeClock, LinkWorld
from tests.platforms.aws.databases import CLUSTER, make
from tests.platforms.aws.world import HOME, NORTH, World, quick_botocore
from tests.stories.resilience_results import DRAINS, DROPS, record_test
from tests.stories.shop import denials, events, finish, monkey, revert_all, run_monkey, running_agent
from tools.cluster.waiting import until
from tools.command import run_simian

pytestmark = pytest.mark.slow

DEPENDENCIES = "simian-army/dependencies"
TESTS = "{name: tests, use: resilience, on: kubernetes, schedule: {every: 30m}, with: {only: [shutdown]}}"
EVICT = monkey("evict", "pod-evict", select="{names: [web-*]}")
SCALE = monkey("scale", "scale-down, params: {to: 3}", select="{names: [web]}", hold="1h")
SLOW = "{name: slow, use: latency, on: kubernetes, select: {names: [web]}, schedule: {every: 2h}, hold: 1h}"


@pytest.fixture(autouse=True)
def script(shop, monkeypatch):
    """Each experiment calls the next function in this queue for its verdict. Waiting for a fault takes no real time."""
    steps = queue.Queue()

    def run_experiment(_procedure, experiment, _known):
        yield JudgedExperiment(experiment, {DROPS: steps.get(timeout=60)()})

    def wait_for_gap(overlaps, _progress, clock, deadline, wait=Overlaps.wait_for_gap):
        fake = FakeClock(ticks=clock.monotonic())
        return wait(overlaps, SimpleNamespace(wait=fake.advance), fake, deadline)

    monkeypatch.setattr(runner, "run_experiment", run_experiment)
    monkeypatch.setattr(Overlaps, "wait_for_gap", wait_for_gap)
    metadata = {"name": "search", "namespace": "shop"}
    spec = {"selector": {"app": "search"}, "ports": [{"port": 80}]}
    shop.create({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
    shop.opt_in_to_tests("search")
    shop.label("Namespace", "shop", "simian-army/latency", "enabled")
    shop.annotate("Deployment", "search", DEPENDENCIES, "web")
    shop.configure(TESTS, EVICT, SCALE, SLOW, cluster="proxy_pods: {sidecar: 'simian-army:1'}")
    return steps


def inject(app, name):
    outcome = run_monkey(app, name)
    assert outcome.taken, denials(outcome)
    return outcome.run.id


def final_report(app):
    (event,) = until("the result", lambda: app.fault_holder.tick() or events(app, Phase.TESTED), 60, 0.02)
    return ResilienceData.of(event).report


def preview(shop, hour=0):
    with shop.app(dry_run=True) as app:
        return run_monkey(app, "tests", hour)


@pytest.mark.parametrize("fault", ["evict", "scale", "slow"])
def test_scheduled_test_waits_for_a_fault_on_a_dependency(shop, fault):
    with shop.app() as app:
        run = inject(app, fault)
        assert run in denials(run_monkey(app, "tests"))["overlap"]
        revert_all(app)
    assert preview(shop, 1).taken


def test_commands_say_why_the_test_waits(shop):
    with shop.app() as app:
        run = inject(app, "scale")
        run_monkey(app, "tests")
    for command in ("why shop/search", "plan --json", "coverage --json", "coverage"):
        assert run in run_simian(*command.split(), cwd=shop.folder).stdout, command


def test_only_affected_workloads_wait(shop):
    shop.annotate("Deployment", "search", DEPENDENCIES, None)
    shop.opt_in_to_tests("web")
    with shop.app() as app:
        inject(app, "evict")
    assert [each.fault.target.name for each in preview(shop).taken] == ["search"]


def test_dependency_is_known_from_an_earlier_test(shop):
    shop.annotate("Deployment", "search", DEPENDENCIES, None)
    record_test(shop, ResilienceTest("dependency", "web"), name="search")
    with shop.app() as app:
        inject(app, "evict")
        assert "overlap" in denials(run_monkey(app, "tests"))


def test_fault_within_one_experiment_repeats_it(shop, script):
    def evict_and_recover():
        inject(app, "evict")
        finish(app)
        return failed("requests failed")

    script.put(evict_and_recover)
    script.put(lambda: passed("served"))
    with shop.app() as app:
        run_monkey(app, "tests")
        until("the repetition", script.empty, 60, 0.02)
        assert final_report(app).tests[0].result == "passed"
        assert not [event for event in events(app) if "requests failed" in str(event.data)]


def test_lasting_fault_is_named_and_notifies_no_owner(shop, script):
    script.put(lambda: inject(app, "scale") and failed("requests failed"))
    with shop.app() as app, running_agent(app):
        run_monkey(app, "tests")
        report = final_report(app)
        assert (report.tests[0].result, "scale-down" in report.overlap) == ("not tested", True)
        assert not events(app, Phase.CHANGED)


def test_attended_test_warns_of_a_fault_in_another_ledger(shop):
    with shop.app() as app:
        run = inject(app, "scale")
    shop.lose_ledger()
    done = run_simian("test", "shop/search", "--only", "shutdown", cwd=shop.folder)
    assert (done.returncode, run in done.stdout) == (3, True), done


@pytest.mark.parametrize(("overlaps", "first"), [(0, "search"), (1, "web"), (2, "search")])
def test_overlapped_workload_goes_first_once(shop, overlaps, first):
    shop.opt_in_to_tests("web")
    record_test(shop, DRAINS, name="search")
    record_test(shop, DRAINS)
    for _ in range(overlaps):
        record_test(shop, DRAINS, overlap="a fault")
    assert preview(shop).taken[0].fault.target.name == first


@contextmanager
def toxiproxy():
    with closing(LinkWorld()) as world:
        world.add_proxy("db")
        yield f"toxiproxy: {{endpoints: ['{world.port().servers[0].endpoint}'], opt_in: [db]}}"


@contextmanager
def aws():
    with quick_botocore(), CloudServer() as server:
        make(World(server), CLUSTER, "db")
        yield f"aws: {{regions: [{NORTH}], accounts: ['{HOME}'], endpoint: '{server.url}'}}"


@pytest.fixture(params=[(toxiproxy, "proxy-latency"), (aws, "db-failover")], ids=["toxiproxy", "aws"])
def outside(request, shop):
    """Configure the monkey `outside`, whose fault hits a database that search may depend on."""
    platform, fault = request.param
    with platform() as section:
        shop.configure(TESTS, monkey("outside", fault, on=platform.__name__, hold="1h"))
        shop.config.write_text(shop.config.read_text().replace("platforms:\n", f"platforms:\n  {section}\n"))
        yield


@pytest.mark.usefixtures("outside")
def test_scheduled_test_waits_for_a_fault_outside_the_cluster(shop):
    with shop.app() as app:
        run = inject(app, "outside")
        assert run in denials(run_monkey(app, "tests"))["overlap"]


@pytest.mark.usefixtures("outside")
def test_fault_outside_the_cluster_is_not_blamed_on_the_service(shop, script):
    script.put(lambda: inject(app, "outside") and failed("requests failed"))
    script.put(lambda: passed("served"))  # for the repetition, if the failover is over in time
    with shop.app() as app:
        run_monkey(app, "tests")
        assert final_report(app).tests[0].result in ("not tested", "passed")
