"""Make a chosen platform call fail, to simulate a process crash, a lost response or an unreachable server."""

from collections.abc import Callable
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from simian_army.core.plugins.ports.toxiproxy import Removal
from simian_army.core.util.errors import PlatformError, SimianError, Unknown

MAX_CALLS = 500
"""A fault kind that makes more calls than this through one ``CallWatcher`` is assumed to be in an infinite loop."""

_VALUE_MODULES = (
    "builtins",
    "datetime",
    "collections",
    "simian_army.core.model.entities",
    "simian_army.core.plugins.ports.kubernetes",
)
"""The modules that define plain data types.

``CallWatcher`` records the calls to a platform client. If a call returns an object whose type is not from one of these
modules, that object is assumed to be another client, and calls to it are recorded too.
"""

_BATCH_CALLS = ("patch_all", "evict_all")


class ProcessDied(BaseException):
    """A simulated process crash.

    This exception derives from ``BaseException`` so that a fault's code cannot catch it by accident.
    """


class TooManyCalls(BaseException):
    """Raised if a fault kind calls the platform more than ``MAX_CALLS`` times, which suggests an infinite loop."""


class Failure(StrEnum):
    """The ways in which a call to the platform can be made to fail.

    Each value is a fragment of an error message, as in "call 2 failed to reach the platform".
    """

    NONE = "none"
    PROCESS_DIES = "was followed by a process crash"
    ANSWER_LOST = "was sent but received no response"
    UNREACHABLE = "failed to reach the platform"
    UNREACHABLE_FROM_NOW_ON = "and all later calls failed to reach the platform"


@dataclass
class CallWatcher:
    """Records a fault kind's calls to the platform, and can make one of them fail.

    - ``failure``: the failure to simulate. ``at``: the zero-based index of the call that fails.
    - ``count_writes``: a function that returns how many writes the platform has performed.
    - ``calls``: the names of the methods called so far.
    - ``has_lost_a_read``: whether a response was lost for a call that wrote nothing.
    """

    count_writes: Callable[[], int]
    failure: Failure = Failure.NONE
    at: int = -1
    calls: list[str] = field(default_factory=list)
    dead: bool = False
    has_lost_a_read: bool = False

    def wrap(self, port: Any) -> Any:
        """Wrap a platform client (``port``), so that this watcher can record its calls and make them fail."""
        return _WatchedPort(port, self)

    def call(self, name: str, method: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Record and execute a platform call. Simulate a failure if the call's index equals ``self.at``."""
        if self.dead:
            raise ProcessDied
        number = len(self.calls)
        self.calls.append(name)
        if number >= MAX_CALLS:
            raise TooManyCalls
        fails = number == self.at or (self.failure is Failure.UNREACHABLE_FROM_NOW_ON and 0 <= self.at <= number)
        if not fails:
            return method(*args, **kwargs)
        if self.failure in (Failure.UNREACHABLE, Failure.UNREACHABLE_FROM_NOW_ON):
            return _fail(name, args, PlatformError(f"{name}: connection timed out"))
        return self._fail_after(name, method, args, kwargs)

    def _fail_after(self, name: str, method: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        writes_before = self.count_writes()
        answer = method(*args, **kwargs)
        if self.failure is Failure.PROCESS_DIES:
            self.dead = True
            raise ProcessDied
        if self.failure is not Failure.ANSWER_LOST:
            return answer
        message = f"{name}: the request was sent, but no response arrived in time"
        if self.count_writes() > writes_before:
            return _fail(name, args, Unknown(f"{message}; the change may have been applied"))
        self.has_lost_a_read = True
        return _fail(name, args, PlatformError(message))


class _WatchedPort:
    """Wraps a platform client (a port), so that every method call goes through a ``CallWatcher``.

    If a method returns another client, that client is wrapped too.
    """

    def __init__(self, port: Any, watcher: CallWatcher) -> None:
        self._port = port
        self._watcher = watcher

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._port, name)
        return self._watched(name, attribute) if callable(attribute) else attribute

    def _watched(self, name: str, method: Callable[..., Any]) -> Callable[..., Any]:
        def call(*args: Any, **kwargs: Any) -> Any:
            answer = self._watcher.call(name, method, args, kwargs)
            if isinstance(answer, BaseException) or type(answer).__module__ in _VALUE_MODULES:
                return answer
            return _WatchedPort(answer, self._watcher)

        return call


def _fail(name: str, args: tuple[Any, ...], error: SimianError) -> Any:
    """Simulate a failed call by raising ``error``.

    For a batch call, return a list with one failure per item instead.
    """
    if name in _BATCH_CALLS:
        return [error for _ in args[0]]
    if name == "remove_all":
        return [Removal(trouble=str(error)) for _ in args[0]]
    raise error
