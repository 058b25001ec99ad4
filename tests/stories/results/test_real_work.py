"""Faults are judged by Prometheus's counters. Here, ``front`` and the worker ``mailer`` call ``api``."""

import math
import re
import threading
from contextlib import nullcontext
from dataclasses import dataclass, field
from urllib.parse import parse_qs

import pytest

from simian_army.actions.inject import preview_fault
from simian_army.agent.fault_request import FaultRequest
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import EffectData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.reasons import Code
from simian_army.core.util.values import replace
from simian_army.counters import waiting
from simian_army.counters.request_reader import RequestReader
from simian_army.engine.evidence import real_work
from simian_army.measuring import sampling
from simian_army.platforms.kubernetes.counted_workloads import PROGRESS, read_counted_workloads
from simian_army.results.base.run_record import read_record
from simian_army.results.runs.current_waits import current_wait
from simian_army.results.runs.failures import FailureLog
from tests.stories import probed_faults
from tests.stories.game_days import GameDays
from tests.stories.pooled_caller import verdict_of, wait_for
from tests.stories.shop import (
    DONE,
    FAILED,
    NOON,
    OPT_IN,
    Clock,
    denials,
    events,
    meanwhile,
    monkey,
    run_monkey,
    running_agent,
    skip_time,
    workload,
)
from tests.stub_server import Reply, hang, serving
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

pytestmark = pytest.mark.slow

API = "shop/Deployment/api"
FRONT = "shop/Deployment/front"
MAILER = "shop/Deployment/mailer"
REQUESTS = """requests: 'requests_total{service="$service"}', errors: 'errors_total{service="$service"}'"""
MONKEYS = (
    monkey("evict", "pod-evict", select="{labels: app=api}"),
    monkey("evict-front", "pod-evict", select="{labels: app=front}"),
    monkey("stop", "scale-down, params: {to: 0}", select="{names: [api]}", hold="1m"),
    monkey("cordon", "node-cordon", select="{names: [node-c]}", hold="1h"),
    monkey("cordon-all", "node-cordon", select="{names: [node-a]}", hold="1m"),
)


@dataclass
class Prometheus:
    """Scrapes steadily rising counters. ``outages`` has the times at which a Service failed 500 requests.

    The Service named ``internal`` has no series.
    """

    clock: Clock
    url: str = ""
    status: int = 200
    hangs: bool = False
    internal: str = ""
    interval: int = 1
    last_scrape: float = math.inf
    stalls_at: float = math.inf
    outages: list[tuple[str, float]] = field(default_factory=list)
    outage_size: int = 500
    failing_since: dict[str, float] = field(default_factory=dict)
    clusters: tuple[str, ...] = ("staging",)
    workers: tuple[str, ...] = ()
    idle_workers: tuple[str, ...] = ()
    proxy_timeout: str = "0s"
    queries: list[str] = field(default_factory=list)

    def answer(self, request):
        form = parse_qs(request.content.decode())
        (query,) = form["query"]
        self.queries.append(query)
        if self.hangs:
            return hang
        end = int(min(float(form["time"][0]), self.last_scrape))
        times = range(end - end % self.interval - 600 * self.interval, end + 1, self.interval)
        series = [
            {"metric": labels, "values": [[time, str(value(time))] for time in times]}
            for labels, value in self._series(query)
        ]
        return Reply(self.status, {"status": "success", "data": {"resultType": "matrix", "result": series}})

    def _series(self, query):
        labels = dict(re.findall(r'(\w+)=~?"([^"]*)"', query))
        if labels.get("__name__") == "jobs_total":
            counters = dict.fromkeys(self.workers, lambda time: 100 * min(time, self.stalls_at))
            counters |= dict.fromkeys(self.idle_workers, lambda _time: 0)
            return [({"pod": pod}, counter) for pod, counter in counters.items() if re.fullmatch(labels["pod"], pod)]
        if query.startswith("requests_total") and labels["service"] != self.internal:
            clusters = [cluster for cluster in self.clusters if labels.get("cluster", cluster) == cluster]
            return [(labels | {"cluster": cluster}, lambda time: 1000 * time) for cluster in clusters]
        outages = [at for service, at in self.outages if service == labels.get("service")]
        since = self.failing_since.get(labels.get("service"), math.inf)

        def errors(time):
            return self.outage_size * (sum(at < time for at in outages) + math.ceil(max(0, time - since)))

        return [(labels, errors)] if outages or since < math.inf else []


