"""Deploy the services of `make fleet`, and observe what the release does to them."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass

from simian_army.core.model.resilience.names import POD_PREFIX
from tests.helm.chart import FULL, HOME
from tests.real.fleet.scenario import BYSTANDER, OPTED_IN, SERVICES
from tests.real.harness.release import POLL, SIMIAN, Release
from tools.cluster.api import Obj
from tools.cluster.node import Node
from tools.cluster.waiting import NeverError, until
from tools.weaknesses.testbed import DEPLOYMENTS, NAMESPACE, OBJECTS, Testbed


@dataclass(frozen=True)
class Workloads:
    """The deployed services, and the release whose monkeys act on them."""

    release: Release

    @property
    def node(self) -> Node:
        return self.release.node

    @contextmanager
    def busy(self) -> Iterator[None]:
        """Enter the block while Redis is slow and a test pod exists, without waiting for the schedules."""
        needed = {"latency": self.is_redis_slow, "resilience": self._is_testing}
        with ExitStack() as commands:

            def start_missing() -> bool:
                for monkey, is_active in needed.items():
                    if not is_active():
                        commands.enter_context(self.release.background(f"once-{monkey}", *SIMIAN, "once", monkey))
                        with suppress(NeverError):  # a run is denied while the previous fault is being reverted
                            until(f"the {monkey} monkey to act", is_active, 45, POLL)
                return all(is_active() for is_active in needed.values())

            until("a fault and a test at the same time", start_missing, 240, POLL)
            yield

    def is_redis_slow(self) -> bool:
        return self._redis_selector() != {"app": "redis"}

    def changes(self) -> set[str]:
        """Return the test pods and proxy pods, including terminating ones, and Redis's selector if it is switched."""
        pods = (pod["metadata"] for pod in self.node.admin.items(f"{OBJECTS}/pods"))
        own = {pod["name"] for pod in pods if pod["name"].partition("-")[0] not in {*SERVICES, "redis"}}
        return own | ({str(self._redis_selector())} if self.is_redis_slow() else set())

    def inventory(self) -> set[str]:
        """Return the name of every object, and the contents of the Services and Deployments."""
        objects = (*self.node.admin.items(f"{OBJECTS}/services"), *self.node.admin.items(DEPLOYMENTS))
        contents = {
            str([*(each["metadata"].get(key) for key in ("name", "labels", "annotations")), each["spec"]])
            for each in objects
        }
        pods = {pod["metadata"]["name"] for pod in self.node.pods(HOME)}
        return self.node.object_names(HOME, NAMESPACE) | contents | pods | self.changes()

    def bystander_versions(self) -> set[str]:
        """Return the resource versions of the workload that has not opted in, its Service and its pods."""
        owners = map(self.node.admin.get, (f"{DEPLOYMENTS}/{BYSTANDER}", f"{OBJECTS}/services/{BYSTANDER}"))
        objects = (*owners, *self.node.pods(NAMESPACE, f"app={BYSTANDER}"))
        return {"{name} at version {resourceVersion}".format(**each["metadata"]) for each in objects}

    def bystander_writes(self) -> set[str]:
        """Return the release's attempts to change that workload, according to the API server's audit log."""
        writes = (call for call in self.node.calls() if call.writes and FULL in call.user)
        return {f"{call.verb} {call.uri}" for call in writes if BYSTANDER in call.name and call.resource != "events"}

    def _is_testing(self) -> bool:
        return any(pod["metadata"]["name"].startswith(POD_PREFIX) for pod in self.node.pods(NAMESPACE))

    def _redis_selector(self) -> Obj:
        return self.node.admin.get(f"{OBJECTS}/services/redis")["spec"]["selector"]


@contextmanager
def open_workloads(release: Release) -> Iterator[Workloads]:
    """Deploy the services in their own namespace, and opt them in."""
    with Testbed(release.node, release.helm.folder, {}).in_namespace(NAMESPACE) as testbed:
        _deploy(testbed)
        yield Workloads(release)


def _deploy(testbed: Testbed) -> None:
    admin = testbed.node.admin
    for name, service in SERVICES.items():
        testbed.deploy(name, service)
        annotations = {"simian-army/request": service.routes[0], "simian-army/dependencies": service.redis or None}
        admin.patch(f"{DEPLOYMENTS}/{name}", {"metadata": {"annotations": annotations}})
    for name in (*SERVICES, "redis"):
        labels = {f"simian-army/{monkey}": "enabled" if name in names else None for monkey, names in OPTED_IN.items()}
        admin.patch(f"{DEPLOYMENTS}/{name}", {"metadata": {"labels": labels}})
    admin.patch(f"{OBJECTS}/services/redis", {"metadata": {"labels": {"simian-army/latency": "enabled"}}})
    testbed.node.settle(NAMESPACE)
