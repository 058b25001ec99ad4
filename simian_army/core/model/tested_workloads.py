"""Snapshots of the tested workloads and where they run, recorded with each fault for use in reports."""

from collections.abc import Mapping

from simian_army.core.model.entities import Identity, Target
from simian_army.core.model.targets import group_label
from simian_army.core.util.values import Value

# The keys in ``Target.facts`` for a target's images and revision (see ``Subject``).
#
# These entries are filled in when the target's full definition is fetched from the platform.
IMAGES = "images"
REVISION = "revision"


class Subject(Value):
    """A snapshot of the workload that a fault tested, or of the target itself if it is not part of a workload.

    - ``images``: each container's image. For a node this holds its operating system, and for an instance its AMI. None
      means unknown.
    - ``revision``: the number in ``kubectl rollout history``, or a node's kubelet version. None means unknown.
    """

    name: str
    images: Mapping[str, str] | None = None
    revision: str | None = None

    @classmethod
    def of(cls, target: Target) -> Subject:
        """Return a snapshot of the target's workload, or of the target itself if it is not part of one."""
        return cls(group_label(target), target.facts.get(IMAGES), target.facts.get(REVISION))


class Location(Value):
    """The cluster, AWS account or toxiproxy server in which a fault was injected or a test was run.

    ``id`` is the location's identifier (for a cluster, its UID), and ``name`` is its display name. Both are empty if
    unknown. ``embedded`` is True for the built-in demo servers.
    """

    platform: str
    id: str = ""
    name: str = ""
    embedded: bool = False

    @classmethod
    def of(cls, identity: Identity) -> Location:
        """Return the location of the cluster, account or server that ``identity`` describes."""
        return cls(identity.platform, identity.id, identity.name, identity.embedded)

    @property
    def cluster(self) -> str:
        """The Kubernetes cluster's UID. Empty for other platforms and for the embedded demo cluster."""
        return self.id if self.platform == "kubernetes" and not self.embedded else ""


def is_other_cluster(recorded: str, current: str) -> bool:
    """Return True if both cluster UIDs are known and differ. Early releases did not record the UID in the ledger."""
    return bool(recorded and current) and recorded != current


def name_with_cluster(name: str, recorded: str, current: str) -> str:
    """Return a workload's name, followed by its cluster if that is not the current one."""
    return f"{name} in cluster {recorded}" if is_other_cluster(recorded, current) else name