@pytest.fixture
def prometheus(shop, monkeypatch):
    monkeypatch.setattr(real_work, "FIRST_READS", 10_000)  # tests skip time
    monkeypatch.setattr(real_work, "READ_EVERY", 0.0)
    monkeypatch.setattr(waiting, "READ_EVERY", 0.2)
    for name in ("api", "front", "mailer"):
        deployment = workload("Deployment", name, {OPT_IN: "enabled"}, replicas=3)
        deployment["metadata"]["labels"] = {OPT_IN: "enabled"}
        spec = deployment["spec"]["template"]["spec"]
        spec["nodeSelector"] = {"kubernetes.io/hostname": "node-a"}
        spec["containers"][0]["args"] = [] if name == "api" else ["http://api:80"]
        shop.create(deployment)
    for name in ("api", "front"):
        spec = {"selector": {"app": name}, "clusterIP": "None", "ports": [{"port": 80}]}
        shop.create(
            {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"}, "spec": spec}
        )
    shop.clock.passed += 600  # the pods have been at work for a while

    prometheus = Prometheus(shop.clock, workers=tuple(shop.pods("mailer")))
    with serving(prometheus.answer) as server:
        prometheus.url = server.url
        configure(shop, prometheus)
        yield prometheus


def configure(shop, prometheus, *, counts_requests=True, timeout="5s", settings="", monkeys=MONKEYS, more="", **others):
    source = f", counted_by: proxy, {REQUESTS}" if counts_requests else ""
    settings = settings or ("" if counts_requests else ", preset: none")
    settings += f", proxy_timeout: {prometheus.proxy_timeout}"
    shop.configure(
        *monkeys,
        safety="min_age: 0s\nquorum: {keep: 0, spare_lone: false}\nmax_tolerance: 5m",
        budget="cooldown: 0s, max_percent: 100, concurrent: 5",
        more=f"counters: {{prometheus: '{prometheus.url}', timeout: {timeout}{source}{settings}}}\n{more}",
        **others,
    )


def inject(app, name="evict", hour=0):
    """Inject a fault, and return its run and the Unix time of its intent. Nothing is read until the test waits."""
    fired = run_monkey(app, name, hour)
    assert fired.taken, denials(fired)
    (intent,) = events(app, Phase.INTENDED, run=fired.run.id)
    return fired.run.id, intent.at.timestamp()


def outcome_of(app, run):
    verdict_of(app, run)
    return OutcomeData.of(events(app, Phase.JUDGED, run=run)[-1])


def errors(outcome):
    return {counted.service: counted.errors or counted.gap or 0 for counted in outcome.evidence.user_requests}


def collections(app):
    found = [tracked.find(real_work.CounterCollection) for tracked in app.fault_holder.active.tracked()]
    return list(filter(None, found))


def interim_gaps(app):
    return [counted.gap for collection in collections(app) for counted in collection.counts]


def interim_outages(app):
    return [counted.outage for collection in collections(app) for counted in collection.counts if counted.outage]


def test_outage_fails_without_annotations(shop, prometheus):
    with shop.app() as app:
        run, injected = inject(app)
        prometheus.outages.append(("front", injected))
        assert verdict_of(app, run).kind == "failed"
        outcome = outcome_of(app, run)
    assert errors(outcome) == {"api": 0, "front": 500}
    assert outcome.failed_callers == (FRONT,)
    assert "the loss" in outcome.causes[0].text


@pytest.mark.parametrize("may_list", [True, False])
def test_ingresses_fill_their_placeholder_or_are_reported_missing(shop, prometheus, may_list):
    rule = {
        "http": {"paths": [{"pathType": "Prefix", "backend": {"service": {"name": "api", "port": {"number": 80}}}}]}
    }
    metadata = {"name": "www", "namespace": "shop"}
    shop.create(
        {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": {"rules": [rule]}}
    )
    source = REQUESTS.replace("{", '{ingress=~"$ingress", ')
    configure(shop, prometheus, counts_requests=False, settings=f", counted_by: proxy, {source}")
    with nullcontext() if may_list else shop.refusing("GET", "/ingresses"), shop.app() as app:
        verdict = verdict_of(app, inject(app)[0])
    assert any('"(www)", service="api"' in query for query in prometheus.queries) is may_list
    assert ("permission to list ingresses" in verdict.explanation.users) is not may_list


def test_sound_service_passes_plainly(shop, prometheus):
    with shop.app() as app:
        run, _ = inject(app)
        assert verdict_of(app, run).label == "passed"
        outcome = outcome_of(app, run)
    assert errors(outcome) == {"api": 0, "front": 0}
    roles = {workload.name: workload.role for workload in outcome.evidence.workloads}
    assert roles == {API: "target", FRONT: "caller", MAILER: "caller"}


def test_baseline_leaves_out_earlier_faults(shop, prometheus):
    shop.annotate("Deployment", "api", "simian-army/tolerance", "5m")
    with shop.app() as app:
        for hour in (0, 1):
            run, injected = inject(app, hour=hour)
            prometheus.outages.append(("api", injected))
            assert verdict_of(app, run).label == "passed (lost requests)"
            counted, _ = outcome_of(app, run).evidence.user_requests
            assert (counted.errors, counted.usual_errors) == (500, (0, 0))
            assert "cannot show how long" in verdict_of(app, run).explanation.users
            skip_time(shop, app, 60)


def test_fault_is_denied_during_an_outage(shop, prometheus):
    prometheus.failing_since["front"] = shop.clock.now().timestamp() - 30
    with shop.app() as app:
        fired = run_monkey(app, "evict")
        assert not fired.taken
        assert "real requests to shop/front" in str(denials(fired))
        assert not events(app, Phase.INTENDED)


@pytest.mark.parametrize(("allowance", "is_denied"), [(1, True), (60, False)])
def test_errors_are_excused_only_within_an_active_faults_allowance(shop, prometheus, allowance, is_denied):
    probed_faults.Blackhole(shop)
    fault = f"pod-blackhole, params: {{allowance: {allowance}}}"
    hole = monkey("hole", fault, select="{labels: app=web}", hold="2m", callers="false")  # none has opted in to it
    shop.annotate("Deployment", "api", "simian-army/dependencies", "web")
    configure(shop, prometheus, monkeys=[*MONKEYS, hole], cluster=probed_faults.CLUSTER)
    with shop.app() as app:
        run, prometheus.failing_since["api"] = inject(app, "hole")
        wait_for(app, "the effect", lambda: len(events(app, Phase.OBSERVED)) > 1)
        skip_time(shop, app, 20)
        assert ("probes" in denials(run_monkey(app, "evict"))) is is_denied
        app.fault_holder.end(run, "the test is over")


@pytest.mark.parametrize(("errors_after", "result"), [(1, "inconclusive"), (21, "failed")])
def test_errors_before_the_injectors_are_active_blame_no_workload(shop, prometheus, errors_after, result):
    fault = probed_faults.PacketLatency(shop)
    slow = monkey("slow", "packet-latency", **fault.settings)
    configure(shop, prometheus, monkeys=[slow], cluster=probed_faults.CLUSTER)
    active = fault.kubelet.status
    fault.hold_back_pods()

    def start_injectors_late():
        until("the injection", lambda: events(app, Phase.INJECTED), BUSY)
        now = shop.clock.now().timestamp()
        prometheus.outages.append(("web", now + errors_after))
        shop.clock.passed += 20
        fault.kubelet.status = replace(active, since=now + 20)

    with shop.app() as app:
        with meanwhile(start_injectors_late):
            run, _ = inject(app, "slow")
        wait_for(app, "the effect", lambda: any(EffectData.of(each).since for each in events(app, Phase.OBSERVED)))
        skip_time(shop, app, 5)
        app.fault_holder.end(run, "the test is over")
        assert verdict_of(app, run).kind == result
        assert bool(app.context.ledger.stopped_groups()) is (result == "failed")


@pytest.mark.parametrize(("released", "result"), [("api", "inconclusive"), ("mailer", "failed")])
def test_release_excuses_only_its_callers_on_the_same_node(shop, prometheus, released, result):
    with shop.app() as app:
        run, _ = inject(app, "cordon-all")
        pods = app.fault_holder.evidence.pods
        wait_for(app, "the pods", lambda: all(watched.callers is not None for watched in pods.watched_faults))
        wait_for(app, "the pods", lambda: all(history.ready for history in pods._histories.values()))
        new_version = {"spec": {"nodeSelector": {"kubernetes.io/hostname": "node-b"}}}
        shop.change("Deployment", released, {"spec": {"template": new_version}})
        assert shop.server.settle(BUSY)
        prometheus.outages.append(("front", shop.clock.now().timestamp() + 3))
        skip_time(shop, app, 60)
        assert verdict_of(app, run).kind == result


def test_run_that_a_probe_failed_waits_only_briefly_for_a_scrape(shop, prometheus, monkeypatch):
    monkeypatch.setattr(sampling, "AFTER", 0.5)
    prometheus.interval = 600
    is_healthy = True
    with serving(lambda _request: Reply(200 if is_healthy else 500, {})) as page:
        steady_state = f"[{{http: '{page.url}'}}]"
        configure(
            shop,
            prometheus,
            monkeys=[monkey("evict", "pod-evict", select="{labels: app=api}", steady_state=steady_state)],
        )
        with shop.app() as app:
            run, _ = inject(app)
            is_healthy = False
            wait_for(app, "the cutoff", lambda: any(each.cutoff < math.inf for each in collections(app)))
            skip_time(shop, app, 30)
            assert verdict_of(app, run).kind == "failed"


def test_endless_outage_fails_despite_a_tolerance(shop, prometheus):
    shop.annotate("Deployment", "front", "simian-army/tolerance", "5m")
    with shop.app() as app:
        run, prometheus.failing_since["front"] = inject(app)
        wait_for(app, "the outage", lambda: interim_outages(app))
        skip_time(shop, app, 305)
        assert verdict_of(app, run).kind == "failed"
        assert outcome_of(app, run).evidence.user_requests[1].outage == "outlasted limit"
        assert "still failing" in verdict_of(app, run).explanation.headline


def test_failed_run_stops_measuring_after_thirty_seconds(shop, prometheus):
    with shop.app() as app:
        run, prometheus.failing_since["front"] = inject(app)
        wait_for(app, "the outage", lambda: "continuing" in interim_outages(app))
        wait_for(app, "the cutoff", lambda: all(each.cutoff < math.inf for each in collections(app)))
        skip_time(shop, app, 30)
        assert verdict_of(app, run).kind == "failed"
        assert outcome_of(app, run).evidence.user_requests[1].is_still_failing
        assert "still failing" in verdict_of(app, run).explanation.headline


def test_failure_says_that_its_errors_were_not_seen_to_end(shop, prometheus):
    with shop.app() as app:
        run, injected = inject(app)
        prometheus.failing_since["front"] = injected
        prometheus.last_scrape = injected + 1
        wait_for(app, "the outage", lambda: interim_outages(app))
        wait_for(app, "the cutoff", lambda: all(each.cutoff < math.inf for each in collections(app)))
        skip_time(shop, app, 30)
        verdict = verdict_of(app, run)
    assert verdict.kind == "failed"
    assert "not seen to end" in verdict.explanation.users
    assert "and last" not in verdict.explanation.cause


@pytest.mark.parametrize("ending", ["halt", "Prometheus goes down"])
def test_outage_that_was_not_seen_to_end_is_inconclusive(shop, prometheus, ending):
    shop.annotate("Deployment", "front", "simian-army/tolerance", "5m")
    with shop.app() as app:
        run, prometheus.failing_since["front"] = inject(app)
        wait_for(app, "the outage", lambda: interim_outages(app))
        if ending == "halt":
            assert run_simian("halt", "--reason", "an incident", cwd=shop.folder).returncode == 0
        else:
            prometheus.status = 503
            seen = len(prometheus.queries)
            wait_for(app, "a failed read", lambda: len(prometheus.queries) > seen)
            skip_time(shop, app, real_work.FIRST_READS)
        assert verdict_of(app, run).kind == "inconclusive"


def wait_for_hung_requests(app, name="evict"):
    """Evict a pod, and return the run once it waits only for the proxy's timeout."""

    def count_waiting():
        started = [each.schedules for each in collections(app) if each.schedules]
        return sum(all(each.without_hangs for each in schedules) for schedules in started)

    before = count_waiting()
    run, _ = inject(app, name)
    wait_for(app, "the wait", lambda: count_waiting() > before)
    return run


@pytest.fixture
def patient_proxy(shop, prometheus, monkeypatch):
    # Skipping time during a read would make it time out, and the executor's pools do not include these reads.
    read_until = RequestReader._read_until
    monkeypatch.setattr(RequestReader, "_read_until", lambda self, end, *rest: read_until(self, end + 1000, *rest))
    prometheus.proxy_timeout = "3m"
    configure(shop, prometheus)


@pytest.mark.usefixtures("patient_proxy")
def test_run_waits_for_hung_requests(shop, prometheus):
    with shop.app() as app:
        run = wait_for_hung_requests(app)
        wait_for(app, "a note", lambda: current_wait(read_record(events(app, run=run)), shop.clock.now()).obstacle)
        wait = current_wait(read_record(events(app, run=run)), shop.clock.now())
        assert re.search("Hung requests .* none of [0-9,]+ real requests", wait.obstacle)

        prometheus.outages.append(("api", shop.clock.now().timestamp() + 170))
        skip_time(shop, app, 190)
        assert verdict_of(app, run).kind == "failed"


@pytest.mark.usefixtures("patient_proxy")
def test_failed_run_does_not_wait_for_hung_requests(shop, prometheus):
    with shop.app() as app:
        run, injected = inject(app)
        prometheus.outages.append(("front", injected))
        assert errors(outcome_of(app, run)) == {"api": 0, "front": 500}


@pytest.mark.usefixtures("patient_proxy")
def test_errors_after_a_later_fault_on_a_dependency_do_not_fail_the_earlier_one(shop, prometheus):
    with shop.app() as app:
        first = wait_for_hung_requests(app, "evict-front")
        second = wait_for_hung_requests(app)
        pods = app.fault_holder.evidence.pods
        wait_for(app, "the callers", lambda: all(watched.callers is not None for watched in pods.watched_faults))
        prometheus.outages.append(("front", shop.clock.now().timestamp() + 100))
        skip_time(shop, app, 190)
        assert verdict_of(app, first).kind == "inconclusive"
        assert outcome_of(app, first).evidence.user_requests[0].later_errors == 500
        assert verdict_of(app, second).kind != "passed"


@pytest.mark.usefixtures("patient_proxy")
def test_counters_are_read_once_more_at_a_halt(shop, prometheus):
    prometheus.interval = 600
    with shop.app() as app:
        run, injected = inject(app)
        wait_for(app, "the first reads", lambda: interim_gaps(app) == ["missing scrape"] * 2)
        prometheus.interval = 1  # the next read is still due only at the next of the slow scrapes
        prometheus.outages.append(("api", injected))
        shop.clock.passed += 2
        assert run_simian("halt", "--reason", "an incident", cwd=shop.folder).returncode == 0
        assert verdict_of(app, run).kind == "failed"


def test_failed_first_read_is_repeated(shop, prometheus):
    with shop.app() as app:
        run, injected = inject(app)
        prometheus.outages.append(("api", injected))
        prometheus.status = 503
        wait_for(
            app, "failed reads", lambda: any(each.schedules and each.schedules[0].due for each in collections(app))
        )
        prometheus.status = 200
        skip_time(shop, app, waiting.RETRY_AFTER)
        assert verdict_of(app, run).kind == "failed"


def test_active_fault_elsewhere_leaves_the_baseline_alone(shop, prometheus):
    with shop.app() as app:
        cordon, _ = inject(app, "cordon")
        skip_time(shop, app, 700)  # longer than the Services' history
        assert errors(outcome_of(app, inject(app)[0])) == {"api": 0, "front": 0}
        app.fault_holder.end(cordon, "the test is over")


def test_several_clusters_need_a_matcher(shop, prometheus):
    prometheus.clusters = ("staging", "production")
    assert "counters.matchers" in run_simian("check", cwd=shop.folder, COLUMNS="500").stdout
    with shop.app() as app:
        verdict = verdict_of(app, inject(app)[0])
    assert verdict.label == "passed (unmeasured)"
    assert "counters.matchers" in verdict.explanation.users

    configure(shop, prometheus, settings=""", matchers: 'cluster="staging"'""")
    shop.annotate("Deployment", "mailer", PROGRESS, "jobs_total")
    prometheus.queries.clear()
    with shop.app() as app:
        assert verdict_of(app, inject(app, hour=1)[0]).label == "passed"
    assert all('cluster="staging"' in query for query in prometheus.queries)


def test_check_warns_if_the_selectors_match_nothing(shop, prometheus):
    assert "match no series" not in run_simian("check", cwd=shop.folder, COLUMNS="500").stdout
    prometheus.clusters = ()
    assert "match no series" in run_simian("check", cwd=shop.folder, COLUMNS="500").stdout


def test_service_that_is_taken_down_is_judged_at_its_callers(shop, prometheus):
    with shop.app() as app:
        run, injected = inject(app, "stop")
        prometheus.outages.append(("api", injected))
        skip_time(shop, app, 60)
        assert errors(outcome_of(app, run)) == {"api": "taken down", "front": 0}
        assert "only at the callers" in verdict_of(app, run).explanation.users


def test_counted_errors_of_a_caller_that_was_scaled_to_zero_fail_nothing(shop, prometheus):
    with shop.app() as app:
        run, injected = inject(app)
        pods = app.fault_holder.evidence.pods
        wait_for(app, "the pods", lambda: all(watched.callers is not None for watched in pods.watched_faults))
        wait_for(app, "the pods", lambda: all(history.ready for history in pods._histories.values()))
        shop.change("Deployment", "front", {"spec": {"replicas": 0}})
        assert shop.server.settle(BUSY)
        prometheus.outages.append(("front", injected + 3))
        assert verdict_of(app, run).kind == "passed"
        assert "front" not in errors(outcome_of(app, run))


def test_service_is_not_stopped_if_no_caller_is_counted(shop, prometheus):
    prometheus.internal = "front"
    with shop.app() as app:
        assert "shop/front" in denials(run_monkey(app, "stop"))["measurement"]


def test_counters_earn_no_pass_if_no_pod_was_ready(shop, prometheus):
    shop.change("Deployment", "api", {"spec": {"replicas": 1}})
    shop.create()
    with shop.app() as app:
        run, _ = inject(app)
        assert verdict_of(app, run).label == "passed (unmeasured)"
        assert errors(outcome_of(app, run)) == {"api": "no ready pod", "front": 0}


def test_node_fault_counts_every_affected_service(shop, prometheus):
    with shop.app() as app:
        run, _ = inject(app, "cordon-all")
        skip_time(shop, app, 60)
        outcome = outcome_of(app, run)
    assert errors(outcome) == {"api": 0, "front": 0, "web": 0}
    assert {outcome.results[name].role for name in (API, FRONT, MAILER)} == {"affected"}


def test_unreadable_services_are_reported(shop, prometheus):
    with shop.app() as app:
        run, _ = inject(app)
        with shop.refusing("GET", "/services"):
            assert verdict_of(app, run).label == "passed (unmeasured)"
        assert real_work.UNREAD in outcome_of(app, run).pods.gaps


def test_caller_that_has_not_opted_in_is_not_read(shop, prometheus):
    for name in ("front", "mailer"):
        shop.annotate("Deployment", name, PROGRESS, "jobs_total")
        shop.label("Deployment", name, "simian-army/opt-out", "true")
    with shop.app() as app:
        outcome = outcome_of(app, inject(app)[0])
    assert (errors(outcome), outcome.evidence.progress) == ({"api": 0}, ())


def add_caller_in_other_namespace(shop):
    spy = workload("Deployment", "spy", {OPT_IN: "enabled"}, replicas=1)
    spy["metadata"] |= {"namespace": "other", "annotations": {PROGRESS: "jobs_total"}}
    spy["spec"]["template"]["spec"]["containers"][0]["args"] = ["http://api.shop:80"]
    shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "other"}}, spy)


