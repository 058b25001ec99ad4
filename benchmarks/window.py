"""Measure the time from an agent's last lease check until its injection request is sent.

Kubernetes rejects a change from a former leader, because the change has uid and version preconditions. AWS and
toxiproxy have no preconditions, so an agent that has just lost its lease can still inject during this window. The
window ends when the kernel has the last byte of the request. The agent has its own ledger, watchdog and lease, and each
fault is reverted before the next one begins.

If an agent is suspended (SIGSTOP) in this window and resumes after another agent has become the leader:

- Suspended before reading the proxy, and the new leader has added a toxic: the agent finds that toxic and adds none.
- Suspended before sending its toxic: the toxic is added, possibly alongside the new leader's. The agent checks its
  lease immediately afterwards, and removes its toxic within 2 s.
- The same, but the agent is then killed: the new leader finds the mark of a run whose revert was never verified, and
  removes the toxic within 70 s.
"""

import argparse
import http.client
import os
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter
from typing import Any

from benchmarks.parts.platforms import toxiproxy_server
from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from simian_army.app.watchdog_process import run_watchdog
from simian_army.core.util.values import replace
from simian_army.embedded.aws import REGION, CloudServer
from tools.aws_admin import AwsAdmin
from tools.cluster.links import Links
from tools.figures import Figure, report_figures

FIRST_RUN = datetime(2026, 11, 23, 12, 0, tzinfo=UTC)
TIMES = 200
KEY = "0123456789abcdef0123456789abcdef"
BUDGET = "{per_day: 1000000, cooldown: 0s, max_percent: 100}"
HEAD = f"{'from the last lease check to the injection':46} {'times':>5} {'calls':>5} {'p50':>9} {'p99':>9} {'max':>9}"


@dataclass(frozen=True, slots=True)
class Setup:
    """A server with one target, and the configuration for it.

    ``change`` is a substring of the injection request, from its request line or body.
    """

    title: str
    platform: str
    monkey: str
    change: bytes


@dataclass(frozen=True, slots=True)
class Window:
    """The time from the last lease check to the injection, and the number of requests sent during it."""

    seconds: float
    requests: int


@dataclass(slots=True)
class WindowTimer:
    """Observes each lease check and each request, and measures the window of each injection."""

    change: bytes
    windows: list[Window] = field(default_factory=list)
    _checked_at: float = 0.0
    _requests: int = 0
    _is_change: bool = False
    _latest: Window | None = None

    def on_lease_check(self) -> None:
        self._checked_at = perf_counter()
        self._requests = 0

    def on_request(self) -> None:
        self._requests += 1
        self._is_change = False

    def on_sent(self, data: object, at: float) -> None:
        """Record that a chunk of a request was sent. The injection request's last chunk ends the window."""
        self._is_change = self._is_change or (isinstance(data, bytes) and self.change in data)
        if self._is_change and self._checked_at:
            self._latest = Window(at - self._checked_at, self._requests)

    def on_injected(self) -> None:
        if self._latest is None:
            raise SystemExit(f"no request with {self.change!r} was sent")
        self.windows.append(self._latest)
        self._checked_at = 0.0
        self._latest = None


class ObservedLease:
    """Wraps the real lease, and notifies the timer of each check."""

    def __init__(self, lease: Any, timer: WindowTimer) -> None:
        self._lease = lease
        self._timer = timer

    def __getattr__(self, name: str) -> Any:
        return getattr(self._lease, name)

    def seconds_left(self) -> float:
        if threading.current_thread() is threading.main_thread():
            self._timer.on_lease_check()
        return float(self._lease.seconds_left())


@contextmanager
def observe_requests(timer: WindowTimer) -> Iterator[None]:
    """Notify the timer of every request in this thread. Both SDKs send requests through the standard library."""
    connection = http.client.HTTPConnection
    thread = threading.get_ident()
    real_putrequest = connection.putrequest
    real_send = connection.send

    def putrequest(self: Any, *args: Any, **options: Any) -> None:
        if threading.get_ident() == thread:
            timer.on_request()
        real_putrequest(self, *args, **options)

    def send(self: Any, data: Any) -> None:
        real_send(self, data)
        if threading.get_ident() == thread:
            timer.on_sent(data, perf_counter())

    connection.putrequest = putrequest  # type: ignore[method-assign]
    connection.send = send  # type: ignore[method-assign]
    try:
        yield
    finally:
        connection.putrequest = real_putrequest  # type: ignore[method-assign]
        connection.send = real_send  # type: ignore[method-assign]


