"""The contract that every platform meets, tested on the embedded servers, a real API server, moto and toxiproxy."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from simian_army.core.model.entities import Fault, Json, Mark, Selector, Target
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.embedded.aws import CloudServer
from simian_army.embedded.kube.server import KubeServer
from simian_army.embedded.toxiproxy.server import ToxiServer
from simian_army.faults.aws.asg_suspend import AsgSuspend
from simian_army.faults.aws.instance_stop import InstanceStop
from simian_army.faults.aws.instance_terminate import InstanceTerminate
from simian_army.faults.kubernetes.node_cordon import NodeCordon
from simian_army.faults.kubernetes.pod_evict import PodEvict
from simian_army.faults.toxiproxy.proxy_latency import ProxyLatency
from tests.marks import signed
from tests.platforms.aws import world
from tests.platforms.conftest import ON_CLUSTER
from tests.platforms.kubernetes.grounds import Ground, wait_until
from tests.platforms.toxiproxy import stub as toxiproxy
from tools.cluster.links import Links
from tools.cluster.plane import Cluster

FLEET = "contract"
KEY = b"contract-key-of-32-characters-xx"


@dataclass(frozen=True)
class Case:
    """One fault kind, its parameters, and whether its targets are members of a group, which replaces them."""

    make: Callable[[Any], FaultKind]
    params: Json = field(default_factory=dict)
    members: bool = False


@dataclass
class KubernetesServer:
    """``writes`` returns the writes of our adapter that were answered so far; like the other servers have it."""

    ground: Ground
    writes: Callable[[], list[str]]
    nodes: list[str] = field(default_factory=list)
    kind = "pod"
    # what a controller replaces comes last: its successor is another change of the state, a moment later
    cases = (Case(NodeCordon), Case(PodEvict, members=True))

    def fill(self, count: int) -> set[str]:
        """Create so many targets of ``kind`` and return their ids."""
        self.ground.deploy("web", count)
        self.nodes.append(self.ground.node())
        return {pod["metadata"]["uid"] for pod in self.ground.pods()}

    def connected(self, **options: Any) -> AbstractContextManager[Any]:
        """Connect the adapter."""
        return self.ground.connected(fleet=FLEET, key=KEY, **options)

    def selector(self, kind: str) -> Selector:
        """Return a selector for the targets of this test."""
        return Selector(kind, (self.ground.scope,), names=tuple(self.nodes) if kind == "node" else ())

    def state(self) -> Mapping[str, Any]:
        """Return what faults may change, by target id, as the server itself says."""
        pods = {pod["metadata"]["uid"]: _without_status(pod, "nodeName") for pod in self.ground.pods()}
        nodes = [self.ground.api.get(f"/api/v1/nodes/{name}") for name in self.nodes]
        return pods | {node["metadata"]["uid"]: _without_status(node, "unschedulable") for node in nodes}


def _without_status(obj: dict[str, Any], field_name: str) -> dict[str, Any]:
    metadata = obj["metadata"]
    marks = {**(metadata.get("labels") or {}), **(metadata.get("annotations") or {})}
    return {
        "field": obj.get("spec", {}).get(field_name),
        "leaving": "deletionTimestamp" in metadata,
        "marks": {key: value for key, value in marks.items() if "simian" in key},
    }


@dataclass
class AwsServer:
    """AWS as moto plays it."""

    server: CloudServer
    kind = "instance"
    cases = (Case(InstanceStop), Case(AsgSuspend), Case(InstanceTerminate, members=True))

    def __post_init__(self) -> None:
        self.server.reset()
        self.world = world.World(self.server)
        self.writes = self.world.writes

    def fill(self, count: int) -> set[str]:
        for _ in range(count - 3):
            self.world.start()
        self.world.group("web", 3)
        return {_arn(name) for name in self.world.instances()}

    def connected(self, **options: Any) -> AbstractContextManager[Any]:
        return self.world.connected(fleet=FLEET, key=KEY, clock=SystemClock(), **options)

    def selector(self, kind: str) -> Selector:
        return Selector(kind)

    def state(self) -> Mapping[str, Any]:
        groups = {f"group/{name}": group for name, group in self.world.groups().items()}
        return {_arn(name): instance for name, instance in self.world.instances().items()} | groups


def _arn(instance: str) -> str:
    return f"arn:aws:ec2:{world.NORTH}:{world.HOME}:instance/{instance}"


@dataclass
class ToxiproxyServer:
    links: Links
    writes: Callable[[], list[str]]
    kind = "proxy"
    cases = (Case(ProxyLatency, {"latency": 50}),)

    def fill(self, count: int) -> set[str]:
        for number in range(count):
            self.links.proxy(f"shop-{number}")
        return set(self.state())

    def connected(self, page_size: int = 0) -> AbstractContextManager[Any]:
        del page_size  # its lists have no pages
        return toxiproxy.connected(self.links.url, fleet=FLEET, key=KEY)

    def selector(self, kind: str) -> Selector:
        return Selector(kind)

    def state(self) -> Mapping[str, Any]:
        return {f"{self.links.url}/proxies/{name}": proxy for name, proxy in self.links.proxies().items()}


Server = KubernetesServer | AwsServer | ToxiproxyServer


def prepared(server: Server, platform: Any, case: Case) -> tuple[FaultKind, Fault, Mark]:
    """Return a fault of the case with its undo and mark; with ``case.members`` on a target that its controller replaces."""
    kind = case.make(platform)
    found = platform.find(server.selector(kind.target_kind))
    suitable = [target for target in found if target.replaced is case.members]
    target = platform.read(min(suitable, key=lambda target: target.id))
    fault = Fault(kind.name, target, case.params, hold=timedelta(minutes=1))
    fault = replace(fault, undo=kind.prepare(fault))
    return kind, fault, mark_of(fault)


def mark_of(fault: Fault, run: str = "abcdefghij") -> Mark:
    return signed(KEY, FLEET, run, fault, datetime(2030, 1, 1, tzinfo=UTC))


@pytest.fixture
def embedded_kubernetes(embedded_cluster: KubeServer, embedded_ground: Ground) -> KubernetesServer:
    def writes() -> list[str]:
        return [write.path for write in embedded_cluster.writes if write.user_agent.startswith("simian-army/")]

    return KubernetesServer(embedded_ground, writes)


@pytest.fixture
def real_kubernetes(real_cluster: Cluster, real_ground: Ground) -> KubernetesServer:
    mark = real_cluster.audit_mark()

    def writes() -> list[str]:
        return [call.uri for call in real_cluster.calls(mark) if call.writes and call.agent.startswith("simian-army/")]

    return KubernetesServer(real_ground, writes)


@pytest.fixture
def aws(cloud: CloudServer) -> AwsServer:
    return AwsServer(cloud)


@pytest.fixture
def embedded_links() -> Any:
    with ToxiServer() as server:
        yield ToxiproxyServer(Links(server.url), lambda: [write.path for write in server.writes])


@pytest.fixture
def real_links(real_toxiproxy: str) -> Any:
    links = Links(real_toxiproxy)
    links.clear()
    yield ToxiproxyServer(links, list)  # it keeps no record of what it was asked
    links.clear()


SERVERS = [
    "embedded_kubernetes",
    "aws",
    "embedded_links",
    pytest.param("real_kubernetes", marks=ON_CLUSTER),
    pytest.param("real_links", marks=pytest.mark.real),
]


@pytest.fixture(params=SERVERS)
def server(request: pytest.FixtureRequest) -> Server:
    """Room for one test on each of the servers."""
    server: Server = request.getfixturevalue(request.param)
    return server


@pytest.mark.slow
def test_a_find_is_complete_however_it_is_paged(server: Server) -> None:
    made = server.fill(13)
    for page_size in (5, 500):
        with server.connected(page_size=page_size) as platform:
            found = platform.find(server.selector(server.kind))
            assert sorted(target.id for target in found) == sorted(made)
            assert {(target.platform, target.kind) for target in found} == {(platform.name, server.kind)}
            assert platform.unreadable == 0


def test_targets_are_selected_by_name_and_read_again(server: Server) -> None:
    server.fill(4)
    with server.connected() as platform:
        first, *others = sorted(platform.find(server.selector(server.kind)), key=lambda target: target.name)
        assert platform.find(Selector(server.kind, (first.scope,), names=(first.name,))) == [first]
        exclude_others = tuple(f"!{target.name}" for target in others)
        rest = platform.find(Selector(server.kind, (first.scope,), names=exclude_others))
        assert first in rest
        assert not {target.id for target in others} & {target.id for target in rest}
        assert platform.find(Selector(server.kind, ("nowhere",))) == []
        for wrong in (
            Selector("unicorn"),
            Selector(server.kind, fields=(("horn.length", "1"),)),
            Selector(server.kind, labels="a in ("),
        ):
            with pytest.raises(PlatformError):
                platform.find(wrong)
        again = platform.read(first)
        assert replace(again, facts={}) == replace(first, facts={})
        assert platform.read(another_target(first)) is None


@pytest.mark.slow
def test_the_clock_of_each_server_is_known(server: Server) -> None:
    server.fill(4)
    with server.connected() as platform:
        identity = platform.identity(platform.find(server.selector(server.kind))[0])
        assert identity in platform.identities()
        assert abs(identity.clock.theirs - identity.clock.ours) < identity.clock.doubt + timedelta(seconds=2)


@pytest.mark.slow
def test_each_fault_changes_only_its_target_and_its_revert_restores_it(server: Server) -> None:
    server.fill(5)
    with server.connected() as platform:
        for case in server.cases:
            before = server.state()
            writes = server.writes()
            kind, fault, mark = prepared(server, platform, case)
            if kind.reversible:
                assert kind.revert(fault, mark).holds, "there is nothing to undo yet"
            assert server.state() == before
            assert server.writes() == writes, "nothing is written before the injection"
            kind.inject(fault, mark)
            wait_until(lambda kind=kind, fault=fault: kind.observe(fault).holds)
            after = server.state()
            changed = {target for target in before if after.get(target) != before[target]}
            assert len(changed) == 1
            assert changed <= {fault.target.id, f"group/{fault.target.name}"}
            if kind.reversible:
                check_mark(server, platform, kind, fault)
                wait_until(lambda kind=kind, fault=fault, mark=mark: kind.revert(fault, mark).holds)
                wait_until(lambda before=before: server.state() == before)
                writes = server.writes()
                assert kind.revert(fault, mark).holds
                assert server.writes() == writes, "a second revert changes nothing"
                assert fault.target.id not in {target.id for target, _ in platform.marked()}


def check_mark(server: Server, platform: Any, kind: FaultKind, fault: Fault) -> None:
    """Check that a held fault is found by its mark, which keeps other runs from the target."""
    found = {(target.id, mark.run) for target, mark in platform.marked() if mark}
    assert (fault.target.id, mark_of(fault).run) in found
    held = server.state()
    mark_of_another_run = mark_of(fault, "klmnopqrst")
    with pytest.raises(Refused):
        kind.prepare(fault)
    with pytest.raises(Refused):
        kind.inject(fault, mark_of_another_run)
    assert kind.revert(fault, mark_of_another_run).detail
    assert server.state() == held, "another run neither takes it over nor ends it"


def another_target(target: Target) -> Target:
    """Return a target like this one that does not exist."""
    if target.platform == "kubernetes":
        return replace(target, id="00000000-0000-4000-8000-000000000000")
    return replace(target, id=target.id[:-4] + "0000", name=target.name[:-4] + "0000")
