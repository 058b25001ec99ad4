"""The ``pod-failure`` fault: keep a pod down by giving its containers an image that does not exist."""

from collections.abc import Mapping
from typing import Any

from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.kubernetes.containers import long_running_containers
from simian_army.core.model.params import Param, read_params
from simian_army.core.util.errors import Conflict, Refused
from simian_army.core.util.text import counted
from simian_army.faults.kubernetes.common.base import KubernetesFault, allow
from simian_army.faults.kubernetes.common.containers import container_spec, container_status, expect_restarted
from simian_army.faults.kubernetes.common.objects import is_terminating, items_at, read_unmarked, value_at
from simian_army.faults.kubernetes.common.reverts import UndoPatch, altered_error, names_us, restore
from simian_army.faults.pass_criteria import pod_loss

MISSING_IMAGE = "simian-army.invalid/pod-failure:1"
"""An image that cannot be pulled, because ``.invalid`` host names never resolve (RFC 6761)."""

_STATIC_POD = "kubernetes.io/config.mirror"
_IMAGE_ERRORS = ("ErrImage", "ImagePull", "InvalidImage", "RegistryUnavailable")
"""A container's image cannot be pulled if its ``state.waiting.reason`` starts with one of these prefixes."""


class PodFailure(KubernetesFault):
    """Break a pod's containers by giving them an image that does not exist. The pod keeps its name and node.

    - Denied unless the pod has `restartPolicy: Always`, because otherwise the containers would not restart.
    - An older kubelet may not restart a native sidecar whose image changes. The fault then has no effect.
    - The revert does not reset the containers' restart counts.
    """

    name = "pod-failure"
    target_kind = "pod"
    restores = ("spec.containers", "spec.initContainers")
    pass_criteria = staticmethod(pod_loss)
    params = {
        "container": Param(
            str, "name of the container or native sidecar; defaults to all regular containers", narrows=True
        ),
        "image": Param(
            str, "replacement container image; defaults to a nonexistent image", default=MISSING_IMAGE, runs_code=True
        ),
    }
    undo = {
        "images": "the original image of each changed container, by container name",
        "image": "the replacement image used during the fault",
        "restarts": "each container's restart count before the fault, used to detect that the container has stopped",
        "grace": "the pod's grace period in seconds, added to the time allowed for the fault to take effect",
    }
    permissions = allow("get,patch", "pods")
    revert_permissions = permissions

    def effect_delay(self, fault: Fault) -> float:
        """Return the pod's grace period in seconds. A container that ignores SIGTERM keeps running for that long."""
        return float((fault.undo or {}).get("grace") or 0)

    @staticmethod
    def check_params(fault: Fault) -> None:
        """Validate the image name."""
        image = fault.params.get("image")
        if image is not None and (not image or image != image.strip()):
            raise Refused(f"{fault.kind}: image {image!r} is empty or has leading or trailing whitespace")

    def prepare(self, fault: Fault) -> Json | None:
        params = read_params(fault, self.params)
        self.check_params(fault)
        wanted = params["container"]
        image = params["image"]
        pod = self._read_changeable(fault)
        names = [wanted] if wanted else [container["name"] for container in items_at(pod, ("spec", "containers"))]
        chosen = {name: container_spec(fault, pod, name) for name in names}
        images = {name: str(container.get("image")) for name, container in chosen.items()}
        if image in images.values():
            raise Refused(f"a container in {fault.target} already uses the image {image}; choose a different `image`")
        for container in chosen.values():
            expect_restarted(fault, pod["spec"], container)
        restarts = {name: int(container_status(pod, name).get("restartCount", 0)) for name in chosen}
        self.port.try_patch(fault.target, _replace_images(_image_paths(pod, images), dict.fromkeys(images, image)))
        grace = value_at(pod, ("spec", "terminationGracePeriodSeconds"))
        return {"images": images, "image": image, "restarts": restarts, "grace": grace}

    def inject(self, fault: Fault, mark: Mark) -> None:
        pod = self._read_changeable(fault)
        images = mark.undo["images"]
        new_images = _new_images(mark.undo)
        paths = _image_paths(pod, images)
        if len(paths) < len(images):
            raise Conflict(f"{fault.target}: the container images have changed since the fault was prepared")
        patched = self.port.patch(fault.target, [*self.port.mark(pod, mark), *_replace_images(paths, new_images)])
        if len(_image_paths(patched, new_images)) < len(images):
            stored = {container["name"]: container.get("image") for container in long_running_containers(patched)}
            altered = {name: image for name, image in stored.items() if name in images}
            reverted = restore(self.port, fault, mark, lambda obj: _restore_images(obj, images, altered))
            raise altered_error(fault, "its images", reverted)

    def observe(self, fault: Fault) -> Evidence:
        """Check that every changed container has stopped or restarted."""
        undo = fault.undo or {}
        pod = self.port.get(fault.target)
        if pod is None:
            return Evidence(holds=False, detail="the pod no longer exists")
        changed = len(_image_paths(pod, _new_images(undo)))
        present = changed >= len(undo.get("images", {}))
        marked = marks.is_marked(pod)
        if not (present and marked):
            return marks.marked_evidence(
                f"the image has been replaced in {counted(changed, 'container')}",
                is_changed=present,
                is_marked=marked,
            )
        statuses = {name: container_status(pod, name) for name in undo["images"]}
        restarts = undo.get("restarts", {})
        running = [name for name, status in statuses.items() if not _was_stopped(status, restarts.get(name, 0))]
        if running:
            detail = f"the kubelet has not stopped {', '.join(running)} yet"
            return Evidence(holds=False, detail=detail, under_way=True)
        return Evidence(holds=True, detail="; ".join(_describe(name, status) for name, status in statuses.items()))

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        undo = fault.undo or mark.undo
        images = undo.get("images", {})
        new_images = _new_images(undo)
        return restore(self.port, fault, mark, lambda pod: _restore_images(pod, images, new_images))

    def _read_changeable(self, fault: Fault) -> dict[str, Any]:
        pod = read_unmarked(self.port, fault)
        if is_terminating(pod):
            raise Refused(f"{fault.target} is already being deleted")
        if _STATIC_POD in (value_at(pod, ("metadata", "annotations")) or {}):
            raise Refused(f"{fault.target} is a static pod, so it can be changed only in its manifest file on the node")
        return pod


