"""Name and delete a test pod. The fleet can remove a leftover one without the code of `simian test`."""

from contextlib import suppress
from typing import Any, ClassVar

from simian_army.core.fault_options import NOBODY, Permission
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Target
from simian_army.core.model.resilience.names import CLEANUP_GRACE, POD_PREFIX, TEST_POD
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import Conflict, Gone, Refused
from simian_army.faults.kubernetes.common.base import KubernetesFault, allow
from simian_army.faults.kubernetes.common.created_object import CreatedObject
from simian_army.faults.kubernetes.common.objects import is_terminating


class PodForTests(CreatedObject):
    """The extra pod on which a workload's resilience tests run.

    Its name depends only on the workload, which prevents two such pods from existing at the same time.
    """

    @property
    def name(self) -> str:
        """The pod's name, which starts with ``simian-test-``."""
        return f"{POD_PREFIX}{self.fault.target.name[:40].rstrip('-.')}-{marks.created_object_name(self.fault)[-6:]}"

    def metadata(self, mark: Mark | None = None) -> dict[str, Any]:
        metadata = super().metadata(mark)
        is_rollout = self.fault.target.kind == "rollout"
        metadata["ownerReferences"][0]["apiVersion"] = "argoproj.io/v1alpha1" if is_rollout else "apps/v1"
        return metadata


class ResiliencePod(KubernetesFault):
    """The part of the ``test-pod`` fault that finds and deletes a test pod. `simian test` adds the tests."""

    name = TEST_POD
    target_kind = "deployment"
    optional_target_kinds = ("rollout",)
    other_marked_kinds = ("pod",)
    unavailable = NOBODY
    is_test = True
    without_agent = "Kubernetes stops the test pod at its deadline; the stopped pod remains until you revert the fault"
    undo = {marks.SIGNED_FOR: "the workload", marks.MARKED_OBJECTS: "the test pod"}
    revert_permissions = allow("get,delete", "pods")
    permissions: ClassVar[tuple[Permission, ...]] = revert_permissions
    port: KubernetesResiliencePort

    def prepare(self, fault: Fault) -> Json | None:
        raise Refused(f"cannot test {fault.target}: the code of `simian test` could not be loaded")

    def inject(self, fault: Fault, mark: Mark) -> None:
        del mark
        self.prepare(fault)

    def observe(self, fault: Fault) -> Evidence:
        pod = PodForTests(self.port, "pod", fault)
        obj = pod.read()
        if obj is None or is_terminating(obj):
            return Evidence(holds=False, detail="the test pod does not exist or is terminating")
        return marks.marked_evidence(f"test pod {pod.name} exists", is_changed=True, is_marked=marks.is_marked(obj))

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        pod = PodForTests(self.port, "pod", fault)
        if (obj := pod.read()) and self.port.unmark(obj, mark):
            # Also shortens a deletion that is in progress. The workload's own grace period may be an hour.
            grace = min(CLEANUP_GRACE, max(1, obj["spec"].get("terminationGracePeriodSeconds", CLEANUP_GRACE)))
            target = Target(self.platform, "pod", obj["metadata"]["uid"], pod.name, fault.target.scope, "", None, {})
            with suppress(Conflict, Gone):
                self.port.delete(target, grace)
        return pod.delete(mark)
