"""Carry out an experiment's steps with the client and the proxy, and report the measurements."""

from __future__ import annotations  # noqa: TID251

import asyncio
import json
from collections.abc import Callable, Sequence

from simian_army.features.resilience.harness import clock
from simian_army.features.resilience.harness.burst import BurstSender
from simian_army.features.resilience.harness.client import Client
from simian_army.features.resilience.harness.kernel_tables import KernelTables
from simian_army.features.resilience.harness.messages import (
    CONNECT,
    LAST_CALL,
    LINGER,
    REFUSE,
    TICK,
    WAITING,
    Database,
    Network,
    Spec,
    Step,
    Tick,
)
from simian_army.features.resilience.harness.proxy import Proxy, unsupported_modes

_DNS_PORT = 53
_MAX_PEERS = 50
"""Every tick repeats the peers, so a crawler must not fill the pod's log with them."""


class Harness:
    """Carries out the steps of an experiment and reports the measurements.

    ``read_step`` returns the current ``Step`` as JSON. ``emit`` receives each ``Tick`` as a line of JSON.
    ``tables`` are only meaningful where the application and the sidecar have a network namespace to themselves.
    """

    def __init__(
        self,
        host: str,
        spec: Spec,
        read_step: Callable[[], str],
        emit: Callable[[str], None],
        tables: KernelTables | None = None,
    ) -> None:
        self.proxy = Proxy(spec.forwards)
        self.client = Client(host, spec, self.proxy)
        self.burst = BurstSender(self.client, self.proxy)
        self.read_step = read_step
        self.emit = emit
        self.tables = tables
        if tables:
            tables.own_ports = self.proxy.own_ports
        self.step = Step(number=-1)
        self.step_began = 0.0
        self.traffic_ends = 0.0
        self.stops_at = float("inf")
        self.network = Network()
        self.has_busy_peer = False
        self.speaks_http = -1
        self.unsupported: Sequence[str] = unsupported_modes(spec.forwards)
        self.tasks: list[asyncio.Task[None]] = []

    def stop(self) -> None:
        """Make ``run`` return after ``LINGER`` more seconds."""
        self.client.outgoing.close()
        self.stops_at = min(self.stops_at, clock.now() + LINGER)

    async def run(self) -> None:
        """Follow the steps and emit measurements until ``stop`` is called."""
        number = 0
        try:
            while clock.now() < self.stops_at:
                is_new = await self.follow_step()
                if self.tables and (is_new or number % 4 == 0):
                    is_starting = not self.step.number
                    is_due = number % (8 if is_starting else 40) == 0
                    # An idle step has time for the slow table.
                    self._update_network(self.tables, with_peers=is_due or (is_new and not self.step.rate))
                    self.has_busy_peer = self.tables.is_busy()
                self.proxy.count_unread()
                self.proxy.release_ended()
                self.burst.update_peak()
                for attempt in self.client.pending.values():
                    attempt.check_server_end()
                number += 1
                self.emit(json.dumps(self._tick(number), separators=(",", ":")))
                await asyncio.sleep(TICK)
        finally:
            for task in self.tasks:
                task.cancel()
            self.client.cancel()
            await self.proxy.switch(REFUSE)

    async def follow_step(self) -> bool:
        """Begin the current step, and return True, unless it has already begun."""
        try:
            step = Step(**json.loads(self.read_step()))
        except (OSError, TypeError, ValueError):  # the kubelet is replacing the file
            return False
        if step.number == self.step.number:
            return False
        if step.ends_traffic:
            self.step = self.step._replace(number=step.number)
            self.traffic_ends = clock.now()
        else:
            await self._begin(step)
        return True

    async def _begin(self, step: Step) -> None:
        for task in self.tasks:
            task.cancel()
        if step.abandons:
            self.client.cancel()
        self.step = step
        self.step_began = clock.now()
        self.client.endless = step.endless
        self.client.outgoing.allow(step.max_writes)
        self.client.outgoing.set_headers(step.headers)
        if step.ends_writes:
            self.client.outgoing.close()
        if step.resets:
            self.proxy.reset_broken()
        await self.proxy.switch(step.mode)
        self.proxy.set_delay(step.delay)
        if step.burst:
            self.burst = BurstSender(self.client, self.proxy)
            self.tasks = [asyncio.create_task(self._send_burst(step))]
        else:
            self._start_traffic(step)

    async def _send_burst(self, step: Step) -> None:
        await self.burst.send(step)
        self._start_traffic(step)

    def _start_traffic(self, step: Step) -> None:
        self.traffic_ends = clock.now() + (step.seconds or float("inf"))
        lasting = [asyncio.ensure_future(self.client.keep_alive(route, 1 / step.rate)) for route in step.keep_alive]
        jobs = [self._send_requests(step)] if step.rate and any(step.limits) else []
        jobs += [self._open_connections(step, lasting)] if step.connects else []
        jobs += [self._detect_http()] if step.detects_http else []
        self.tasks = [*lasting, *map(asyncio.ensure_future, jobs)]

    def _seconds_left(self) -> float:
        return self.traffic_ends - clock.now()

    async def _send_requests(self, step: Step) -> None:
        """Start requests at the step's rate. The routes take turns, except for those that are at their limit."""
        routes = [route for route, limit in enumerate(step.limits) if limit]
        await asyncio.sleep(self.client.last_start + 1 / step.rate - clock.now())
        while (left := self._seconds_left()) > 0:
            for route in routes:
                is_patient = self._awaits_response(step, routes if step.is_serial else [route])
                if not is_patient and self.client.in_flight(route) < step.limits[route] + (left < LAST_CALL):
                    self.client.start(route)
                    routes.append(routes.pop(routes.index(route)))
                    break
            await asyncio.sleep(1 / step.rate)

    def _awaits_response(self, step: Step, routes: Sequence[int]) -> bool:
        if not step.patience:
            return False
        return any(self.client.in_flight(route, clock.now() - step.patience[route]) for route in routes)

    async def _open_connections(self, step: Step, lasting: Sequence[asyncio.Task[None]]) -> None:
        """Open connections during the step, and afterwards to see if a persistent one outlasts the listener."""
        refusals = self.client.refusals
        while self._seconds_left() > 0 or (self.client.refusals == refusals and not all(t.done() for t in lasting)):
            if not self.client.in_flight(CONNECT):
                self.client.start(CONNECT)
            await asyncio.sleep(1 / step.rate)

    async def _detect_http(self) -> None:
        self.speaks_http = int(await self.client.detect_http())

    def _update_network(self, tables: KernelTables, *, with_peers: bool) -> None:
        refusals = tables.refusals()
        if refusals >= 0:
            refusals = max(0, refusals - self.client.refusals - self.proxy.failed_attempts)
        is_open = tables.peers() if with_peers else dict.fromkeys(self.network.peers, True)
        peers = sorted(is_open)
        contacted = dict.fromkeys((*self.network.contacted, *(peer for peer in peers if peer[1] != _DNS_PORT)))
        self.network = Network(
            refusals=refusals,
            peers=[peer for peer in peers if is_open[peer]][:_MAX_PEERS],
            contacted=list(contacted)[:_MAX_PEERS],
            sees_closed=tables.sees_closed,
        )

    def _tick(self, number: int) -> Tick:
        client = self.client
        proxy = self.proxy
        finished = client.finished
        client.finished = []
        is_idle = not client.concurrency() and all(task.done() for task in self.tasks)
        return Tick(
            number=number,
            time=clock.now(),
            step=self.step.number,
            step_began=self.step_began,
            requests=finished,
            waiting=[attempt.result(WAITING) for task, attempt in client.pending.items() if not task.done()],
            calls=proxy.calls,
            opened=proxy.opened,
            open=len(proxy.working),
            unreachable=proxy.unreachable,
            network=self.network,
            speaks_http=self.speaks_http,
            unsupported=self.unsupported,
            missing_headers=client.spec.secret_headers,
            burst=self.burst.progress,
            is_busy=self.has_busy_peer or proxy.is_busy(),
            writes=client.outgoing.count(is_idle=is_idle),
            protocol=proxy.traffic.protocol,
            database=proxy.taps.evidence.report() if proxy.taps else Database(),
        )
