"""Applications that depend on the ``search`` Service, their clients, and a real Prometheus and Alertmanager."""

import json
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.util.errors import PlatformError
from simian_army.judge.metrics.prometheus import read_prometheus
from simian_army.judge.metrics.series import Buckets
from simian_army.results.base.measurements import Conclusion, measurement_of
from simian_army.results.base.run_record import read_record
from tests.real.harness.release import TOXIPROXY
from tests.real.harness.traffic import CLIENT
from tests.real.latency.world import OPTED_IN, SERVICE, SPACE, Shop
from tests.safety.probes.probing import server
from tools.cluster.fleet import KEY, Fleet
from tools.cluster.node import pod_spec
from tools.cluster.node_init import ADDRESS
from tools.cluster.plane import CORE
from tools.cluster.waiting import CLOCK, until

PATIENCE = {"resilient": 0.1, "fragile": 30.0, "quiet": 0.1}
"""Each application's timeout in seconds, after which it responds without the slow Service."""

OTHER = "stock"
"""The applications' other dependency, which stays fast."""

LATENCY = 2000
BUCKET = 3
"""The rate window and the judge's sampling interval, in seconds."""

TOO_SLOW = 0.25
"""The threshold for the fraction of slow responses."""


def slow_share(services: str, matchers: str = "", by: str = "") -> str:
    """Return a PromQL query for the fraction of slow responses among those that called these Services."""
    fast, every = (
        f"sum {by}(rate(answer_seconds_bucket{{service=~'{services}',le='{limit}'{matchers}}}[{BUCKET}s]))"
        for limit in ("1.0", "+Inf")
    )
    return f"1 - {fast} / {every}"


@dataclass(frozen=True, slots=True)
class Run:
    """The exit code, output and ledger events of ``simian once``.

    ``restored`` is the Unix time at which the Service was restored.
    """

    code: int
    said: str
    events: Sequence[AuditEvent]
    restored: float = 0.0

    @property
    def conclusion(self) -> Conclusion:
        """Whether the steady state held, and the judge's verdict."""
        conclusion = read_record(self.events).steady_state
        assert conclusion, self.said
        return conclusion

    def first_bad_sample(self) -> float:
        """Return the time of the first failing sample of a steady-state probe."""
        events = [event for event in self.events if event.phase is Phase.MEASURED]
        measured = [measurement_of(event.data) for event in events if "probe" in event.data]
        return min(sample.at for found in measured for sample in found.samples if sample.fine is False)