def test_game_day_object_reads_nothing_in_other_namespaces(shop, prometheus):
    add_caller_in_other_namespace(shop)
    with shop.app() as app:
        fired = app.engine.fire(replace(app.monkeys_by_name["evict"], only_in="shop"), NOON)
        outcome = outcome_of(app, fired.run.id)
    assert outcome.pods.unlisted_callers == ("other/Deployment/spy",)
    assert (errors(outcome), outcome.evidence.progress) == ({"api": 0, "front": 0}, ())


def test_hidden_caller_makes_a_game_day_object_partly_measured(shop, prometheus, team):
    add_caller_in_other_namespace(shop)
    shop.annotate("Deployment", "mailer", PROGRESS, "jobs_total")
    prometheus.internal = "api"
    configure(shop, prometheus, more="game_day_objects: {monkeys: [evict]}")
    with team.agent():
        team.apply({"monkey": "evict", "target": "api"})
        status = team.wait()
    assert "partly measured" in status["message"]
    assert not re.search(r"\bspy\b", str(status))  # a random ID can contain these letters


def test_game_day_fails_on_real_errors(shop, prometheus, monkeypatch):
    answer = shop.server.answer

    def fail_at_the_eviction(request):
        if request.path.endswith("/eviction"):
            prometheus.outages[:] = [("front", shop.clock.now().timestamp())]
        return answer(request)

    monkeypatch.setattr(shop.server, "answer", fail_at_the_eviction)
    shop.clock.passed = 0  # commands use the machine's clock
    code, report = GameDays(shop).run("{monkey: evict, target: shop/api}")
    assert code == FAILED
    assert "500 of" in str(report["steps"])


