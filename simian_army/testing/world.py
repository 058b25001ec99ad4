"""The ``World`` protocol: the interface that a test platform must implement for the conformance suite."""

from collections.abc import Callable, Collection, Sequence
from contextlib import AbstractContextManager
from datetime import timedelta
from typing import Any, Protocol, runtime_checkable

from simian_army.core.model.entities import Json, Mark, Target
from simian_army.core.util.values import Value


class World(Protocol):
    """A disposable test environment, such as a simulated cluster, in which one fault kind is tested.

    The fault kind under test uses the connection that ``port`` returns, and ``writes`` and ``asked`` report only that
    connection's requests. The other methods let the test set up and inspect the environment as an administrator.
    ``fleet`` is the fleet's name, and ``key`` is used to sign the marks (such as annotations or tags) that faults leave
    on their targets.
    """

    @property
    def fleet(self) -> str: ...

    @property
    def key(self) -> bytes: ...

    def port(self) -> Any:
        """Return a new connection to the test platform, to be passed to the fault kind's constructor."""
        ...

    def target(self, kind: str) -> Target:
        """Create a new target of this kind, and return it as read back from the platform."""
        ...

    def look(self) -> Json:
        """Return a snapshot of every object that a fault or another writer could change.

        Targets are keyed by ``str(target)``, and other objects by name. The snapshot omits marks (records of
        active faults) and anything that the platform changes on its own: versions, timestamps, status and
        controller-created objects.
        """
        ...

    def marks(self) -> Sequence[tuple[str, str]]:
        """Return ``(object name, run ID)`` for every mark (record of an active fault), whether genuine or forged."""
        ...

    def found(self, kinds: Collection[str]) -> Sequence[tuple[Target, Mark | None]]:
        """Return the targets of the given kinds that are marked as having a fault.

        This is the test equivalent of ``Platform.marked``.
        """
        ...

    def writes(self) -> int:
        """Return the number of successful writes so far, across all connections created by ``port``."""
        ...

    def asked(self) -> Sequence[tuple[str, ...]]:
        """Return the permissions that have been used so far, on any connection created by ``port``.

        The format matches a fault kind's ``permissions``. The result is empty if the platform has no access control.
        """
        ...

    def always(self) -> Collection[tuple[str, ...]]:
        """Return the permissions for finding and reading targets, which every kind of fault needs."""
        ...

    def change(self, target: Target, before: Json) -> None:
        """Modify the target as a concurrent writer would.

        Overwrite each field that the fault changed since the snapshot ``before``. Where possible, use a value that
        differs from both the original value and the one that the fault set. Also change something unrelated.
        """
        ...

    def remove(self, target: Target) -> None:
        """Delete the target. An implementation may also create a new target with the same name."""
        ...

    def forge(self, target: Target, mark: Mark) -> None:
        """Write a forged mark (a fault's annotation or tag) to the target, replacing any existing mark.

        This simulates a user who can edit the target but does not have the fleet key.
        """
        ...

    def strip(self, target: Target) -> None:
        """Remove all fault marks (such as annotations or tags) from the target without reverting the fault."""
        ...

    def clear(self, target: Target) -> None:
        """Remove the target, if it still exists, and everything that was created for it."""
        ...

    def close(self) -> None:
        """Shut down the test environment."""
        ...


class OtherPlace(Value):
    """A connection to a cluster, account, region or server other than the one in which the fault was injected.

    ``writes`` returns the number of writes made there.
    """

    name: str
    port: Any
    writes: Callable[[], int] = lambda: 0


@runtime_checkable
class HasOtherPlaces(Protocol):
    """A test environment that can also connect to a second cluster, account or server.

    The ``other_place`` check uses this to attempt a revert in the wrong location. That check always passes for a
    ``World`` that does not implement this protocol.
    """

    def other_places(self, target: Target) -> AbstractContextManager[Sequence[OtherPlace]]:
        """Connect to other clusters, accounts or servers, which may have an object with the same name as the target."""
        ...


@runtime_checkable
class SkipsTime(Protocol):
    """A test environment whose clock can be set ahead, for a revert that has to wait until its fault has run out."""

    def later(self, by: timedelta) -> AbstractContextManager[None]:
        """Temporarily set the clock of the connection that ``port`` returns ahead."""
        ...


type Opens = Callable[[], World]
"""A factory for a new ``World``: its class, or a ``functools.partial`` of the class."""
