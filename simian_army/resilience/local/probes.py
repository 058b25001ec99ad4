"""Probe a local process as the kubelet would, with the sidecar's HTTP client. Durations are in seconds."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable

from msgspec import Struct

from simian_army.core.values import Value
from simian_army.resilience.harness import clock
from simian_army.resilience.harness.client import Client
from simian_army.resilience.harness.messages import CONNECT, Spec
from simian_army.resilience.harness.proxy import Proxy
from simian_army.resilience.local.addresses import LOOPBACK

_PORT_POLL = 0.1
_MARGIN = 4.0
"""How long a probe's effect may take to be noticed."""


class Probe(Value):
    """An HTTP probe of a URL path. The defaults are those of Kubernetes."""

    path: str
    period: float = 10.0
    timeout: float = 1.0
    failure_threshold: int = 3

    @property
    def window(self) -> float:
        """How long it takes until a probe that starts failing now has its effect."""
        return self.failure_threshold * max(self.period, self.timeout) + self.timeout + _MARGIN


class Prober(Struct):
    """Runs the probes of one process, and stores their effects.

    - ``head``: returns the raw HTTP request for a path.
    - ``first_ready``: the Unix time at which the process first became ready, or 0.
    - ``is_dead``: True once the liveness probe has reached its failure threshold.
    """

    port: int
    head: Callable[[str], str]
    is_listening: bool = False
    is_ready: bool = False
    first_ready: float = 0.0
    is_dead: bool = False

    async def watch_readiness(self, probe: Probe | None) -> None:
        """Follow the readiness probe. Without one, the process is ready once its port is open."""
        if probe is None:
            await self.watch_port()
            self.is_ready, self.first_ready = True, clock.now()
            return
        async for failures in self._failures(probe):
            self.is_ready = not failures or (self.is_ready and failures < probe.failure_threshold)
            if self.is_ready and not self.first_ready:
                self.first_ready = clock.now()

    async def watch_liveness(self, probe: Probe, *, has_startup_probe: bool) -> None:
        """Follow the liveness probe. With a startup probe, failures count only after a first success."""
        has_started = not has_startup_probe
        async for failures in self._failures(probe):
            has_started = has_started or not failures
            if has_started and failures >= probe.failure_threshold:
                self.is_dead = True
                return

    async def watch_port(self) -> None:
        """Return once the port accepts a connection."""
        client = Client(LOOPBACK, Spec(self.port), Proxy(()))
        while not await _succeeds(client, CONNECT):  # noqa: ASYNC110 - there is no event for this
            await asyncio.sleep(_PORT_POLL)
        self.is_listening = True

    async def _failures(self, probe: Probe) -> AsyncIterator[int]:
        """Probe once in every period, and yield how many times in a row that has failed."""
        spec = Spec(self.port, [self.head(probe.path)], timeout=probe.timeout)
        client, failures, began = Client(LOOPBACK, spec, Proxy(())), 0, clock.now()
        while True:
            await asyncio.sleep(began + probe.period - clock.now())
            began = clock.now()
            failures = 0 if await _succeeds(client, 0) else failures + 1
            yield failures


async def _succeeds(client: Client, route: int) -> bool:
    client.start(route)
    await asyncio.gather(*client.pending)
    return not client.finished.pop().has_failed
