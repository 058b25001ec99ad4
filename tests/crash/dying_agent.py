"""An agent in a separate process, which is killed at a chosen step of its first fault."""

import functools
import multiprocessing
import os
import signal
import sys
import threading
from collections.abc import Callable, Mapping
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import ENDS, Phase
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.plugins.discovery import installed
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.replica import Setup, Stopped
from simian_army.features.resilience.runner import Runner
from tests.cheap import take_shortcuts
from tests.crash.fleet import FIRE_TIME, MONKEY
from tests.crash.points import REPLACING

PROCESSES = multiprocessing.get_context("forkserver")
PROCESSES.set_forkserver_preload(["tests.crash.preload"])
KEPT = ("KUBECONFIG", "COLUMNS")
TIME_LIMIT = 120
STEPS = {Phase.INJECTED: "injected", Phase.OBSERVED: "observed", Phase.NO_EFFECT: "observed"}
STEPS |= dict.fromkeys(ENDS - {Phase.DENIED}, "told")  # other targets may have been denied before
READS = (b"GET ", b"HEAD ")
NO_ACTS = (b"Action=Describe", b"Action=Get", b"AmazonSSM.List", b"dryRun=All", b"/events HTTP")
"""Other requests that change nothing: AWS reads, dry runs, and Events, which another thread writes at any time."""


def run_agent(config: Path, fault: str, point: str, environment: Mapping[str, str]) -> None:
    """Inject a fault of this kind and revert it; the process dies at ``point``, one of those in points.py."""
    take_shortcuts()  # the test compares digests with those of its own process
    os.environ.update(environment)
    log = os.open(config.parent / "agent.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.dup2(log, sys.stderr.fileno() if sys.stderr else 2)
    skip_overrun(installed("fault")[fault].make)
    killer = Killer(point)
    killer.watch_fault(installed("fault")[fault].make)  # before the application reads its methods
    is_testing = killer.watch_tests() if fault == TEST_POD else None
    with open_context(read_config(config)) as context, build_app(context, start_watchdog=lambda: None) as app:
        killer.watch_flow(app)
        context.lease.acquire()
        outcome = app.engine.fire(app.monkeys_by_name[MONKEY], FIRE_TIME)
        if is_testing and outcome.taken:
            is_testing.wait(TIME_LIMIT)
        killer.step("held")
        app.fault_holder.start()
        app.fault_holder.end("", "the test ends it")
        threading.Event().wait(TIME_LIMIT)
        sys.exit(f"it never came to {point}: {outcome.summary()}")


def skip_overrun(fault_kind: Any, patch: Callable[..., None] = setattr) -> None:
    """Let a revert finish without waiting minutes for its fault to run out. The fault's own story tests that wait."""
    if hasattr(fault_kind, "overrun"):
        patch(fault_kind, "overrun", -fault_kind.longest_hold)


class Killer:
    """Kills this process at one point. ``act`` is ``inject`` or ``revert`` while that is under way."""

    def __init__(self, point: str) -> None:
        self.point = point
        self.act = ""

    def step(self, name: str) -> None:
        """Die if this is the point."""
        if name == self.point:
            os.kill(os.getpid(), signal.SIGKILL)

    def watch_fault(self, fault_kind: Any) -> None:
        """Have its methods, and the writes that they send, call ``step``."""
        for method in ("inject", "revert", "revert_all"):
            if hasattr(fault_kind, method):
                self._around(fault_kind, method, method.removesuffix("_all"), is_act=True)
        self._watch_requests()

    def watch_tests(self) -> threading.Event:
        """Make a resilience test last until it is stopped, and first replace its pod if the point lies there.

        Return an event that is set once the test has done so.
        """
        is_testing = threading.Event()

        def run_test(runner: Any, _planned: object) -> None:
            if self.point in map(str, REPLACING):
                self._around(runner.replicas.pod, "delete", "delete-pod", is_act=True)
                self._around(runner.replicas, "create", "next-pod", is_act=True)
                runner.replicas.start(Setup(Step(number=1)))
            is_testing.set()
            while not runner.progress.wait(0.1):
                pass
            raise Stopped

        Runner.run_test = run_test  # type: ignore[method-assign]
        return is_testing

    def watch_flow(self, app: App) -> None:
        """Have what is recorded of the fault call ``step``."""
        watchdog: Any = app.fault_holder.watchdog
        self._around(type(app.context.ledger), "reserve", "intended")
        self._around(type(watchdog.records), "put", "record")
        self._around(type(watchdog), "entrust", "entrusted")
        self._around(type(watchdog), "release", "released")
        self._watch_events(type(app.context.ledger))

    def _around(self, owner: Any, method: str, step: str, *, is_act: bool = False) -> None:
        original = getattr(owner, method)

        @functools.wraps(original)
        def watched(*args: Any, **options: Any) -> Any:
            self.step(f"before-{step}")
            self.act = step if is_act else self.act
            result = original(*args, **options)
            self.act = "" if is_act else self.act
            if not getattr(result, "under_way", False):  # such a revert is called again
                self.step(f"after-{step}")
            return result

        setattr(owner, method, watched)

    def _watch_events(self, ledger: Any) -> None:
        append: Callable[..., Any] = ledger.append

        def watched(ledger: Any, *events: Any) -> Any:
            written = append(ledger, *events)
            for event in events:
                self.step(f"after-{STEPS.get(event.phase, 'other')}")
            return written

        ledger.append = watched

    def _watch_requests(self) -> None:
        """Call ``step`` once a write has been sent, and once its answer has come."""
        send = HTTPConnection.send
        read_answer = HTTPConnection.getresponse

        def watched_send(connection: HTTPConnection, data: Any) -> None:
            send(connection, data)
            vars(connection)["sent"] = vars(connection).get("sent", b"") + bytes(data)

        def watched_answer(connection: HTTPConnection) -> Any:
            request = vars(connection).pop("sent", b"")
            is_write = not request.startswith(READS) and not any(words in request for words in NO_ACTS)
            if self.act and is_write:
                self.step(f"{self.act}-sent")
            answer = read_answer(connection)
            if self.act and is_write:
                self.step(f"mid-{self.act}")
            return answer

        HTTPConnection.send = watched_send  # type: ignore[method-assign]
        HTTPConnection.getresponse = watched_answer  # type: ignore[method-assign]
