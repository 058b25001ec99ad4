"""Annotate a Deployment or an Argo Rollout without starting a rollout."""

import threading

from simian_army.core.model.entities import Json, Target
from simian_army.core.util.errors import Refused, SimianError
from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS, at
from simian_army.platforms.kubernetes.platform import Kubernetes

POLLS = 25  # seconds
POLL_INTERVAL = 0.2  # seconds


class ChangesSpec(Refused):
    """A mutating webhook or admission policy would change the workload's spec if the workload were patched."""


class ChangedSpec(SimianError):
    """Admission control changed the workload's spec, although it had not done so in the dry run."""


def annotate_workload(cluster: Kubernetes, workload: Target, obj: Json, key: str, text: str) -> None:
    """Set an annotation on a workload, unless a server-side dry run shows that its spec would change too.

    ``obj`` is the workload as it was just read.

    Raises:
        ChangesSpec: the spec would change, so nothing was written.
        Conflict: the workload has changed since it was read, so nothing was written.
        Forbidden, Gone, Refused, PlatformError: the patch or its dry run was rejected.
        ChangedSpec, Unknown: the patch was applied with a side effect, or may have been applied.
    """
    patch: list[Json] = [
        {"op": "test", "path": "/metadata/resourceVersion", "value": at(obj, "metadata.resourceVersion")},
        {"op": "add", "path": "/metadata/annotations", "value": {**(at(obj, ANNOTATIONS) or {}), key: text}},
    ]
    preview = cluster.preview_patch(workload, patch)
    if preview.get("spec") != obj.get("spec"):
        raise ChangesSpec("a mutating webhook or policy would also change the spec, which could start a rollout")
    if (at(preview, ANNOTATIONS) or {}).get(key) != text:
        raise Refused(f"a mutating webhook or policy would remove or change the annotation {key}")
    patched = cluster.patch(workload, patch)
    if patched.get("spec") != obj.get("spec"):
        raise ChangedSpec("a mutating webhook changed the spec, although it had not done so in the dry run")
    if (generation := at(patched, "metadata.generation")) != at(obj, "metadata.generation"):
        _wait_until_observed(cluster, workload, generation)


def _wait_until_observed(cluster: Kubernetes, workload: Target, generation: int) -> None:
    """Wait briefly for the controller, because until then the guards and the next test would suspect a rollout.

    A Deployment's generation increases with its annotations, which the controller copies to the ReplicaSet.
    """
    for _ in range(POLLS):
        try:
            obj = cluster.get(workload)
        except SimianError:
            return  # the annotation has been written all the same
        observed = at(obj or {}, "status.observedGeneration")
        if not isinstance(observed, int) or observed >= generation:
            return
        cluster.clock.wait(threading.Event(), POLL_INTERVAL)
