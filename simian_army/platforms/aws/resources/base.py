"""The interface for a kind of AWS resource: how to find, read and tag it, and how to check its health."""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, ClassVar

from simian_army.core.model.entities import Health, Selector, Target
from simian_army.core.util.errors import Refused
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.groups import Group

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient


class Resources(ABC):
    """The base class for finding, reading and tagging one kind of AWS resource, such as databases.

    Resources are identified by ARN, and all methods propagate ``RegionClient`` errors. Subclasses set these attributes:

    - ``group_kinds``: the kinds of group whose health this class reports (``KIND`` in ``account/region/KIND/NAME``).
    - ``is_marked_by_tags``: whether active faults leave tags on these resources, which recovery must search for.
    - ``trial_reads``: cheap requests, as ``{action: parameters}``. `simian check` sends them to verify that it has
      permission to find these resources.
    - ``fault_reads``: like ``trial_reads``, but for read actions that only faults need. They are tested only if a
      configured fault needs them.
    - ``trial_changes``: write actions that `simian check` can test on a nonexistent resource. In their parameters,
      ``{name}`` is replaced by an unused name.
    - ``acts_on``: the ARN patterns that `simian iam` allows for each write action. Other actions are allowed on ``*``.

    Actions use their IAM names. Strings may contain ``{partition}``, ``{region}`` and ``{account}``.
    """

    kind: ClassVar[str]
    group_kinds: ClassVar[tuple[str, ...]] = ()
    is_marked_by_tags: ClassVar[bool] = True
    trial_reads: ClassVar[Mapping[str, Mapping[str, Any]]]
    fault_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {}
    trial_changes: ClassVar[Mapping[str, Mapping[str, Any]]] = {}
    acts_on: ClassVar[Mapping[str, tuple[str, ...]]] = {}

    @abstractmethod
    def find(self, region_client: RegionClient, selector: Selector) -> Iterable[Target]:
        """Return the region's resources. The caller filters them by the selector's tags, names and zones."""

    @abstractmethod
    def get(self, region_client: RegionClient, arn: str) -> Obj | None:
        """Fetch a resource's description from AWS by ARN, or return None if the resource does not exist.

        The ``Tags`` field of the result is converted to a mapping.
        """

    @abstractmethod
    def target(self, region_client: RegionClient, obj: Obj) -> Target:
        """Build a ``Target`` from the resource description that ``get`` returns."""

    def tags_to_select(self, target: Target) -> Mapping[str, str] | None:
        """Return the tags that a selector's tag query is matched against.

        Return None if the tags are unknown. The target is then assumed to match.
        """
        return target.labels

    def health(self, region_client: RegionClient, group: Group) -> Health:
        """Return the health of a group of resources, such as an ECS service's tasks.

        This method is called only for the kinds of group that the class lists in ``group_kinds``.
        """
        del region_client
        return Health(None, 0, 0, f"health unknown: cannot determine the desired size of {group}")

    def write_tags(self, region_client: RegionClient, arn: str, tags: Mapping[str, str]) -> None:
        """Tag a resource to record an active fault. The tags must not propagate to other resources."""
        del region_client, tags
        raise Refused(f"{arn}: tagging is not supported for {self.kind} targets")

    def remove_tags(self, region_client: RegionClient, arn: str, tags: Mapping[str, str]) -> None:
        """Remove the tags that mark an active fault."""
        del region_client, tags
        raise Refused(f"{arn}: tagging is not supported for {self.kind} targets")