def test_write_off_closes_the_failure_of_a_counter(shop, prometheus):
    with shop.app() as app:
        run, injected = inject(app)
        prometheus.outages.append(("front", injected))
        verdict_of(app, run)
        words = "analyse", run, "--write-off", "custom proxy counter of Service front", "--reason", "retired"
        done = run_simian(*words, cwd=shop.folder)
        assert done.returncode == DONE, done
        assert not list(FailureLog.of(app.context.ledger, events(app, Phase.JUDGED)))


@pytest.mark.parametrize(("errors", "state"), [(0, "closed"), (10, "not passed")])
def test_retest_must_show_no_unusual_errors(shop, prometheus, errors, state):
    with shop.app() as app:
        run, injected = inject(app)
        prometheus.outages.append(("api", injected))
        verdict_of(app, run)
        assert run_simian("analyse", run, "--cause", "exits at SIGTERM", cwd=shop.folder).returncode == DONE
        skip_time(shop, app, 60)

        prometheus.outage_size = errors
        retest, injected = inject(app, hour=1)
        prometheus.outages.append(("api", injected))
        assert verdict_of(app, retest).kind == "passed"
        assert [each.state for each in outcome_of(app, retest).results[API].retests] == [state]


def test_preview_does_not_call_a_counted_workload_unmeasured(shop, prometheus):
    shop.clock.passed = 0  # commands use the machine's clock
    done = run_simian("inject", "pod-evict", "shop/api", "--dry-run", cwd=shop.folder, COLUMNS="500")
    assert "not measured by test requests" in done.stdout
    assert "not measured:" not in done.stdout
    with open_context(read_config(shop.config)) as context:
        preview = preview_fault(context, FaultRequest("pod-evict", "shop/api", is_measured=False))
    assert (preview.reads_counters, preview.unmeasured) == (True, [])


