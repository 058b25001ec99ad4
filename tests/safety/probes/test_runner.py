"""Callers that need the same probe share one request, and never wait long for an unresponsive server."""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

import pytest

from simian_army.core.util.errors import PlatformError
from simian_army.safety.probes.probe import ProbeRequest, ProbeResult
from simian_army.safety.probes.runner import FORGET, FRESH, KEPT, RENEW, THREADS, ProbeRunner
from tests.engine.fakes import FakeClock
from tests.safety.probes.probing import CLOCK
from tools.cluster.waiting import BUSY

FINE = ProbeResult(fine=True, words="")


@dataclass
class FakeServer:
    """Answers with the number of requests so far; at once, or when ``answer_late`` is called."""

    clock: FakeClock = field(default_factory=FakeClock)
    late: bool = False
    requests: int = 0
    threads: list[Callable[[], None]] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.runner = ProbeRunner(self.clock, self._start_thread)

    def request(self, key: str = "a") -> ProbeRequest:
        return ProbeRequest((key,), f"server {key}", 2.0, self._answer)

    def now(self, *keys: str) -> list[str]:
        return [result.words for result in self.runner.now([self.request(key) for key in keys])]

    def latest(self, key: str = "a") -> str:
        (result,) = self.runner.latest([self.request(key)])
        return result.words

    def answer_late(self) -> None:
        for work in self.threads:
            work()
        self.threads.clear()

    def _answer(self) -> ProbeResult:
        self.requests += 1
        return ProbeResult(fine=True, words=str(self.requests))

    def _start_thread(self, work: Callable[[], None]) -> None:
        self.threads.append(work) if self.late else work()


def test_before_a_fault_an_answer_counts_for_some_seconds() -> None:
    server = FakeServer()
    assert server.now("a") == ["1"]
    server.clock.advance(FRESH)
    assert server.now("a", "a", "a") == ["1", "1", "1"]
    server.clock.advance(0.1)
    assert server.now("a", "b") == ["2", "3"]


def test_while_a_fault_is_held_the_last_answer_counts_until_the_next_is_there_or_late() -> None:
    server = FakeServer()
    assert server.latest() == "1", "the first answer is waited for"
    server.late = True
    server.clock.advance(RENEW + 0.1)
    waited_from = server.clock.ticks
    assert server.latest() == "1"
    assert (server.clock.ticks, len(server.threads)) == (waited_from, 1)
    server.answer_late()
    assert server.latest() == "2"
    server.clock.advance(RENEW + 0.1)
    assert server.latest() == "2"
    server.clock.advance(2.0)
    waited_from = server.clock.ticks
    assert server.latest() == "server a: no response within 2 s"
    assert (server.clock.ticks, len(server.threads)) == (waited_from, 1)


def test_an_old_answer_does_not_count() -> None:
    server = FakeServer()
    server.now("a")
    server.clock.advance(KEPT + 0.1)
    assert server.latest() == "2"
    for number in range(100):
        server.now(str(number))
        server.clock.advance(FORGET / 10)
    assert len(server.runner._results) < 25, "old answers are forgotten"


def test_a_failed_request_is_a_problem_until_the_next_one() -> None:
    server = FakeServer()
    errors = iter([PlatformError("nobody is there"), ValueError("nonsense")])

    def fail() -> ProbeResult:
        raise next(errors)

    for words in ("nobody is there", "ValueError: nonsense"):
        (result,) = server.runner.now([ProbeRequest(("a",), "server a", 1.0, fail)])
        assert result == ProbeResult(fine=False, words=f"server a: {words}", doubt=True)
        server.clock.advance(20)
    assert server.now("a") == ["1"]


def test_after_the_machine_had_no_thread_left_the_next_request_works() -> None:
    server = FakeServer()

    def no_thread(_: Callable[[], None]) -> None:
        raise RuntimeError("can't start new thread")

    start_thread = server.runner.spawn
    server.runner.spawn = no_thread
    for _ in range(THREADS + 1):
        with pytest.raises(RuntimeError):
            server.now("a")
    server.runner.spawn = start_thread
    server.clock.advance(20)
    assert server.now("a") == ["1"]


def test_failed_thread_start_is_ignored_if_another_worker_ran_the_check():
    server = FakeServer(late=True)
    server.now("a")  # its worker is still busy

    def no_thread(_):
        server.answer_late()
        raise RuntimeError("can't start new thread")

    server.runner.spawn = no_thread
    assert server.now("b") == ["2"]


def test_many_threads_with_the_same_request_share_one() -> None:
    requests = list[str]()
    released = threading.Event()

    def ask() -> ProbeResult:
        requests.append("once")
        released.wait(BUSY)
        return FINE

    runner = ProbeRunner(CLOCK)
    request = ProbeRequest(("a",), "server", BUSY, ask)
    with ThreadPoolExecutor(20) as pool:
        results = pool.map(lambda _: runner.now([request] * 20), range(20))
        released.set()
        assert list(results) == [[FINE] * 20] * 20
    assert requests == ["once"]


def test_some_requests_run_at_once_but_not_too_many() -> None:
    together = threading.Barrier(5, timeout=BUSY)
    running = list[int]()
    counts = list[int]()

    def ask() -> ProbeResult:
        running.append(1)
        counts.append(len(running))
        together.wait()
        running.pop()
        return FINE

    results = ProbeRunner(CLOCK).now([ProbeRequest((str(n),), "server", BUSY, ask) for n in range(100)])
    assert results == [FINE] * 100
    assert 5 <= max(counts) <= THREADS


def test_a_closed_runner_asks_nobody() -> None:
    server = FakeServer()
    server.runner.close()
    assert server.now("a") == ["server a: the probe runner is shutting down"]
    assert server.requests == 0
