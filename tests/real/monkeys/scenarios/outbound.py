"""One of two Gunicorn pods loses Redis, and copes with that in each of the ways that the result distinguishes."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from simian_army.core.evidence.causes import CauseCode
from tests.real.monkeys.model import ANNOTATED, FRONTEND, INJECTOR, Case, Scenario, chaos
from tests.real.monkeys.workloads import allow_blackholes
from tools.weaknesses.services import REDIS, Service
from tools.weaknesses.testbed import Testbed

_COMMAND = ("python3", "-m", "gunicorn", "--bind=:8080", "--threads=200", "--chdir=/config", "redis_client")
_PROGRAM = {"redis_client.py": (Path(__file__).parents[1] / "redis_client.py").read_text()}
_CUT_REDIS = chaos("outbound-blackhole", "web-*", {"to": "redis"}, traffic=True, hold="30s")
_CUT_MEMCACHED = chaos("outbound-blackhole", "web-*", {"to": "memcached"}, traffic=True, hold="30s")
_LOST_REQUESTS = ["passed (lost requests)"]
_FAILED_CONTROL = Case("redis", "disturbed", _CUT_REDIS, ["inconclusive"], "errors", mentions=["not cut off"])
"""Redis holds no locks for a connection, so a sibling's errors cannot be told from an unrelated outage."""

_DATABASE_PORT = 6380
"""A second port for Redis, which makes it a database that may have locks."""
_CUT_DATABASE = chaos("outbound-blackhole", "web-*", {"to": _DATABASE_PORT}, traffic=True, hold="30s")
_ALLOW_DATABASE = {
    "config": {
        "platforms": {"kubernetes": {"injector": {"namespace": "simian-injectors", "outbound_ports": [_DATABASE_PORT]}}}
    }
}


@contextmanager
def _serve_database(testbed: Testbed) -> Iterator[None]:
    spec = {"selector": {"app": "redis"}, "ports": [{"port": _DATABASE_PORT, "targetPort": 6379}]}
    testbed.node.admin.create(f"{testbed.objects}/services", {"metadata": {"name": "database"}, "spec": spec})
    yield


def _scenario(
    name: str, behaviour: str, *cases: Case, annotations: Mapping[str, str] | None = None, liveness_path: str = ""
) -> Scenario:
    web = Service(
        "gunicorn",
        _COMMAND,
        files=_PROGRAM,
        env={"BEHAVIOUR": behaviour},
        dependencies=(REDIS,),
        replicas=2,
        pre_stop=False,
        liveness_path=liveness_path,
    )
    return Scenario(
        f"outbound-{name}",
        {FRONTEND: web},
        cases,
        fixtures=[allow_blackholes],
        needs="nothing",
        annotations={FRONTEND: {**ANNOTATED[FRONTEND], **(annotations or {})}},
        chart_values=INJECTOR,
    )


def _needs_redis(*mentions: str) -> Case:
    """The pod may fail for the whole fault, and until TCP's next retransmission."""
    return Case("redis", "sound", _CUT_REDIS, _LOST_REQUESTS, "errors", [FRONTEND], allowance=60, mentions=mentions)


def _failure(cause: CauseCode) -> Case:
    return Case("redis", "weak", _CUT_REDIS, ["failed"], "errors", failed=[FRONTEND], causes=[cause], is_testable=False)


def _shared_lock() -> Scenario:
    case = replace(_failure(CauseCode.SHARED_LOCK), name="database", monkey=_CUT_DATABASE)
    scenario = _scenario("lock", "wait for siblings", case)
    web = scenario.workloads[FRONTEND]
    web = replace(web, env={**web.env, "REDIS_ADDRESS": f"database:{_DATABASE_PORT}"})
    fixtures = [*scenario.fixtures, _serve_database]
    return replace(scenario, workloads={FRONTEND: web}, fixtures=fixtures, chart_values=_ALLOW_DATABASE)


SCENARIOS = (
    _scenario(
        "fallback",
        "fall back",
        Case("unused", "unfelt", _CUT_MEMCACHED, ["inconclusive"], "nothing"),
        Case("redis", "sound", _CUT_REDIS, ["passed"], "slower", passed=[FRONTEND], mentions=["kept working"]),
    ),
    _scenario("needed", "fail", _needs_redis("needs it")),
    _scenario("waits", "wait", _needs_redis("waited")),
    _scenario(
        "optional",
        "fail",
        _failure(CauseCode.OPTIONAL_DEPENDENCY),
        annotations={"simian-army/optional-dependencies": "redis:6379"},
    ),
    _scenario("timeout", "wait", _failure(CauseCode.DEPENDENCY_HANG), annotations={"simian-army/timeout": "1s"}),
    _scenario("liveness", "fail", _failure(CauseCode.LIVENESS_PROBE), liveness_path="/health-of-redis"),
    _scenario("reconnect", "give up", _failure(CauseCode.NO_RECONNECT)),
    _scenario("sibling", "wait for siblings", _FAILED_CONTROL),
    _shared_lock(),
)