def test_overlapping_runs_share_the_blame(shop, prometheus):
    with shop.app() as app:
        first, _ = inject(app)
        second, injected = inject(app, "evict-front")
        prometheus.outages.append(("front", injected))
        verdicts = [verdict_of(app, run).kind for run in (first, second)]
        assert verdicts == ["inconclusive", "inconclusive"]
        assert outcome_of(app, first).coded_detail.code is Code.SHARED_FAILURE


def test_another_process_counts_from_the_injection(shop, prometheus):
    with shop.app() as app:
        run, injected = inject(app)
    prometheus.outages.append(("front", injected))
    shop.clock.passed += 20
    with shop.app() as app:
        app.recovery.recover()
        assert errors(outcome_of(app, run)) == {"api": 0, "front": 500}


@pytest.mark.parametrize("stalls", [True, False])
def test_worker_must_continue(shop, prometheus, stalls):
    configure(shop, prometheus, counts_requests=False)
    shop.annotate("Deployment", "mailer", PROGRESS, "jobs_total")
    with shop.app() as app:
        run, injected = inject(app)
        if stalls:
            prometheus.stalls_at = injected
            wait_for(app, "the first read", lambda: any("jobs_total" in query for query in prometheus.queries))
            skip_time(shop, app, 300)
        assert verdict_of(app, run).kind == ("failed" if stalls else "passed")
        (progress,) = outcome_of(app, run).evidence.progress
    assert (progress.workload, progress.gap, progress.busy) == (MAILER, "", 3)
    assert set(progress.stalled) == set(shop.pods("mailer") if stalls else ())


