"""A slow Redis, whose callers keep their connections. `make latency` measures more libraries."""

from simian_army.core.evidence.causes import CauseCode
from tests.real.monkeys.model import INJECTOR, Case, Scenario
from tests.real.monkeys.workloads import pooled_caller, redis_py
from tools.cluster.api import Obj
from tools.weaknesses.services import REDIS

_GIVES_UP = [CauseCode.SHORT_TIMEOUT]


def _delay(milliseconds: int, **settings: object) -> Obj:
    return {
        "use": "latency",
        "select": {"names": ["redis"]},
        "hold": "20s",
        "with": {"latency": milliseconds},
        **settings,
    }


def _packet_delay(milliseconds: int) -> Obj:
    """Return a monkey that restarts no caller. Its hold includes the injector's start."""
    return {
        **_delay(milliseconds, callers=True, hold="40s"),
        "with": {"fault": "packet-latency", "latency": milliseconds},
    }


SCENARIOS = (
    Scenario(
        "latency-weak",
        {"web": pooled_caller(REDIS.address, REDIS)},
        [
            Case("pooled", "unfelt", _delay(1500, callers=True), ["inconclusive"], "nothing"),
            Case(
                "restarted",
                "weak",
                _delay(1500, restart_callers=True),
                ["failed"],
                "errors",
                failed=["web"],
                causes=_GIVES_UP,
            ),
        ],
    ),
    Scenario(
        "latency-sound",
        {"web": redis_py(REDIS.address, REDIS)},
        [Case("restarted", "sound", _delay(300, restart_callers=True), ["passed"], "slower", passed=["web", "redis"])],
    ),
    Scenario(
        "packet-latency-weak",
        {"web": pooled_caller(REDIS.address, REDIS)},
        [Case("pooled", "weak", _packet_delay(1500), ["failed"], "errors", failed=["web"], causes=_GIVES_UP)],
        chart_values=INJECTOR,
    ),
    Scenario(
        "packet-latency-sound",
        {"web": pooled_caller(REDIS.address, REDIS, FALLBACK="1")},
        [Case("pooled", "sound", _packet_delay(300), ["passed"], "slower", passed=["web", "redis"])],
        chart_values=INJECTOR,
    ),
)
