"""DNS faults and partitions, which affect only new connections. The sound callers have a fallback."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.real.monkeys.enforcer import ENFORCER, enforce_policies
from tests.real.monkeys.model import TIMED_OUT, Case, Scenario, chaos
from tests.real.monkeys.workloads import PRIMARY, delete_pod, pooled_caller, redis_py, replace_pods, replicated_redis
from tools.cluster.api import Obj
from tools.weaknesses.services import REDIS
from tools.weaknesses.testbed import Testbed

_ALIAS = "store:6379"
_DNS = chaos("dns-fault", "store", callers=True, hold="40s")
_UNMEASURED_DNS = chaos("dns-fault", "store", hold="15s")


@contextmanager
def _alias_for_redis(testbed: Testbed) -> Iterator[None]:
    spec = {"type": "ExternalName", "externalName": f"redis.{testbed.namespace}.svc.cluster.local"}
    testbed.node.admin.create(f"{testbed.objects}/services", {"metadata": {"name": "store"}, "spec": spec})
    yield


def _partition(scenario: str, hold: str) -> Obj:
    return chaos(
        "network-partition", "redis-0", {"enforcer": f"monkeys-{scenario}/{ENFORCER}"}, callers=True, hold=hold
    )


SCENARIOS = (
    Scenario(
        "dns-weak",
        {"web": pooled_caller(_ALIAS, REDIS)},
        [
            Case("unmeasured", "unfelt", _UNMEASURED_DNS, ["not tested"], "nothing"),
            Case("pooled", "unfelt", _DNS, ["inconclusive"], "nothing"),
            Case("new-pod", "weak", _DNS, ["failed"], "errors", failed=["web"], causes=TIMED_OUT, during=delete_pod),
        ],
        fixtures=[_alias_for_redis],
    ),
    Scenario(
        "partition-weak",
        {"web": pooled_caller(PRIMARY)},
        [
            Case("pooled", "unfelt", _partition("partition-weak", "15s"), ["inconclusive"], "nothing"),
            Case(
                "new-pods",
                "weak",
                _partition("partition-weak", "1m"),
                ["failed"],
                "errors",
                failed=["web"],
                causes=TIMED_OUT,
                during=replace_pods,
            ),
        ],
        fixtures=[replicated_redis, enforce_policies],
    ),
    Scenario(
        "partition-sound",
        {"web": redis_py(f"{PRIMARY}?socket_connect_timeout=0.3", FALLBACK="1")},
        [
            Case(
                "new-pods",
                "sound",
                _partition("partition-sound", "1m"),
                ["passed"],
                "slower",
                passed=["web", "redis"],
                during=replace_pods,
            )
        ],
        fixtures=[replicated_redis, enforce_policies],
    ),
    Scenario(
        "dns-sound",
        {"web": pooled_caller(_ALIAS, REDIS, FALLBACK="1")},
        # The fallback hides the fault from the route, so nothing shows that the route uses the store.
        [Case("new-pod", "sound", _DNS, ["passed (partly measured)"], "nothing", passed=["web"], during=delete_pod)],
        fixtures=[_alias_for_redis],
    ),
)
