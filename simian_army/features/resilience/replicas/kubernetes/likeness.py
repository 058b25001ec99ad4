"""Give the test pod the code, rights and resources of a running replica, where the template does not determine them."""

import re
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.model import Detail
from simian_army.core.util.values import Value
from simian_army.features.resilience.replicas.kubernetes.pod_status import statuses_of
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

SCC = "openshift.io/scc"
"""The annotation in which OpenShift records the security context constraint (SCC) that admitted a pod."""

REQUIRED_SCC = "openshift.io/required-scc"
_SET_BY_VPA = ("vpaUpdates", "vpaInPlaceUpdated")
_IMAGE_ID = re.compile(r"(?:docker-pullable://)?([^@]+)@(sha256:[0-9a-f]{64})")


class Likeness(Value):
    """The properties that the test pod takes from a running replica.

    - ``digests``, ``resources``: by container, the image digest and what a VerticalPodAutoscaler has set.
    - ``unpinned``: the containers whose image is still identified by a tag alone.
    - ``scc``: the replica's SCC on OpenShift. Without it, the pod may get one that only its creator may use.
    - ``pull_secrets``: the replica's image pull Secrets. They include its ServiceAccount's, which the API server
      would not add to a pod that lists the sidecar's.
    """

    digests: Mapping[str, str] = {}
    resources: Mapping[str, Json] = {}
    unpinned: Sequence[str] = ()
    scc: str = ""
    pull_secrets: Sequence[Json] = ()

    @property
    def annotations(self) -> Mapping[str, str]:
        """The annotations to set on the test pod."""
        return {REQUIRED_SCC: self.scc} if self.scc else {}

    def apply(self, spec: dict[str, Any]) -> None:
        """Set the images, their pull Secrets and the resources in a pod ``spec``."""
        if self.pull_secrets:
            spec["imagePullSecrets"] = list(self.pull_secrets)
        for container in containers_of({"spec": spec}):
            if digest := self.digests.get(container["name"]):
                container["image"] += f"@{digest}"  # the runtime ignores the tag, but a policy may require one
            if resources := self.resources.get(container["name"]):
                container["resources"] = deepcopy(resources)

    def notes(self) -> Iterator[str]:
        """Yield what a user should know about the differences from the template and from the real replicas."""
        if self.unpinned:
            yield Detail(
                f"The image of {', '.join(self.unpinned)} could not be pinned to a running replica's digest, so the "
                "test pod runs whatever its tag points to."
            )
        if self.resources:
            yield Detail("The test pod has the resources that a VerticalPodAutoscaler gave a running replica.")


def likeness_to(replica: Json | None, template: Json) -> Likeness:
    """Return what to copy from a running ``replica`` of this pod template; nothing if it is None."""
    replica = replica or {}
    annotations = at(replica, "metadata.annotations") or {}
    statuses = statuses_of(replica)
    running = {each["name"]: each for each in containers_of(replica)}
    digests = {
        each["name"]: _digest(each, running.get(each["name"], {}), statuses.get(each["name"], {}))
        for each in containers_of(template)
        if "@" not in each.get("image", "")
    }
    is_resized = any(key in annotations for key in _SET_BY_VPA)
    return Likeness(
        digests={name: digest for name, digest in digests.items() if digest},
        resources={name: each["resources"] for name, each in running.items() if is_resized and each.get("resources")},
        unpinned=[name for name, digest in digests.items() if not digest],
        scc=annotations.get(SCC, ""),
        pull_secrets=list(items_at(replica, "spec.imagePullSecrets")),
    )


def _digest(container: Json, running: Json, status: Json) -> str:
    """Return the digest that a running container has pulled, or an empty string if it may not be possible to pull it.

    An image that was loaded onto the node, or pulled under another name, has no digest in the template's repository.
    """
    wanted = _parse(container.get("image", ""))
    found = _IMAGE_ID.fullmatch(status.get("imageID") or "")
    if not found or container.get("imagePullPolicy") == "Never" or _parse(running.get("image", "")) != wanted:
        return ""
    return found[2] if _parse(found[1])[0] == wanted[0] else ""


def _parse(image: str) -> tuple[str, str]:
    """Return an image's fully qualified repository and its tag, with the defaults of container runtimes."""
    *path, last = image.partition("@")[0].split("/")
    name, _, tag = last.partition(":")
    has_registry = bool(path) and (path[0] == "localhost" or "." in path[0] or ":" in path[0])
    registry = path.pop(0).replace("index.docker.io", "docker.io") if has_registry else "docker.io"
    return "/".join([registry, *(path or (["library"] if registry == "docker.io" else [])), name]), tag or "latest"
