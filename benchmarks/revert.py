"""Measure the time from starting `simian halt` until 1,000 active faults are reverted.

The command, the agent, its watchdog and the server run in separate processes. The baseline is a bare HTTP client that
sends the same changes sequentially, without verifying or recording them.
"""

import argparse
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter

from benchmarks.parts.agent import FLEET, KEY, new_fault
from benchmarks.parts.platforms import PLACES, Place, Server
from benchmarks.parts.process import megabytes
from simian_army.app.context import Context, open_context, read_config
from simian_army.app.platforms import EMBEDDED_URLS, connect, load_faults
from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.events.fault_events import fault_json
from simian_army.core.model.entities import Selector, Target
from simian_army.core.plugins.protocols import FaultKind, Platform
from tools.cluster.process import Part
from tools.cluster.waiting import CLOCK, pause, until
from tools.figures import Figure, report_figures

FAULTS = 1000
LIMITS = {"toxics": 4, "cordons": 6, "stops": 100, "real-toxics": 4, "real-cordons": 25}
"""The regression limits for 1,000 faults, in seconds. Fewer faults get their share of that."""
STARTUP = 2.0
"""The lowest limit in seconds, because the command must start however few faults there are."""
SETTLE = 5.0
"""Seconds for which the agent holds all faults before the halt."""

CONFIG = """\
fleet: {fleet}
dry_run: false
ledger: sqlite:///{folder}/simian.db
key: {key}
observe: {{listen: ""}}
platforms:
  {place.platform}: {section}
safety:
  budget: {{concurrent: 10000, per_day: 10000, max_percent: 100, cooldown: 0s}}
monkeys:
  - {{name: {fleet}, on: {place.platform}, schedule: {{every: 12h}}, hold: 1h, {place.monkey}}}
"""


@dataclass(frozen=True, slots=True)
class Fleet:
    """A fleet whose faults are injected here, and reverted by its agent."""

    context: Context
    kind: FaultKind
    platform: Platform
    targets: Sequence[Target]

    def inject(self) -> list[HeldFault]:
        """Inject a fault into every target, eight at a time."""

        def inject(number: int) -> HeldFault:
            held = new_fault(self.kind, self.targets[number], number)
            self.kind.inject(held.fault, held.mark)
            return held

        with ThreadPoolExecutor(8) as pool:
            return list(pool.map(inject, range(len(self.targets))))

    def record(self, faults: Sequence[HeldFault]) -> None:
        """Record these faults in the ledger as injected by an agent."""
        create = self.context.event_factory.create
        for phase in (Phase.INTENDED, Phase.INJECTED):
            self.context.ledger.append(
                *(create(phase, held.run, held.fault.target, **fault_json(held.fault, held.end)) for held in faults)
            )

    def count(self, phase: Phase) -> int:
        """Return the number of ledger events with this phase."""
        return sum(1 for _ in self.context.ledger.query(phase=phase))


@contextmanager
def open_fleet(place: Place, server: Server, folder: Path) -> Iterator[Fleet]:
    """Write the configuration, and connect to the server the same way as the agent."""
    os.environ.update({EMBEDDED_URLS: "{}", **server.environment})
    config = folder / "simian.yaml"
    config.write_text(CONFIG.format(fleet=FLEET, key=KEY.decode(), folder=folder, place=place, section=server.section))
    loaded = read_config(config)
    with open_context(loaded) as context, ExitStack() as closing:
        platforms = connect(loaded, CLOCK, closing).platforms
        platform = platforms[place.platform]
        yield Fleet(context, load_faults(platforms)[place.fault], platform, platform.find(Selector(place.targets)))


def measure(place: Place, count: int) -> float:
    """Print how long the halt took, and the baseline. Return the seconds until all reverts were recorded."""
    with place.start(count) as server, TemporaryDirectory(prefix="simian-bench-") as name:
        folder = Path(name)
        with open_fleet(place, server, folder) as fleet:
            faults = fleet.inject()
            fleet.record(faults)
            agent = Part([*simian("run"), "-c", str(folder / "simian.yaml")], folder / "run.log")
            try:
                until("the agent to adopt all faults", lambda: fleet.count(Phase.ADOPTED) >= count, 300)
                pause(SETTLE)
                undone, recorded = measure_halt(fleet, server, folder)
                memory = megabytes(agent.pid, "VmHWM")
            finally:
                agent.stop()
            if left := sum(1 for _ in fleet.platform.marked()):
                raise SystemExit(f"{place.title}: {left} marks remain")
            bare = measure_bare_client(place, server, fleet)
        reverted = "not measured" if undone is None else f"{undone:.2f} s"
        print(
            f"{place.title:32} {count:6,} {reverted:>12} {recorded:5.2f} s {bare:7.2f} s {recorded / bare:5.2f} x"
            f" {memory:5.0f} MB"
        )
    return recorded


def simian(*words: str) -> list[str]:
    return [str(Path(sys.executable).with_name("simian")), *words]


def measure_halt(fleet: Fleet, server: Server, folder: Path) -> tuple[float | None, float]:
    """Halt the fleet. Return the seconds until the last fault was undone, and until all reverts were recorded.

    The first value is None if the server does not report when it was last changed.
    """
    ledger = fleet.context.ledger
    count = len(fleet.targets)
    before = ledger.last_seq()
    start = CLOCK.now()
    command = subprocess.Popen([*simian("halt"), "-c", str(folder / "simian.yaml")], stdout=subprocess.DEVNULL)
    until("all revert events", lambda: ledger.last_seq() > before + count, 120, 0.01)
    until("the last revert", lambda: fleet.count(Phase.REVERTED) >= count, 120, 0.01)
    recorded = (CLOCK.now() - start).total_seconds()
    if command.wait():
        raise SystemExit("simian halt failed")
    undone = server.last_write()
    return (undone - start).total_seconds() if undone else None, recorded


def measure_bare_client(place: Place, server: Server, fleet: Fleet) -> float:
    """Return how many seconds a bare client takes for the same changes, over one connection."""
    connection = server.connect()
    changes = place.undo(server, fleet.inject())
    start = perf_counter()
    for method, path, headers, body in changes:
        connection.request(method, path, body, dict(headers))
        answer = connection.getresponse()
        answer.read()
        if answer.status >= 300:
            raise SystemExit(f"{method} {path}: {answer.status}")
    seconds = perf_counter() - start
    connection.close()
    return seconds


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("places", nargs="*", choices=[[], *PLACES], help="measure only these; default: all embedded")
    parser.add_argument("--faults", type=int, help=f"default: {FAULTS:,}, or fewer where the server is slow")
    options = parser.parse_args()
    print(
        f"{'active faults, halted together':32} faults     reverted recorded   bare client, ratio   agent", flush=True
    )
    figures = []
    for name in options.places or [name for name in PLACES if not name.startswith("real")]:
        count = options.faults or min(FAULTS, PLACES[name].most)
        limit = max(STARTUP, LIMITS[name] * count / FAULTS)
        target = 2 if count == FAULTS else None
        figures.append(Figure(f"{count:,} {name}", measure(PLACES[name], count), "s", limit=limit, target=target))
    return report_figures(figures)


if __name__ == "__main__":
    sys.exit(main())
