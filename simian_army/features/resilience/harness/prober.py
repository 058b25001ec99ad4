"""Probe a process or a container as the kubelet would, with the sidecar's HTTP client. Durations are in seconds."""

from __future__ import annotations  # noqa: TID251

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import NamedTuple
from urllib.parse import urljoin, urlsplit, urlunsplit

from simian_army.features.resilience.harness import clock
from simian_army.features.resilience.harness.client import Client
from simian_army.features.resilience.harness.messages import CONNECT, Spec
from simian_army.features.resilience.harness.proxy import Proxy
from simian_army.features.resilience.harness.response import Response

_LOOPBACKS = ("127.0.0.1", "::1")
_PORT_POLL = 0.1
_STARTUP_POLL = 0.5
"""The kubelet also probes an unready container whenever it syncs the pod, so traffic can arrive within a period."""

_MAX_REQUESTS = 10
"""The kubelet fails a probe whose tenth response is still a redirect."""

_PASSING = range(200, 400)
_BROKEN_REDIRECT = -1
_REJECTIONS = (400, 401, 403, 404, 421, _BROKEN_REDIRECT)
"""How servers reject a request that lacks credentials, the right Host, or X-Forwarded-Proto."""

_MARGIN = 4.0
"""How long a probe's effect may take to be noticed."""


class Probe(NamedTuple):
    """An HTTP probe of a URL path. The defaults are those of Kubernetes."""

    path: str
    period: float = 10.0
    timeout: float = 1.0
    failure_threshold: int = 3

    @property
    def window(self) -> float:
        """How long it takes until a probe that starts failing now has its effect."""
        return self.failure_threshold * max(self.period, self.timeout) + self.timeout + _MARGIN


def request_head(port: int, path: str, headers: Mapping[str, str]) -> str:
    """Return a raw HTTP request to a local port. ``headers`` override the defaults."""
    given = {name.title(): value for name, value in headers.items()}
    merged = {"Host": f"localhost:{port}", "User-Agent": "simian-army", "Accept": "*/*", **given}
    lines = "".join(f"{name}: {value}\r\n" for name, value in merged.items())
    return f"GET {path} HTTP/1.1\r\n{lines}\r\n"


class Prober:
    """Runs the probes of one process, and stores their effects.

    - ``headers``: those of the routes. As in a cluster, probes do not get them, except for the paths in
      ``needs_headers``, which the service rejects otherwise. In a cluster, those probes would have ``httpHeaders``.
    - ``hosts``: the addresses on which the port may open. ``host`` is the one on which it did.
    - ``readiness_status``: the HTTP status of the latest readiness probe, if that is positive.
    - ``first_ready``: the Unix time at which the process first became ready, or 0.
    - ``is_dead``: True once the liveness probe has reached its failure threshold.
    """

    def __init__(self, port: int, headers: Mapping[str, str], hosts: Sequence[str] = _LOOPBACKS) -> None:
        self.port = port
        self.headers = headers
        self.needs_headers: list[str] = []
        self.hosts = hosts
        self.host = hosts[0]
        self.readiness_status = 0
        self.is_listening = self.is_ready = self.is_dead = False
        self.first_ready = 0.0
        self._has_passed: set[str] = set()
        self._uses_tls: dict[int, bool] = {}

    async def watch_readiness(self, probe: Probe | None) -> None:
        """Follow the readiness probe. Without one, the process is ready once its port, if any, is open."""
        if probe is None:
            await self.watch_port()
            self.is_ready = True
            self.first_ready = clock.now()
            return
        async for failures in self._failures(probe, is_readiness=True):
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
        """Return once the port accepts a connection, or immediately if there is no port."""
        while self.port and not self.is_listening:
            for host in self.hosts:
                attempt = await Client(host, Spec(self.port), Proxy(())).start(CONNECT)
                if not attempt.has_failed:
                    self.host = host
                    self.is_listening = True
                    return
            await asyncio.sleep(_PORT_POLL)

    async def _failures(self, probe: Probe, *, is_readiness: bool = False) -> AsyncIterator[int]:
        """Probe once in every period, and yield how many times in a row that has failed."""
        failures = 0
        began = clock.now()
        while True:
            period = min(_STARTUP_POLL, probe.period) if is_readiness and not self.first_ready else probe.period
            await asyncio.sleep(began + period - clock.now())
            began = clock.now()
            status = await self._status(probe) if self.hosts else 0
            if is_readiness:
                self.readiness_status = status
            failures = 0 if status in _PASSING else failures + 1
            yield failures

    async def _status(self, probe: Probe) -> int:
        status = await self._final_status(probe, self.headers if probe.path in self.needs_headers else {})
        may_need_headers = self.headers and status in _REJECTIONS and probe.path not in self._has_passed
        if may_need_headers:
            status = await self._final_status(probe, self.headers)
        if status not in _PASSING:
            return status
        if may_need_headers and probe.path not in self.needs_headers:
            self.needs_headers.append(probe.path)
        self._has_passed.add(probe.path)
        return status

    async def _final_status(self, probe: Probe, headers: Mapping[str, str]) -> int:
        """Follow redirects to the same host, and return the last status, ``_BROKEN_REDIRECT``, or 0 after an error."""
        deadline = clock.now() + probe.timeout
        url = f"http://localhost:{self.port}{probe.path}"
        for redirects in range(_MAX_REQUESTS):
            try:
                response = await self._get(url, headers, deadline - clock.now())
                if redirects and not response.status:
                    break
                url = urljoin(url, response.location)
                if not response.location or urlsplit(url).hostname not in ("localhost", *_LOOPBACKS):
                    return response.status
            except ValueError:  # the redirect's target is not a valid URL
                break
        return _BROKEN_REDIRECT

    async def _get(self, url: str, headers: Mapping[str, str], seconds: float) -> Response:
        """Return the response from a local URL. Its status is 0 after an error."""
        parts = urlsplit(url)
        is_https = parts.scheme == "https"
        port = parts.port or (443 if is_https else 80)
        path = urlunsplit(("", "", parts.path or "/", parts.query, ""))
        head = request_head(port, path, headers if port == self.port else {})
        client = Client(self.host, Spec(port, [head], is_https or self._uses_tls.get(port, False), seconds), Proxy(()))
        client.has_responded = port in self._uses_tls
        task = client.start(0)
        attempt = client.pending[task]
        if (await task).error:
            return Response()
        if client.has_responded:
            self._uses_tls[port] = client.tls
        return attempt.response