def test_worker_must_continue_after_a_rollout(shop, prometheus):
    restart = monkey("restart", "rollout-restart", select="{names: [mailer]}")
    configure(shop, prometheus, counts_requests=False, monkeys=[restart])
    shop.annotate("Deployment", "mailer", PROGRESS, "jobs_total")
    with shop.app() as app:
        run, prometheus.stalls_at = inject(app, "restart")
        assert shop.server.settle(BUSY)
        prometheus.idle_workers = tuple(shop.pods("mailer"))
        wait_for(app, "the first read", lambda: any("jobs_total" in query for query in prometheus.queries))
        skip_time(shop, app, 300)
        (progress,) = outcome_of(app, run).evidence.progress
    assert set(progress.stalled) == set(shop.pods("mailer"))


def stall_worker(shop, prometheus, app):
    """Evict a pod, and return the run once it has seen that ``mailer`` stopped working."""
    shop.annotate("Deployment", "mailer", PROGRESS, "jobs_total")
    run, prometheus.stalls_at = inject(app)
    wait_for(app, "the stall", lambda: any(each.counts and each.counts[0].is_unresolved for each in collections(app)))
    return run


def test_halt_during_a_stall_cannot_pass(shop, prometheus):
    configure(shop, prometheus, counts_requests=False)
    with shop.app() as app:
        run = stall_worker(shop, prometheus, app)
        assert run_simian("halt", "--reason", "an incident", cwd=shop.folder).returncode == 0
        assert verdict_of(app, run).kind == "inconclusive"


