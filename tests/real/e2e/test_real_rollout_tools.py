"""The real Argo Rollouts and Flagger controllers request verdicts from `simian serve`, which queries Prometheus.

Each gets five concurrent releases in separate namespaces: a healthy one, a slow one, one that starts to fail at its
second step, one without data, and one whose Prometheus hangs. Prometheus is real too. The configuration comes from the
manual and the objects from examples/, with seconds in place of minutes.
"""

import re
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.safety.probes.monitoring import running
from tests.sources import HOME
from tests.stub_server import Reply, Request, hang, serving
from tools.cluster import world
from tools.cluster.fleet import SIMIAN
from tools.cluster.plane import Cluster
from tools.cluster.process import Part, free_port
from tools.cluster.waiting import CLOCK, until

pytestmark = pytest.mark.rollouts

SECRET = "s" * 32
RUNNING = ("good", "bad", "late")
CASES = (*RUNNING, "no-data", "hangs")
SERVICE = "http://army-simian-army-api.simian-army:9106"
NEW_IMAGE = [{"op": "replace", "path": "/spec/template/spec/containers/0/image", "value": "example.invalid/web:2"}]
ARGO = "/apis/argoproj.io/v1alpha1/namespaces/{}/"


@dataclass
class Shop:
    """Has the metrics of releases, by namespace and name: whether each is slow, and since when it runs.

    ``failing`` has the time from which half of a release's requests fail.
    """

    releases: dict[tuple[str, str], tuple[bool, float]] = field(default_factory=dict)
    failing: dict[tuple[str, str], float] = field(default_factory=dict)

    def start(self, namespace: str, name: str, *, slow: bool = False) -> None:
        self.releases[namespace, name] = slow, CLOCK.monotonic()

    def start_failing(self, namespace: str, name: str) -> None:
        self.failing[namespace, name] = CLOCK.monotonic()

    def __call__(self, _request: Request) -> Reply:
        lines = []
        for (namespace, name), (slow, since) in list(self.releases.items()):
            labels = f'namespace="{namespace}",release="{name}"'
            count = int(1000 * (CLOCK.monotonic() - since))
            shares = {"0.1": 0 if slow else 1, "0.25": 1, "+Inf": 1}
            lines += [f'request_seconds_bucket{{{labels},le="{le}"}} {count * share}' for le, share in shares.items()]
            errors = 0
            if began := self.failing.get((namespace, name)):
                errors = int(500 * (CLOCK.monotonic() - began))
                lines.append(f'request_seconds_count{{{labels},code="500"}} {errors}')
            lines.append(f'request_seconds_count{{{labels},code="200"}} {count - errors}')
        return Reply(200, "\n".join([*lines, ""]), {"Content-Type": "text/plain; version=0.0.4"})


@dataclass
class Judge:
    """`simian serve` as a process."""

    folder: Path
    url: str
    shop: Shop
    process: Part | None = None

    def start(self) -> None:
        self.process = Part([str(SIMIAN), "serve"], self.folder / "serve.log")

    def kill(self) -> None:
        if self.process:
            self.process.kill()


@pytest.fixture
def judge(tmp_path: Path) -> Iterator[Judge]:
    shop = Shop()
    port = free_port()
    with ExitStack() as closing:
        pods, silent = (closing.enter_context(serving(answer)) for answer in (shop, lambda _: hang))
        scrape = {"job_name": "shop", "scrape_interval": "500ms", "static_configs": [{"targets": [pods.url[7:]]}]}
        options = (yaml.dump({"scrape_configs": [scrape]}), f"--storage.tsdb.path={tmp_path / 'data'}")
        prometheus = closing.enter_context(running("prometheus", tmp_path, *options))
        comparisons = {case: _comparison(silent.url if case == "hangs" else prometheus) for case in CASES}
        settings = {"serve": {"listen": f"127.0.0.1:{port}", "token": "t" * 32}, "comparisons": comparisons}
        (tmp_path / "simian.yaml").write_text(yaml.dump(settings))
        running_judge = Judge(tmp_path, f"http://127.0.0.1:{port}", shop)
        closing.callback(running_judge.kill)
        running_judge.start()
        yield running_judge


def _comparison(url: str) -> dict[str, Any]:
    text = re.findall(r"```yaml\n(.*?)```", (HOME / "docs/guides/releases.md").read_text(), re.DOTALL)[0]
    written = yaml.safe_load(text.replace("[1m]", "[3s]"))
    times = {"every": "1s", "warm_up": "3s", "at_least": "8s", "last": "10m", "timeout": "1s"}
    return {**written["comparisons"]["web"], **times, "prometheus": url, "secret": SECRET}


def example(name: str, url: str, comparison: str) -> dict[str, Any]:
    text = (HOME / "examples" / name).read_text().replace(SERVICE, url).replace("SECRET/", f"{SECRET}/")
    text = text.replace("comparison, value: web", f"comparison, value: {comparison}")
    found: dict[str, Any] = yaml.safe_load(text.replace("/flagger/web/", f"/flagger/{comparison}/"))
    return found


