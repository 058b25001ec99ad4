"""``proxy-latency``: when its toxics take effect, and how the revert reports other users' changes."""

import copy
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from simian_army.core.model.entities import Fault, Json, Mark, Target
from simian_army.core.util.errors import Gone, Refused
from simian_army.faults.toxiproxy.proxy_latency import ProxyLatency

PROXY = Target("toxiproxy", "proxy", "http://127.0.0.1:1/proxies/p", "p", "127.0.0.1:1", "", None, {})
FAULT = Fault("proxy-latency", PROXY, {"latency": 100}, {"toxics": ["theirs"]})
MARK = Mark("shop", "abcdefgh27", "proxy-latency", datetime(2030, 1, 1, tzinfo=UTC), {}, "")


class FakeToxiproxy:
    """A toxiproxy in memory with one proxy, which has a toxic of somebody else."""

    def __init__(self, toxic: str = "theirs", *, enabled: bool = True) -> None:
        self.toxics: list[dict[str, Any]] = [{"name": toxic, "type": "latency"}]
        self.proxy: dict[str, Any] | None = {"name": "p", "enabled": enabled, "toxics": self.toxics}

    def get(self, target: Target) -> Json | None:
        return copy.deepcopy(self.proxy)

    def add_all(self, target: Target, mark: Mark, toxics: Sequence[Json]) -> None:
        self.toxics += [
            {"name": f"simian-{mark.run}.{n}", **copy.deepcopy(dict(toxic))} for n, toxic in enumerate(toxics)
        ]

    def remove(self, target: Target, mark: Mark) -> bool:
        if self.proxy is None:
            raise Gone("gone")
        self.toxics[:] = [toxic for toxic in self.toxics if not toxic["name"].startswith(f"simian-{mark.run}")]
        return True


@pytest.mark.parametrize(
    ("port", "params", "reason"),
    [
        (FakeToxiproxy(enabled=False), {}, "127.0.0.1:1/p: the proxy is disabled, so there are no connections"),
        (FakeToxiproxy("simian-other-1"), {}, "127.0.0.1:1/p: another fault is already active: simian-other-1"),
        (FakeToxiproxy(), {"latency": 60_001}, "latency is 60001; use a whole number of milliseconds from 0 to 60000"),
    ],
)
def test_what_would_have_no_effect_or_a_wrong_one_is_refused(port: FakeToxiproxy, params: Json, reason: str) -> None:
    with pytest.raises(Refused, match=reason):
        ProxyLatency(port).prepare(replace(FAULT, params=params))


@pytest.mark.parametrize(
    ("toxic", "enabled", "holds", "detail"),
    [
        ({"toxicity": 0.12345679}, True, True, "latency 100"),  # as the server stores it, in 32 bits
        ({"toxicity": 0.5}, True, False, "were modified"),
        ({"stream": "upstream"}, True, False, "were modified"),
        ({}, False, False, "disabled during the fault"),
        ({"name": "theirs"}, True, False, "were modified"),
    ],
)
def test_the_effect_is_our_toxic_as_we_set_it_on_an_enabled_proxy(
    toxic: Json, enabled: bool, holds: bool, detail: str
) -> None:
    params = {"bandwidth": 50, "latency": 100, "toxicity": 0.1234567891}
    port = FakeToxiproxy(enabled=enabled)
    fault = replace(FAULT, params=params)
    ProxyLatency(port).inject(fault, MARK)
    port.toxics[-1].update(toxic)  # the last of two
    result = ProxyLatency(port).observe(fault)
    assert result.holds is holds and detail in result.detail
    assert result.facts == ({"latency": 100, "jitter": 0, "bandwidth": 50} if holds else {})


def test_a_revert_removes_our_toxic_and_names_what_others_did_meanwhile() -> None:
    port = FakeToxiproxy(enabled=False)
    kind = ProxyLatency(port)
    kind.inject(FAULT, MARK)
    port.toxics[0]["name"] = "new"
    detail = kind.revert(FAULT, MARK).detail
    assert [toxic["name"] for toxic in port.toxics] == ["new"]
    for part in (
        "toxics added by another client were left in place: new",
        "removed by another client: theirs",
        "and the revert did not re-enable it",
    ):
        assert part in detail
    port.proxy = None
    result = kind.revert(FAULT, MARK)
    assert result.holds
    assert "until the proxy is recreated" in result.detail, "a restarted server has no proxy"