@dataclass(slots=True)
class Frontends:
    """The applications ``resilient``, ``fragile`` and ``quiet``, each with a client that sends 20 requests per second.

    They call ``search`` and ``stock`` alternately. ``programs`` are the Prometheus and Alertmanager binaries,
    ``prometheus`` and ``alertmanager`` are their URLs, and ``since`` is when monitoring began.
    """

    shop: Shop
    programs: Sequence[str]
    prometheus: str = ""
    alertmanager: str = ""
    since: float = 0.0

    def open(self) -> None:
        """Start everything."""
        node = self.shop.node
        python = self.shop.python
        node.workload(SPACE, OTHER, 1, OPTED_IN, python("shop.py"))
        services = [f"{service}={self._address(service)}" for service in (SERVICE, OTHER)]
        for name, patience in PATIENCE.items():
            node.workload(SPACE, name, 1, OPTED_IN, python("frontend.py", str(patience), *services))
        node.settle(SPACE)
        for name in PATIENCE:
            client = python(CLIENT, "new", self._address(name), "20")
            node.pod(SPACE, f"{name}-client", pod_spec(client), OPTED_IN)
        self._watch()
        self.since = CLOCK.now().timestamp()
        until("all applications to be fast", lambda: all(map(self._is_fast, PATIENCE)))

    def close(self) -> None:
        """Stop the clients, the applications and their monitoring."""
        self.shop.stop(*(f"{name}-client" for name in PATIENCE))
        self.shop.node.kubectl("delete", "deployment", "-n", SPACE, OTHER, *PATIENCE)
        for name in ("prometheus", "alertmanager"):
            self.shop.node.stop_serving(name)

    def _is_fast(self, name: str) -> bool:
        with suppress(PlatformError):  # Prometheus may still be starting
            return [share for _, share in self._slow_shares(name, CLOCK.now().timestamp() - BUCKET)] == [0]
        return False

    def _watch(self) -> None:
        folder = self.shop.node.folder
        targets = [{"targets": [f"{self._address(name)}:80"], "labels": {"app": name}} for name in PATIENCE]
        alert = {"alert": "Slow", "expr": f"{slow_share('.*', by='by (app) ')} > {TOO_SLOW}"}
        configs = {
            "rules": {"groups": [{"name": "shop", "rules": [alert]}]},
            "alertmanager": {"route": {"receiver": "nobody"}, "receivers": [{"name": "nobody"}]},
            "prometheus": {
                "global": {"scrape_interval": "500ms", "scrape_timeout": "500ms", "evaluation_interval": "500ms"},
                "rule_files": [f"{folder}/rules.json"],
                "alerting": {"alertmanagers": [{"static_configs": [{"targets": [f"{ADDRESS}:9093"]}]}]},
                "scrape_configs": [{"job_name": "shop", "static_configs": targets}],
            },
        }
        for name, config in configs.items():
            (folder / f"{name}.json").write_text(json.dumps(config))
        storage = f"--storage.path={folder}/alertmanager", "--cluster.listen-address="
        self.alertmanager = self._serve("alertmanager", 9093, self.programs[1], *storage)
        self.prometheus = self._serve("prometheus", 9090, self.programs[0], f"--storage.tsdb.path={folder}/prometheus")

    def _serve(self, name: str, port: int, program: str, *options: str) -> str:
        config = f"--config.file={self.shop.node.folder}/{name}.json"
        return self.shop.node.serve(name, port, program, config, f"--web.listen-address={ADDRESS}:{port}", *options)

    def _address(self, service: str) -> str:
        found = self.shop.node.admin.get(f"{CORE}/namespaces/{SPACE}/services/{service}")
        return str(found["spec"]["clusterIP"])

    def steady_state(self, name: str, *, tolerated: bool = False) -> str:
        """Return a monkey's steady state: few of this application's responses are slow, and no alert is firing."""
        query = slow_share(".*", f",app='{name}'")
        more = f"tolerated: {str(tolerated).lower()}"
        return (
            f"steady_state: [{{prometheus: '{self.prometheus}', query: \"{query}\", max: {TOO_SLOW}, lag: 2s, {more}}}, "
            f"{{alertmanager: '{self.alertmanager}', matchers: ['app=\"{name}\"'], {more}}}]"
        )

    def judge(self, name: str) -> str:
        """Return a monkey's judge, which compares responses that call the slow Service with the other responses."""
        query = slow_share("$members", f",app='{name}'")
        metric = f'{{name: slow answers, query: "{query}", allow: {TOO_SLOW}, limit: {2 * TOO_SLOW}}}'
        return f"judge: {{prometheus: '{self.prometheus}', every: {BUCKET}s, control: [{OTHER}], metrics: [{metric}]}}"

    def first_bad_bucket(self, name: str, since: float) -> float:
        """Return the end of the first sample in which the judge sees this application degraded."""
        return next(start + BUCKET for start, share in self._slow_shares(name, since) if share > 2 * TOO_SLOW)

    def _slow_shares(self, name: str, since: float) -> list[tuple[float, float]]:
        """Return each sample's start time and its fraction of slow responses among those that call ``search``."""
        now = CLOCK.now().timestamp()
        buckets = Buckets.until(now, BUCKET, int((now - since) / BUCKET))
        found = read_prometheus(server(self.prometheus), slow_share(SERVICE, f",app='{name}'"), buckets)
        shares = next(iter(found.values()), ())
        return [(buckets.start + number * BUCKET, share) for number, share in enumerate(shares) if share is not None]

    def slow_down(self, folder: Path, hold: str, *checks: str, react: Callable[[], object] = lambda: None) -> Run:
        """Run ``simian once`` with a monkey that slows ``search`` down; call ``react`` as soon as it is slow."""
        monkey = f"use: latency, select: {{labels: app={SERVICE}}}, hold: {hold}, with: {{latency: {LATENCY}}}"
        until("the previous fault's proxy pods to be deleted", lambda: not self.shop.proxy_pods())
        with ThreadPoolExecutor(1) as pool:
            restored = pool.submit(self._follow, react)
            run = self.run(folder, monkey, *checks)
            assert Phase.INJECTED in {event.phase for event in run.events}, run.said
            return Run(run.code, run.said, run.events, restored.result())

    def _follow(self, react: Callable[[], object]) -> float:
        """Call ``react`` once the Service is switched, and return the time at which it is restored."""

        def selector() -> object:
            return self.shop.service()["spec"]["selector"]

        before = selector()
        until("the Service to be switched", lambda: selector() != before)
        react()
        until("the Service to be restored", lambda: selector() == before, 150)
        return CLOCK.now().timestamp()

    def run(self, folder: Path, *monkey: str) -> Run:
        """Run ``simian once`` with a monkey that has these keys."""
        node = self.shop.node
        fleet = Fleet(folder, node.kubeconfig)
        images = json.dumps({"toxiproxy": TOXIPROXY, "sidecar": self.shop.agent_image})
        fleet.config.write_text(f"""\
fleet: shop-eu
dry_run: false
key: {KEY}
platforms:
  kubernetes: {{context: {node.context}, cluster_uid: {node.uid}, namespaces: [{SPACE}], proxy_pods: {images}}}
monkeys:
  - {{name: search, on: kubernetes, schedule: {{every: 1d}}, {", ".join(monkey)}}}
""")
        done = fleet.simian("once", "search")
        with open_context(read_config(fleet.config)) as context:
            return Run(done.returncode, done.stdout + done.stderr, list(context.ledger.query()))
