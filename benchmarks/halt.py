"""Measure how long a halt takes to revert 100 active faults, and the cost of polling, for each halt source."""

import json
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter
from urllib.request import Request, urlopen

from benchmarks.parts.agent import EVENTS, KEY, holding_agent, new_fault, seconds_until_reverted
from benchmarks.parts.fake_platform import CLOCK, FakeFault, fake_targets
from simian_army.core.events.event import Phase
from simian_army.core.model.targets import HALT
from simian_army.embedded.kube.server import KubeServer
from simian_army.ledger.ledger import SqlLedger
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.records.halts import HaltAnnotations
from simian_army.safety.halts.file import FileSource
from simian_army.safety.halts.kubernetes import ConfigMapSource, NamespaceSource
from simian_army.safety.halts.reader import HaltReader
from simian_army.safety.halts.sources import LedgerSource
from tools.figures import Figure, report_figures

FAULTS = 100
RUNS = 5
TEAM_NAMESPACE = "shop"
OWN_NAMESPACE = "simian"
CONFIGMAP = "simian-army-halt"


@dataclass(frozen=True, slots=True)
class HaltPlaces:
    """The halt sources other than the ledger: a file, and objects in an embedded cluster."""

    file: Path
    server: KubeServer
    port: HaltAnnotations

    def sources(self, ledger: SqlLedger) -> HaltReader:
        """Return all four sources, as an agent in a cluster reads them."""
        configmap = ConfigMapSource(self.port, OWN_NAMESPACE, CONFIGMAP)
        namespaces = NamespaceSource(self.port, "bench")
        return HaltReader([LedgerSource(ledger, EVENTS), FileSource(self.file), configmap, namespaces], CLOCK)

    def annotate(self, path: str) -> None:
        """Set the halt annotation on the object at this API path."""
        body = json.dumps({"metadata": {"annotations": {HALT: "a benchmark"}}}).encode()
        headers = {"Content-Type": "application/merge-patch+json"}
        request = Request(f"{self.server.url}/api/v1/namespaces/{path}", body, headers, method="PATCH")
        with urlopen(request, timeout=5):
            pass


@contextmanager
def halt_places() -> Iterator[HaltPlaces]:
    with TemporaryDirectory(prefix="simian-bench-") as folder, KubeServer() as server:
        for name in (TEAM_NAMESPACE, OWN_NAMESPACE):
            server.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        metadata = {"name": CONFIGMAP, "namespace": OWN_NAMESPACE}
        server.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
        port = HaltAnnotations.connect(ClusterSettings(url=server.url, timeout=5), CLOCK)
        yield HaltPlaces(Path(folder) / "simian.halt", server, port)
        port.close()


SetHalt = Callable[[HaltPlaces, SqlLedger], object]
SET_HALT: Mapping[str, SetHalt] = {
    "ledger": lambda _, ledger: ledger.append(EVENTS.create(Phase.HALTED, reason="a benchmark", source="cli")),
    "file": lambda places, _: FileSource(places.file).write("a benchmark"),
    "configmap": lambda places, _: places.annotate(f"{OWN_NAMESPACE}/configmaps/{CONFIGMAP}"),
    "namespace": lambda places, _: places.annotate(TEAM_NAMESPACE),
}


def measure_halt(set_halt: SetHalt) -> float:
    """Return how many seconds pass from the halt until all faults are reverted."""
    kind = FakeFault(0.005)
    targets = fake_targets(FAULTS, TEAM_NAMESPACE)
    faults = [new_fault(kind, target, number) for number, target in enumerate(targets)]
    with halt_places() as places, holding_agent(kind, faults, places.sources) as agent:
        for held in faults:
            kind.inject(held.fault, held.mark)
            agent.fault_holder.hold(held)
        CLOCK.wait(threading.Event(), 1.0)
        seconds = seconds_until_reverted(agent, lambda: set_halt(places, agent.ledger))
    if kind.affected:
        raise SystemExit("some faults were not reverted")
    return seconds


def measure_reads(times: int = 200) -> tuple[float, float]:
    """Return how many seconds it takes to read all sources once, and to read only the ledger."""
    with halt_places() as places, SqlLedger.open(f"sqlite:///{places.file.parent / 'ledger.db'}", KEY) as ledger:
        halts = places.sources(ledger)
        start = perf_counter()
        for _ in range(times):
            halts.read_now("bench", (TEAM_NAMESPACE,))
        all_sources = perf_counter() - start
        start = perf_counter()
        for _ in range(times):
            ledger.halted()
        only_ledger = perf_counter() - start
        halts.close()
        return all_sources / times, only_ledger / times


def main() -> int:
    print(f"{FAULTS} active faults, 5 ms per revert, {RUNS} runs each: time from the halt to the last verified revert")
    figures = []
    for name, set_halt in SET_HALT.items():
        times = sorted(measure_halt(set_halt) for _ in range(RUNS))
        print(f"  {name:10} median {times[RUNS // 2]:5.2f} s, worst {times[-1]:5.2f} s")
        limit = 1.5 if name in ("ledger", "file") else 4  # the cluster is polled less often
        figures.append(Figure(f"{name}, median", times[RUNS // 2], "s", limit=limit, target=2))
    all_sources, only_ledger = measure_reads()
    print(f"reading all sources: {all_sources * 1e3:5.2f} ms, {all_sources / only_ledger:4.1f} x a ledger read")
    return report_figures(figures)


if __name__ == "__main__":
    sys.exit(main())