def test_crash_after_the_recovery_shortens_every_measurement(shop, prometheus, monkeypatch):
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    probe = "[{workload: shop/web, ready: 4, recovers_within: 5m}]"
    evict = monkey("evict", "pod-evict", select="{labels: app=api}", steady_state=probe)
    configure(shop, prometheus, counts_requests=False, monkeys=[evict])
    stable = set(shop.pods("api"))
    with shop.app() as app:
        run = stall_worker(shop, prometheus, app)
        shop.change("Deployment", "web", {"spec": {"replicas": 1}})
        crash = {"name": "api", "restartCount": 1, "lastState": {"terminated": {"exitCode": 1}}}
        shop.change("Pod", min(stable & set(shop.pods("api"))), {"status": {"containerStatuses": [crash]}}, "/status")
        wait_for(app, "the cutoff", lambda: all(each.cutoff < math.inf for each in collections(app)))
        skip_time(shop, app, 30)
        assert outcome_of(app, run).coded_detail.code is Code.POD_CRASHED


@pytest.mark.parametrize("hangs", [False, True])
def test_other_evidence_decides_if_prometheus_is_down(shop, prometheus, hangs):
    prometheus.status = 503
    if hangs:
        prometheus.hangs = True
        configure(shop, prometheus, timeout="1s")
    with shop.app() as app:
        run, _ = inject(app)
        wait_for(app, "the first reads", lambda: interim_gaps(app))
        skip_time(shop, app, waiting.RETRY_AFTER)
        assert verdict_of(app, run).label == "passed (unmeasured)"
        assert errors(outcome_of(app, run)) == {"api": "prometheus down", "front": "prometheus down"}


