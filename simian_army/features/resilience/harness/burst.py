"""Fill the application's connection pool with concurrent requests, while the dependency's replies are delayed."""

from __future__ import annotations  # noqa: TID251

import asyncio
import itertools

from simian_army.features.resilience.harness import clock
from simian_army.features.resilience.harness.client import Client
from simian_army.features.resilience.harness.messages import BURST_HOLD, BURST_RATE, Burst, Request, Step
from simian_army.features.resilience.harness.proxy import Proxy


class BurstSender:
    """Sends one burst, and tracks its ``progress``."""

    def __init__(self, client: Client, proxy: Proxy) -> None:
        self.progress = Burst()
        self._client = client
        self._proxy = proxy
        self._pending: set[asyncio.Task[Request]] = set()

    async def send(self, step: Step) -> None:
        """Send the step's burst, end the delay, and return once every request has finished."""
        self._proxy.peak = len(self._proxy.working)
        try:
            await self._start_requests(step)
            if self._pending:
                await asyncio.wait(self._pending, timeout=BURST_HOLD)
            self._proxy.set_delay(0)
            if self._pending:
                await asyncio.wait(self._pending)
        finally:
            self.update_peak()
            self.progress = self.progress._replace(is_over=True)

    def update_peak(self) -> None:
        """Record the most connections so far, if the burst is under way."""
        if self.progress.concurrent and not self.progress.is_over:
            self.progress = self.progress._replace(peak=self._proxy.peak)

    async def _start_requests(self, step: Step) -> None:
        routes = [route for route, limit in enumerate(step.limits) if limit]
        self.progress = Burst(concurrent=self._client.concurrency())
        for route in itertools.islice(itertools.cycle(routes), step.burst):
            await asyncio.sleep(self._client.last_start + 1 / (step.burst_rate or BURST_RATE) - clock.now())
            if self.progress.failed or self._client.concurrency() >= step.burst:
                return
            task = self._client.start(route)
            task.add_done_callback(self._finish_request)
            self._pending.add(task)
            concurrent = max(self.progress.concurrent, self._client.concurrency())
            self.progress = self.progress._replace(sent=self.progress.sent + 1, concurrent=concurrent)

    def _finish_request(self, task: asyncio.Task[Request]) -> None:
        self._pending.remove(task)
        if self.progress.is_over or task.cancelled():  # a later step controls the delay now
            return
        if task.result().has_failed:
            self.progress = self.progress._replace(failed=self.progress.failed + 1)
            self._proxy.set_delay(0)
