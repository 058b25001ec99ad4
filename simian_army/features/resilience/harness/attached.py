"""The entry point of a Compose sidecar, which also runs the probes, and gets its instructions on standard input.

The first line is the ``Spec``, and the second the ``Probing``. Each further line is a ``Step``, or ``STARTED``. In the
output, a ``Health`` precedes each ``Tick``.
"""

from __future__ import annotations  # noqa: TID251

import asyncio
import json
import socket
import sys
import threading
from collections.abc import Mapping
from typing import NamedTuple

from simian_army.features.resilience.harness.databases.tap import Taps
from simian_army.features.resilience.harness.harness import Harness
from simian_army.features.resilience.harness.kernel_tables import KernelTables
from simian_army.features.resilience.harness.main import adjust_limits
from simian_army.features.resilience.harness.messages import TICK, decode_spec
from simian_army.features.resilience.harness.prober import Probe, Prober

STARTED = "started"
"""Reports that the application has started, so that the liveness probe may begin."""

HEALTH = "health "
"""The prefix of a ``Health`` in the output."""


class Probing(NamedTuple):
    """The routes' headers, and the paths of the probes; empty if there is no such probe."""

    headers: Mapping[str, str]
    liveness: str = ""
    readiness: str = ""
    has_startup_probe: bool = False


class Health(NamedTuple):
    """The effects of the probes; see ``Prober``."""

    is_listening: bool = False
    is_ready: bool = False
    first_ready: float = 0.0
    is_dead: bool = False


def main() -> None:
    """Run the sidecar until its container is removed."""
    adjust_limits()
    asyncio.run(_run())


class _Instructions:
    def __init__(self) -> None:
        self.spec = decode_spec(input())
        self.probing = Probing(*json.loads(input()))
        self.step = input()
        self.has_started = False

    def follow(self) -> None:
        for line in sys.stdin:
            if line.strip() == STARTED:
                self.has_started = True
            else:
                self.step = line


async def _run() -> None:
    # asyncio would log every connection that a test breaks on purpose.
    asyncio.get_running_loop().set_exception_handler(lambda _loop, _context: None)
    instructions = _Instructions()
    threading.Thread(target=instructions.follow, daemon=True).start()
    spec = instructions.spec
    host = socket.gethostbyname(socket.gethostname())  # real clients do not arrive over loopback either
    prober = Prober(spec.port, instructions.probing.headers, [host])

    def emit(tick: str) -> None:
        health = Health(prober.is_listening, prober.is_ready, prober.first_ready, prober.is_dead)
        sys.stdout.write(f"{HEALTH}{json.dumps(health)}\n{tick}\n")
        sys.stdout.flush()

    tables = KernelTables(served=[spec.port])
    harness = Harness(host, spec, lambda: instructions.step, emit, tables)
    harness.proxy.taps = Taps()
    probing = [_probe(prober, instructions)] if spec.port else []
    await asyncio.gather(harness.run(), _watch_neighbours(harness, tables), *probing)


async def _watch_neighbours(harness: Harness, tables: KernelTables) -> None:
    """Report each container that the application has contacted, with port 0 in case no connection can be seen.

    A short connection leaves no socket behind if the server closes it first, but its ARP entry stays.
    """
    known: set[str] = set()
    while True:
        if new := tables.neighbours() - known:
            known |= new
            without_port = [(address, 0) for address in sorted(new)]
            contacted = dict.fromkeys([*harness.network.contacted, *tables.peers(), *without_port])
            harness.network = harness.network._replace(contacted=list(contacted))
        await asyncio.sleep(TICK)


async def _probe(prober: Prober, instructions: _Instructions) -> None:
    probing = instructions.probing

    async def watch_liveness() -> None:
        while not instructions.has_started:  # noqa: ASYNC110 - another thread sets it
            await asyncio.sleep(TICK)
        await prober.watch_liveness(Probe(probing.liveness), has_startup_probe=probing.has_startup_probe)

    async def watch_readiness() -> None:
        await prober.watch_port()
        await prober.watch_readiness(Probe(probing.readiness) if probing.readiness else None)

    await asyncio.gather(watch_readiness(), *([watch_liveness()] if probing.liveness else []))
