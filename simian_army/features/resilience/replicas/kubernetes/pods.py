"""Provide the replicas of a workload as test pods, of which only one exists at a time."""

from collections.abc import Callable, Sequence

from msgspec import Struct

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.model import Progress, VerifiedPatch
from simian_army.core.model.resilience.names import CLEANUP_GRACE
from simian_army.features.resilience.fixes import Fix
from simian_army.features.resilience.replica import NotTested, Setup, Waiting, wait_silently
from simian_army.features.resilience.replicas.kubernetes.mesh import describe_interception, proxy_of
from simian_army.features.resilience.replicas.kubernetes.patches import apply_fixes, patch_between
from simian_army.features.resilience.replicas.kubernetes.planning import PodPlan
from simian_army.features.resilience.replicas.kubernetes.pod import RunningPod
from simian_army.features.resilience.replicas.kubernetes.yielding import Lookout, YieldingPod


class Pods(Struct):
    """Implements ``Replicas``, starting from a first ``pod`` that exists already.

    - ``create``: a callback that creates the next test pod.
    - ``lookout``: ends the tests if a pod may be in the way of real ones.
    - ``unused``: the setup of ``pod``, as long as no procedure has used it.
    """

    progress: Progress
    planned: PodPlan
    create: Callable[[Setup], Json]
    lookout: Lookout
    pod: RunningPod
    unused: Setup | None

    def start(self, setup: Setup, waiting: Waiting = wait_silently) -> RunningPod:
        # The plan knows the real replicas' mesh, but injection may have been enabled since they started.
        if setup.dependency and (proxy := proxy_of(self.pod.obj, self.planned.mesh_proxies)):
            raise NotTested(describe_interception(proxy))
        if setup != self.unused:
            self.remove()
            self.pod.pause(0)
            self.lookout.check(self.pod.obj)
            self.pod = YieldingPod(self.lookout, self.progress, self.create(setup))
        self.unused = None
        self.pod.waiting = waiting
        return self.pod

    def remove(self) -> None:
        """Delete the current pod, and raise ``NotTested`` if it does not go away."""
        self.unused = None
        if not (self.pod.is_gone or self.pod.delete(CLEANUP_GRACE)):
            raise NotTested("the previous test pod is still terminating")

    def patch(self, fixes: Sequence[Fix]) -> VerifiedPatch | None:
        workload = self.planned.workload
        port = self.planned.plan.endpoint.port
        changed = apply_fixes(workload.template, fixes, port)
        if changed == apply_fixes(workload.template, fixes[:-1], port):
            return None
        return patch_between(workload.template, changed, workload.source)
