"""Realistic metric samples, and a stub Prometheus that returns them for range queries."""

import random
from collections.abc import Callable
from urllib.parse import parse_qsl

from tests.stub_server import Reply, Request


def noisy(typical: float, count: int = 60, seed: int = 1) -> list[float]:
    chance = random.Random(f"{typical} {seed}")
    return [round(typical * chance.lognormvariate(0, 0.05), 5) for _ in range(count)]


def range_answer(request: Request, typical: Callable[[str, float], float]) -> Reply:
    """Answer a range query; ``typical`` gives the value for a query and a time."""
    form = dict(parse_qsl(request.content.decode()))
    start, end, step = (float(form[name]) for name in ("start", "end", "step"))
    times = [start + number * step for number in range(round((end - start) / step) + 1)]
    noise = random.Random(request.content)
    values = [[time, str(typical(form["query"], time) * noise.lognormvariate(0, 0.05))] for time in times]
    return Reply(200, {"status": "success", "data": {"resultType": "matrix", "result": [{"values": values}]}})


def shop_answer(request: Request, error_rate: Callable[[str], float]) -> Reply:
    """Answer as the Prometheus of a shop: there is no series of errors where none ever happened.

    ``error_rate`` gives the share of failed requests for a query, as text.
    """
    query = dict(parse_qsl(request.content.decode())).get("query", "")
    rate = error_rate(query)
    if "errors_total" not in query and "code=" not in query:
        return range_answer(request, lambda _query, _time: 0.1)
    if not rate and "or vector(0)" not in query:
        return Reply(200, {"status": "success", "data": {"resultType": "matrix", "result": []}})
    return range_answer(request, lambda _query, _time: rate)
