"""Read the recorded request histories in ``histories.txt``.

Each line is ``name | route | faults | requests | result``, with times in seconds. Faults are separated by ``;``.

Requests are written as stretches such as ``burst@3+0.1:20.5x``: from second 3, one request every 0.1 s, of which 20
succeed and 5 then fail. The outcomes are ``.`` (success), ``x`` (error), ``t`` (timeout), ``s`` (success after 12 s)
and ``?`` (could not be sent).
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

FILE = Path(__file__).with_name("histories.txt")
SLOW_SECONDS = 12


@dataclass(frozen=True)
class Request:
    at: float
    pace: str
    outcome: str
    seconds: float


@dataclass(frozen=True)
class History:
    """``route`` and each of the ``faults`` map a setting or a moment to its number. A flag has the value 1."""

    name: str
    route: dict[str, float]
    faults: list[dict[str, float]]
    requests: list[Request]
    result: str

    def sample_times(self) -> range:
        """Return when the route is judged: every 2 s, until its last request has ended."""
        return range(2, int(max(request.at + request.seconds for request in self.requests)) + 3, 2)

    def over(self, now: float) -> float:
        """Return when the last fault ended; ``now`` if it is still active."""
        return min(now, max(fault.get("revert", fault["injected"]) for fault in self.faults))


def read_histories() -> list[History]:
    return [parse(line) for line in FILE.read_text().splitlines()]


def parse(line: str) -> History:
    name, route, faults, requests, result = (part.strip() for part in line.split("|"))
    settings = _numbers(route)
    sent = list(_requests(requests, settings.get("timeout", 2)))
    return History(name, settings, [_numbers(fault) for fault in faults.split(";")], sent, result)


def _numbers(text: str) -> dict[str, float]:
    pairs = (word.partition("=") for word in text.split())
    return {key: float(value or 1) for key, _, value in pairs}


def _requests(text: str, timeout: float) -> Iterator[Request]:
    seconds = {"t": timeout, "s": SLOW_SECONDS}
    for pace, start, step, runs in re.findall(r"(\w+)@([-\d.]+)\+([\d.]+):(\S+)", text):
        outcomes = "".join(outcome * int(count) for count, outcome in re.findall(r"(\d+)(\D)", runs))
        for number, outcome in enumerate(outcomes):
            yield Request(round(float(start) + number * float(step), 1), pace, outcome, seconds.get(outcome, 0.005))