def _new_images(undo: Json) -> dict[str, Any]:
    """Return the image that the fault sets for each affected container, keyed by container name."""
    return dict.fromkeys(undo.get("images", {}), undo.get("image"))


def _image_paths(pod: Json, images: Json) -> dict[str, str]:
    """Map container names to the JSON pointers of their ``image`` fields.

    ``images`` maps container names to expected images. A container is included only if it has its expected image.
    """
    return {
        str(container["name"]): f"/spec/{field}/{index}/image"
        for field in ("containers", "initContainers")
        for index, container in enumerate(items_at(pod, ("spec", field)))
        if container.get("name") in images and images[container["name"]] == container.get("image")
    }


def _replace_images(paths: Mapping[str, str], images: Json) -> list[Json]:
    return [{"op": "replace", "path": path, "value": images[name]} for name, path in paths.items()]


def _restore_images(pod: Json, images: Json, new_images: Json) -> UndoPatch:
    """Return the patch that restores the original image of each container that still has the fault's image."""
    paths = _image_paths(pod, new_images)
    operations = _replace_images(paths, images)
    changed = sorted(set(images) - set(paths))
    kept = f"; another user or controller changed the image of {', '.join(changed)}" if changed else ""
    return UndoPatch(operations, f"{len(paths)} of {len(images)} images restored{kept}", names_us(new_images))


def _was_stopped(status: Json, restarts_before: int) -> bool:
    """Return whether the kubelet has stopped a container, as shown by its exit, a restart or a failed image pull."""
    if value_at(status, ("state", "terminated")):  # a native sidecar that exits with 0 never reports the failed pull
        return True
    reason = value_at(status, ("state", "waiting", "reason"))
    if isinstance(reason, str) and reason.startswith(_IMAGE_ERRORS):
        return True
    restarts = status.get("restartCount")
    return isinstance(restarts, int) and restarts > restarts_before


def _describe(name: str, status: Json) -> str:
    if value_at(status, ("state", "terminated")):
        return f"{name} has stopped"
    reason = value_at(status, ("state", "waiting", "reason"))
    return (
        f"{name} is waiting ({reason})" if reason else f"{name} has restarted ({status.get('restartCount')} restarts)"
    )
