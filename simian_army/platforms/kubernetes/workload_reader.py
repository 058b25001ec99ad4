"""Read the health of a workload that a probe identifies only by namespace and name."""

from simian_army.core.model.entities import Health, Target
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.platform import Kubernetes

NAMED_KINDS = ("Deployment", "StatefulSet", "DaemonSet")


class WorkloadReader(Value):
    """Finds workloads by namespace and name. If several kinds match, the first in ``NAMED_KINDS`` wins."""

    cluster: Kubernetes

    def health(self, namespace: str, name: str) -> Health:
        """Return the health of the workload.

        Raises:
            Forbidden, PlatformError: the workload cannot be read or does not exist.
        """
        for kind in NAMED_KINDS:
            if found := self.cluster.find_by_name(kind.lower(), namespace, name):
                uid = str(found["metadata"].get("uid", ""))
                group = f"{namespace}/{kind}/{name}"
                return self.cluster.health(Target("kubernetes", kind.lower(), uid, name, namespace, group, None, {}))
        raise PlatformError(f"there is no {', '.join(NAMED_KINDS[:-1])} or {NAMED_KINDS[-1]} with that name")
