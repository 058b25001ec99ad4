"""Record the counters of two real Traefik proxies while their services fail as planned.

``python -m benchmarks.real_requests.record FOLDER`` takes 52 minutes. It fills a new folder with Prometheus's data, and
with what the client saw: each fault in ``windows.jsonl``, and each service's achieved rate in ``rates.json``.
"""

from __future__ import annotations  # noqa: TID251

import asyncio
import json
import sys
from contextlib import ExitStack
from dataclasses import asdict
from itertools import cycle
from pathlib import Path
from random import Random

from benchmarks.real_requests import plan
from benchmarks.real_requests.servers import Traefik, prometheus, write_routes
from benchmarks.real_requests.traffic import Backend, Client
from tools.cluster.waiting import CLOCK

DRAIN_SECONDS = 3
"""How long requests in flight get to finish, before a proxy is killed or a window is counted."""


class RunningService:
    """A service's backends, and the time and status of every request that was sent to it."""

    def __init__(self, service: plan.Service, random: Random) -> None:
        self.service = service
        self.backends = [Backend(self._choose_status) for _ in range(3)]
        self.has_endpoints = True
        self.responses: list[tuple[float, int]] = []
        self._random = random
        self._error_share = plan.RANDOM_ERROR_SHARE if service.background == "random" else 0

    async def fail_in_bursts(self) -> None:
        """Return errors for a moment at random times, until cancelled."""
        while True:
            await asyncio.sleep(self._random.expovariate(1 / plan.MEAN_SECONDS_BETWEEN_BURSTS))
            self._error_share = plan.BURST_ERROR_SHARE
            await asyncio.sleep(plan.BURST_SECONDS)
            self._error_share = 0

    def _choose_status(self) -> int:
        return 500 if self._random.random() < self._error_share else 200


class Recording:
    """The traffic, the faults and the proxy restarts of one recording."""

    def __init__(self, folder: Path, proxies: list[Traefik]) -> None:
        self._folder = folder
        self._proxies = proxies
        self._random = Random()
        self._clients = {proxy: Client(proxy.port) for proxy in proxies}
        self._serving = list(proxies)
        self._services = [RunningService(service, self._random) for service in plan.services()]
        self.publish_routes()

    def publish_routes(self) -> None:
        """Give the proxies each service's current endpoints."""
        ports = {}
        for running in self._services:
            endpoints = running.backends if running.has_endpoints else []
            ports[running.service.name] = [backend.port for backend in endpoints]
        write_routes(self._folder, ports)

    async def run(self) -> None:
        """Send traffic until every fault has been injected and scraped."""
        for running in self._services:
            for backend in running.backends:
                await backend.start()

        self._began = _now()
        async with asyncio.TaskGroup() as self._tasks:
            endless = [self._send_traffic(running) for running in self._services]
            endless += [each.fail_in_bursts() for each in self._services if each.service.background == "bursts"]
            background = [self._tasks.create_task(work) for work in endless]
            await asyncio.gather(self._restart_proxies(), *map(self._inject_faults, self._services))
            await asyncio.sleep(max(plan.SCRAPE_INTERVALS) + 10)
            for task in background:
                task.cancel()

        seconds = _now() - self._began
        rates = {running.service.name: len(running.responses) / seconds for running in self._services}
        (self._folder / "rates.json").write_text(json.dumps(rates))

    async def _send_traffic(self, running: RunningService) -> None:
        # Arrival times are absolute, so a late wake-up delays requests without lowering their rate.
        due = 0.0
        while True:
            due += self._random.expovariate(running.service.rate)
            await self._sleep_until(due)
            self._tasks.create_task(self._send_request(running))

    async def _send_request(self, running: RunningService) -> None:
        sent_at = _now()
        client = self._clients[self._random.choice(self._serving)]
        running.responses.append((sent_at, await client.post(running.service.name)))

    async def _inject_faults(self, running: RunningService) -> None:
        for due, kind in plan.schedule(self._random):
            await self._sleep_until(due)
            start = _now()
            await self._hold_fault(running, kind)
            end = _now()

            await asyncio.sleep(DRAIN_SECONDS)
            statuses = [status for sent_at, status in running.responses if start <= sent_at <= end]
            failed = len(statuses) - statuses.count(200)
            window = plan.Window(running.service.name, kind, start, end, len(statuses), failed)
            with (self._folder / "windows.jsonl").open("a") as file:
                print(json.dumps(asdict(window)), file=file)

    async def _hold_fault(self, running: RunningService, kind: plan.Kind) -> None:
        refusing = {"all refuse": running.backends, "one refuses": running.backends[:1]}.get(kind, [])
        for backend in refusing:
            backend.stop()
        if kind == "no backends":
            running.has_endpoints = False
            self.publish_routes()

        await asyncio.sleep(plan.FAULT_SECONDS)

        for backend in refusing:
            await backend.start()
        if kind == "no backends":
            running.has_endpoints = True
            self.publish_routes()

    async def _restart_proxies(self) -> None:
        """Restart the proxies in turn. The other one takes all traffic meanwhile, so users lose no request."""
        for due, proxy in zip(plan.PROXY_RESTARTS, cycle(self._proxies)):
            await self._sleep_until(due)
            self._serving.remove(proxy)
            await asyncio.sleep(DRAIN_SECONDS)
            self._clients[proxy].disconnect()
            proxy.kill()
            proxy.start()
            await asyncio.to_thread(proxy.wait_until_ready)
            await asyncio.sleep(DRAIN_SECONDS)  # the routes may load after the metrics' own route
            self._serving.append(proxy)

    async def _sleep_until(self, second: float) -> None:
        await asyncio.sleep(self._began + second - _now())


def _now() -> float:
    return CLOCK.now().timestamp()


def main(folder: Path) -> None:
    folder.mkdir(parents=True)
    proxies = [Traefik(folder, f"traefik-{number}") for number in (1, 2)]
    recording = Recording(folder, proxies)
    with ExitStack() as stack:
        for proxy in proxies:
            proxy.start()
            stack.callback(proxy.kill)
            proxy.wait_until_ready()
        for interval in plan.SCRAPE_INTERVALS:
            url = stack.enter_context(prometheus(folder, interval, proxies))
            print(f"{url} scrapes every {interval} s", flush=True)
        asyncio.run(recording.run())


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