@pytest.fixture
def namespaces(real_cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[dict[str, str]]:
    names = {case: f"{request.node.name.split('_')[1]}-{case}" for case in CASES}
    for name in names.values():
        real_cluster.namespace(name)
    yield names
    for name in names.values():
        real_cluster.remove_namespace(name)


@pytest.mark.usefixtures("argo_rollouts")
def test_argo_rollouts_goes_on_aborts_or_pauses_and_a_restart_aborts_nothing(
    real_cluster: Cluster, judge: Judge, namespaces: dict[str, str]
) -> None:
    api = real_cluster.admin

    def status(case: str) -> dict[str, Any]:
        return dict(api.get(f"{ARGO.format(namespaces[case])}rollouts/web").get("status", {}))

    def analysis(case: str) -> dict[str, Any]:
        """Return the result of the latest step that has one."""
        runs = api.items(f"{ARGO.format(namespaces[case])}analysisruns")
        runs = sorted(runs, key=lambda run: run["metadata"]["labels"]["step-index"], reverse=True)
        return next((result for run in runs for result in run.get("status", {}).get("metricResults", ())), {})

    for case, namespace in namespaces.items():
        secret = {"metadata": {"name": "simian-army-judge"}, "stringData": {"secret": SECRET}}
        api.create(f"/api/v1/namespaces/{namespace}/secrets", secret)
        template = example("argo-rollouts/analysis-template.yaml", judge.url, case)
        few = {} if case in RUNNING else {"count": 4, "inconclusiveLimit": 3}
        template["spec"]["metrics"][0] |= {"interval": "2s", **few}
        api.create(f"{ARGO.format(namespace)}analysistemplates", template)
        api.create(f"{ARGO.format(namespace)}rollouts", example("argo-rollouts/rollout.yaml", judge.url, case))
    until("the first releases", lambda: all(status(case).get("phase") == "Healthy" for case in CASES), 120)

    judge.kill()
    for case, namespace in namespaces.items():
        judge.shop.start(namespace, status(case)["stableRS"])
        api.patch(f"{ARGO.format(namespace)}rollouts/web", NEW_IMAGE)
    until(
        "more errors than Argo bears by default", lambda: all(analysis(case).get("error", 0) > 4 for case in CASES), 150
    )
    judge.start()
    for case in RUNNING:
        judge.shop.start(namespaces[case], status(case)["currentPodHash"], slow=case == "bad")
    until("the second step", lambda: status("late")["currentStepIndex"] >= 2, 120)
    judge.shop.start_failing(namespaces["late"], status("late")["currentPodHash"])

    until("the good one to be stable", lambda: status("good")["stableRS"] == status("good")["currentPodHash"], 120)
    until("the bad ones to be aborted", lambda: status("bad").get("abort") and status("late").get("abort"), 120)
    until("all answers", lambda: all(analysis(case)["phase"] != "Running" for case in CASES), 120)
    last = {case: analysis(case)["measurements"][-1]["value"] for case in CASES}
    assert last["good"].startswith('"pass: 2 of 2 metrics')
    assert last["bad"].startswith('"fail: latency: ')
    assert last["late"].startswith('"fail: errors: ')
    assert analysis("good")["inconclusive"] > 0, "the second step waited for its own samples"
    assert "has no recent data" in last["no-data"]
    assert "inconclusive: " in last["hangs"]
    for case in ("no-data", "hangs"):
        paused = until("a pause", lambda case=case: status(case).get("pauseConditions"))
        assert (paused[0]["reason"], status(case).get("abort")) == ("InconclusiveAnalysisRun", None)


@pytest.mark.usefixtures("flagger")
@pytest.mark.timeout(500, func_only=True)
def test_flagger_promotes_rolls_back_or_waits(real_cluster: Cluster, judge: Judge, namespaces: dict[str, str]) -> None:
    api = real_cluster.admin
    canaries = "/apis/flagger.app/v1beta1/namespaces/{}/canaries"

    def status(case: str) -> dict[str, Any]:
        return dict(api.get(f"{canaries.format(namespaces[case])}/web").get("status", {}))

    def first_requests(request: Request) -> Reply:
        """What the load tester brings about."""
        case = request.body["namespace"].partition("-")[2]
        asked.append(case)
        if case in RUNNING and (namespaces[case], "web") not in judge.shop.releases:
            judge.shop.start(namespaces[case], "web", slow=case == "bad")
        return Reply(200)

    asked: list[str] = []
    with serving(first_requests) as load_tester:
        for case, namespace in namespaces.items():
            judge.shop.start(namespace, "web-primary")
            api.create(f"/apis/apps/v1/namespaces/{namespace}/deployments", world.deployment("web", 2, {}, {}))
            canary = example("flagger/canary.yaml", judge.url, case)
            canary["spec"]["analysis"] |= {"interval": "10s", "maxWeight": 25, "threshold": 2}
            canary["spec"]["analysis"]["webhooks"][0]["url"] = load_tester.url
            api.create(canaries.format(namespace), canary)
        until("the primaries", lambda: all(status(case).get("phase") == "Initialized" for case in CASES), 120)
        for namespace in namespaces.values():
            api.patch(f"/apis/apps/v1/namespaces/{namespace}/deployments/web", NEW_IMAGE)

        until("the second step, which has real traffic", lambda: status("late")["canaryWeight"] == 25, 150)
        judge.shop.start_failing(namespaces["late"], "web")
        until("the rollbacks", lambda: status("bad")["phase"] == status("late")["phase"] == "Failed", 150)
        until(
            "the good one to be promoted",
            lambda: status("good")["phase"] in ("Promoting", "Finalising", "Succeeded"),
            150,
        )
    for case in ("no-data", "hangs"):
        waiting = status(case)
        assert asked.count(case) > 2, "more often than Flagger bears failed checks"
        assert (waiting["phase"], waiting["canaryWeight"], waiting["failedChecks"]) == ("Progressing", 0, 0)
