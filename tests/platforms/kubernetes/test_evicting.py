"""Each eviction in a batch is sent once, and only while the fault is active and this agent is the leader."""

from contextlib import closing
from datetime import timedelta

from simian_army.core.model.entities import Target
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Refused, SimianError
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from tests.platforms.kubernetes.stub import status
from tests.stub_server import Reply, serving

PODS = [Target("kubernetes", "pod", f"u{n}", f"web-{n}", "shop", "", None, {}) for n in range(12)]
HOUR = timedelta(hours=1)


def evict(url: str, lasts: timedelta, lease: float) -> list[SimianError | None]:
    clock = SystemClock()
    settings = ClusterSettings(url=url, timeout=5.0)
    with closing(Kubernetes.connect(settings, clock, lambda: lease)) as cluster:
        return list(cluster.evict_all(PODS, None, clock.now() + lasts))


def test_each_eviction_is_sent_once_and_only_while_the_fault_lasts_and_this_agent_leads() -> None:
    success = Reply(201, {"kind": "Status", "status": "Success"})
    refusal = status(429, "Cannot evict pod")
    with serving(lambda request: refusal if "web-0/" in request.path else success) as server:
        # a request may take 5 s, and 2 s more of the lease must be left
        for lasts, lease, cause in ((timedelta(0), 100, "deadline passed"), (HOUR, 6.9, "lease has 6.9 s left")):
            answers = evict(server.url, lasts, lease)
            assert all(isinstance(answer, Refused) and cause in str(answer) for answer in answers)
        assert server.requests == []
        refused, *others = evict(server.url, HOUR, 7.1)
        assert isinstance(refused, Refused) and "Cannot evict" in str(refused)
        assert others == [None] * 11
        paths = {f"POST /api/v1/namespaces/shop/pods/{pod.name}/eviction" for pod in PODS}
        assert (set(server.lines()), len(server.lines())) == (paths, 12)