@contextmanager
def ec2(*, real: bool) -> Iterator[Setup]:
    del real
    credentials = {"AWS_ACCESS_KEY_ID": "testing", "AWS_SECRET_ACCESS_KEY": "testing", "AWS_CONFIG_FILE": os.devnull}
    os.environ.update(credentials)
    with CloudServer() as server:
        server.reset()
        AwsAdmin(server).start({"Name": "web", "simian-army/chaos": "enabled"})
        platform = f'aws: {{regions: [{REGION}], accounts: ["123456789012"], endpoint: "{server.url}"}}'
        monkey = "{name: a, use: chaos, on: aws, schedule: {every: 2h}, hold: 1h, with: {fault: instance-stop}}"
        yield Setup("instance-stop, EC2 (moto over HTTP)", platform, monkey, b"Action=StopInstances")


@contextmanager
def toxiproxy(*, real: bool) -> Iterator[Setup]:
    with ExitStack() as closing:
        url, server = toxiproxy_server(closing, real=real)
        Links(url).proxy("web")
        platform = f'toxiproxy: {{endpoints: ["{url}"], opt_in: ["*"]}}'
        monkey = "{name: a, use: latency, on: toxiproxy, schedule: {every: 2h}, hold: 1h}"
        yield Setup(f"proxy-latency, {server} toxiproxy", platform, monkey, b'"type": "latency"')


type MakeSetup = Callable[..., AbstractContextManager[Setup]]
SETUPS: Mapping[str, MakeSetup] = {"ec2": ec2, "toxiproxy": toxiproxy}


@contextmanager
def leading_app(setup: Setup, folder: Path) -> Iterator[App]:
    """Build an application that holds its lease, and run its watchdog."""
    config = folder / "simian.yaml"
    config.write_text(
        f"fleet: bench\ndry_run: false\nkey: {KEY}\nplatforms:\n  {setup.platform}\n"
        f"safety:\n  budget: {BUDGET}\nmonkeys:\n  - {setup.monkey}\n"
    )
    loaded = read_config(config)
    with run_watchdog(loaded, until_idle=False) as watchdog:
        thread = threading.Thread(target=watchdog.run)
        thread.start()
        try:
            with open_context(loaded) as context, build_app(context, start_watchdog=lambda: None) as app:
                context.lease.acquire()
                yield app
        finally:
            watchdog.stopping.set()
            thread.join()


def measure(setup: Setup, times: int) -> tuple[list[Window], float]:
    """Inject and revert a fault several times. Return the windows and the lease duration in seconds."""
    timer = WindowTimer(setup.change)
    with TemporaryDirectory(prefix="simian-bench-") as folder, leading_app(setup, Path(folder)) as app:
        context = replace(app.engine.context, lease=ObservedLease(app.engine.context.lease, timer))
        engine = replace(app.engine, context=context)
        fault_holder = app.fault_holder
        for number in range(times):
            with observe_requests(timer):
                fired = engine.fire(app.monkeys_by_name["a"], FIRST_RUN + timedelta(hours=number))
            if not fired.taken:
                raise SystemExit(f"{setup.title}: {[checked.decisions for checked in fired.denied]}")
            timer.on_injected()
            fault_holder.end("", "the benchmark continues")
            while fault_holder.active.open():
                fault_holder.tick()
                app.context.clock.wait(threading.Event(), 0.01)
        settings = app.context.loaded.settings
    return timer.windows, settings.leader.lasts(settings.platforms.timeout)


def row(setup: Setup, windows: list[Window], lease_seconds: float) -> str:
    """Return a row of the table. The percentages are relative to the lease duration."""
    times = sorted(window.seconds for window in windows)
    count = len(times)
    requests = max(window.requests for window in windows)
    p50 = times[count // 2]
    p99 = times[min(count * 99 // 100, count - 1)]
    longest = times[-1]
    cells = " ".join(f"{seconds * 1000:6.1f} ms" for seconds in (p50, p99, longest))
    shares = f"{p50 / lease_seconds:8.3%} {longest / lease_seconds:8.3%}"
    return f"{setup.title:46} {count:5} {requests:5} {cells} {lease_seconds:5.0f} s {shares}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--times", type=int, default=TIMES)
    parser.add_argument("--embedded", action="store_true", help="use embedded servers even if the real ones are built")
    options = parser.parse_args()
    print(f"{HEAD} {'lease':>7} {'p50':>8} {'max':>8}", flush=True)
    figures = []
    for make_setup in SETUPS.values():
        with make_setup(real=not options.embedded) as setup:
            windows, lease_seconds = measure(setup, options.times)
            print(row(setup, windows, lease_seconds), flush=True)
        longest = max(window.seconds for window in windows)
        # An agent injects only with 2 s of its lease to spare.
        figures.append(Figure(f"{setup.title}, maximum", longest, "s", limit=0.5, target=2))
    return report_figures(figures)


if __name__ == "__main__":
    sys.exit(main())