def test_wait_ends_even_if_no_read_could_begin(shop, prometheus):
    with shop.app() as app:
        app.fault_holder.evidence.counters._slots = threading.Semaphore(0)  # hanging queries occupy them all
        run, _ = inject(app)
        wait_for(app, "the plan", lambda: interim_gaps(app))
        skip_time(shop, app, real_work.FIRST_READS)
        assert errors(outcome_of(app, run)) == {"api": "prometheus down", "front": "prometheus down"}
        app.fault_holder.evidence.counters._slots.release(2)


@pytest.mark.parametrize("ending", ["halt", "shutdown", "time limit"])
def test_wait_for_a_scrape_delays_no_revert_and_ends(shop, prometheus, ending):
    prometheus.interval = 600
    prometheus.last_scrape = shop.clock.now().timestamp()
    with shop.app() as app:
        run, _ = inject(app)
        wait_for(app, "the first reads", lambda: interim_gaps(app) == ["missing scrape"] * 2)
        cordon, _ = inject(app, "cordon")
        app.fault_holder.end(cordon, "the test is over")
        wait_for(app, "the revert", lambda: not shop.cordoned())
        assert not events(app, Phase.JUDGED, run=run)

        record = read_record(events(app, run=run))
        (fault,) = record.injected
        assert current_wait(record, fault.ended + fault.recovery_limit) is not None

        if ending == "halt":
            assert run_simian("halt", "--reason", "an incident", cwd=shop.folder).returncode == 0
            verdict_of(app, run)
        elif ending == "shutdown":
            app.fault_holder.close()
        else:
            skip_time(shop, app, 3 * 600 + 20)
            verdict_of(app, run)
        (judged,) = events(app, Phase.JUDGED, run=run)
    assert errors(OutcomeData.of(judged)) == {"api": "missing scrape", "front": "missing scrape"}


def test_series_are_found_before_any_fault(shop, prometheus):
    shop.annotate("Deployment", "api", PROGRESS, "unknown_total")
    shop.annotate("Deployment", "front", PROGRESS, "sum(jobs_total)")
    shop.annotate("Deployment", "mailer", PROGRESS, "jobs_total")
    with shop.app() as app:
        workloads = read_counted_workloads(app.platforms["kubernetes"], [API, FRONT, MAILER])
        found = app.counters().find_series(list(workloads.values()))
    assert {name: (list(series.services), series.has_progress) for name, series in found.items()} == {
        API: (["api"], False),
        FRONT: (["front"], False),
        MAILER: ([], True),
    }
    assert not any("sum(" in query for query in prometheus.queries)


def test_stopped_agent_leaves_unread_counters_to_the_next_one(shop, prometheus):
    with shop.app() as app, running_agent(app):
        prometheus.interval = 600
        prometheus.last_scrape = shop.clock.now().timestamp()
        run, injected = inject(app)
        until("the wait for a scrape", lambda: "missing scrape" in interim_gaps(app))

    prometheus.interval = 1
    prometheus.last_scrape = math.inf
    prometheus.outages.append(("front", injected))
    with shop.app() as app:
        assert not events(app, Phase.JUDGED)
        app.recovery.recover()
        assert outcome_of(app, run).failed_callers == (FRONT,)
