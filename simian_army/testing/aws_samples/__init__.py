"""Additional sample resources for ``CloudWorld``, the AWS test environment.

On its own, ``CloudWorld`` creates only plain instances and Auto Scaling groups.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from typing import Any, ClassVar

from simian_army.core.model.entities import Json, Target
from simian_army.embedded.aws import CloudServer


class Samples(ABC):
    """Creates and modifies sample targets of one ``kind``.

    ``client`` returns an AWS client whose calls are not recorded.
    """

    kind: ClassVar[str]

    def __init__(self, client: Callable[[str], Any], server: CloudServer) -> None:
        self.client = client
        self.server = server

    @abstractmethod
    def make(self, name: str, tags: Mapping[str, str]) -> None:
        """Create a resource that has these tags and is ready for fault injection."""

    @abstractmethod
    def look(self) -> Mapping[str, Json]:
        """Return a snapshot of each resource by name, including any resources that faults created.

        Each entry holds all of the resource's ``Tags`` and the fields that a fault could change.
        """

    @abstractmethod
    def tag(self, target: Target, tags: Mapping[str, str | None]) -> None:
        """Set tags on the target, removing those whose value is None."""

    @abstractmethod
    def remove(self, target: Target) -> None:
        """Delete the target, if it exists, and the resources that were created for it."""

    def marks(self) -> Sequence[tuple[str, str]]:
        """Return ``(object name, run ID)`` for each active fault that is not recorded in AWS tags.

        A zonal shift is an example of such a fault.
        """
        return ()

    def change(self, target: Target) -> None:  # noqa: B027 - optional for momentary faults
        """Simulate an administrator who manually undoes an active fault's effect on ``target``."""
