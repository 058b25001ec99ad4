"""An HTTP client for Simian Army's server, and a stub Prometheus with metrics for some releases."""

import json
import math
import re
import urllib.error
import urllib.request
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from random import Random
from typing import Any
from urllib.parse import parse_qsl

from tests.stub_server import Answer, Reply, Request


def ask(
    url: str, token: str = "", body: object = None, headers: Mapping[str, str] = {}, method: str | None = None
) -> tuple[int, Any]:
    """Return the status and the JSON of the answer to a GET, or with a body to a POST."""
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    request = urllib.request.Request(
        url, data, {**({"Authorization": f"Bearer {token}"} if token else {}), **headers}, method=method
    )
    try:
        with urllib.request.urlopen(request, timeout=60) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as error:
        with error:
            return error.code, json.load(error)


@dataclass
class Releases:
    """Answers range queries. ``latency`` of each release is a function of the time, None where it has no data.

    ``errors`` are 0 unless a release has such a function for them.
    """

    latency: dict[str, Callable[[float], float | None]] = field(default_factory=dict)
    errors: dict[str, Callable[[float], float]] = field(default_factory=dict)

    def __call__(self, request: Request) -> Answer:
        form = dict(parse_qsl(request.content.decode()))
        if "query" not in form:
            return Reply(200, {"status": "success", "data": {}})
        (name,) = re.findall(r'=~"\((.*?)\)"', form["query"])[:1]
        start, end, step = (float(form[key]) for key in ("start", "end", "step"))
        times = [start + step * number for number in range(round((end - start) / step) + 1)]
        known = [(time, self.latency.get(name, lambda _: None)(time)) for time in times]
        errors = self.errors.get(name, lambda _: 0) if "errors" in form["query"] else None
        values = [
            [time, str(errors(time) if errors else value * math.exp(Random(f"{name}{time}").gauss(0, 0.05)))]
            for time, value in known
            if value is not None
        ]
        result = [{"metric": {}, "values": values}] if values else []
        return Reply(200, {"status": "success", "data": {"resultType": "matrix", "result": result}})
