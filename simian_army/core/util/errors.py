"""The project's exception hierarchy, with the exit code for each error.

SimianError
├── ConfigError       2  simian.yaml is invalid
├── UsageError        2  the command was called with invalid arguments
├── Refused           3  a guard or the platform refused, and nothing was changed
│   ├── NotYet           the target is in a state that will pass
│   ├── Lacking          a fault lacks settings or parameters
│   └── Throttled        rate-limited: slow down and retry later
├── PlatformError     1  a platform request failed
│   ├── Forbidden        permissions are missing
│   ├── WrongPlace       the connection leads to a different cluster, account or server than the target's
│   ├── Gone             the object no longer exists
│   ├── Conflict         the object was modified concurrently: read it again
│   └── Unknown          no response, so the change may or may not have been applied: read before retrying
│       └── EvictionRefused  a webhook refused an eviction, and its operator may restart the pod itself
├── CalendarError     1  a blackout calendar cannot be read, so faults are denied
├── PluginError       2  a plug-in cannot be loaded or used
├── LedgerError       1  the ledger's database cannot be read or written
│   ├── NoLedger      2  `ledger` in simian.yaml is not a valid ledger URL
│   ├── LedgerGone    4  the ledger stayed unavailable while a command waited for a result
│   └── AlreadyThere     the ledger already has an event with this key
├── NotLeader         1  another process holds the lease
└── AgentGone         4  the agent exited before completing the request
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple


class SimianError(Exception):
    """An error shown to the user. Its message states what is wrong and what to do."""

    exit_code = 1


class Mistake(NamedTuple):
    """One error in a configuration file.

    ``line`` starts at 1, and ``path`` is the offending key, such as ``monkeys[0].schedule``.
    """

    file: str
    line: int
    path: str
    message: str
    suggestion: str = ""

    def __str__(self) -> str:
        """Return text such as ``simian.yaml:12 monkeys[0].with.minuets: unknown key; did you mean minutes?``."""
        place = f"{self.file}:{self.line}" if self.line else self.file
        key = f" {self.path}" if self.path else ""
        return f"{place}{key}: {self.message}" + (f"; {self.suggestion}" if self.suggestion else "")


class ConfigError(SimianError):
    """The configuration is invalid. ``mistakes`` lists all of its errors, not just the first."""

    exit_code = 2

    def __init__(self, mistakes: Sequence[Mistake]) -> None:
        self.mistakes = tuple(mistakes)
        super().__init__("\n".join(str(mistake) for mistake in self.mistakes))


class ParameterError(ValueError):
    """A plug-in parameter is invalid. ``key`` is its path under ``with``, such as ``rules[0].name``."""

    def __init__(self, key: str, message: str, suggestion: str = "") -> None:
        super().__init__(message)
        self.key = key
        self.suggestion = suggestion


class UsageError(SimianError):
    """The command was called with invalid arguments."""

    exit_code = 2


class LeaseTaken(UsageError):
    """A CLI command found no agent running, but then could not acquire the leader lease."""


class Refused(SimianError):
    """A guard or the platform refused the operation, and nothing was changed. The message gives the reason."""

    exit_code = 3


class NotYet(Refused):
    """A fault cannot start in its target's current state, which should pass."""


class Lacking(Refused):
    """A fault lacks ``settings``, given as sentences, or ``params``, given as a reason for each name."""

    def __init__(self, *settings: str, params: Mapping[str, str] | None = None) -> None:
        self.settings = settings
        self.params = params or {}
        super().__init__("; ".join([*settings, *self.params.values()]))


class Throttled(Refused):
    """The platform rate-limited a change. The same request may succeed later."""


class Yielded(SimianError):
    """Raised to end a resilience test, because its pod may be in the way of real ones. The message names the cause."""

    exit_code = 4


class PlatformError(SimianError):
    """A platform request failed. The message names the request and, if known, the fix."""


class Forbidden(PlatformError):
    """The platform denied the request because of missing permissions."""


class WrongPlace(PlatformError):
    """This process is connected to the wrong cluster, account or server for the target.

    The message names both the expected and the actual location.
    """


class Gone(PlatformError):
    """The object no longer exists, or was replaced by another with the same name."""


class Conflict(PlatformError):
    """The object has changed since it was read."""


class Unknown(PlatformError):
    """The request was sent but got no response, so the change may or may not have been applied."""

    problem = ""
    """The error message without the suffix "the change may have been applied". Only ``Unknown.after`` sets it."""

    @classmethod
    def after(cls, problem: str) -> Unknown:
        """Create the error for a request that was sent and then failed with ``problem``."""
        error = cls(f"{problem}; the change may have been applied")
        error.problem = problem
        return error


class EvictionRefused(Unknown):
    """An admission webhook refused to let pods be evicted.

    That does not mean that nothing happens. The operators of Strimzi, Aerospike and KubeVirt take such a request as the
    signal to restart or move the pod themselves.
    """

    @classmethod
    def of(cls, pods: str, response: str = "") -> EvictionRefused:
        """Create the error for one or more pods, such as ``pod shop/db-0``."""
        message = f"a webhook refused the eviction of {pods}, which an operator may still restart"
        return cls(f"{message}: {response}" if response else message)


class CalendarError(SimianError):
    """A blackout calendar cannot be read. The message names the calendar, and explains how to fix the problem."""


class PluginError(SimianError):
    """A plug-in cannot be loaded or used."""

    exit_code = 2


class LedgerError(SimianError):
    """The ledger cannot be read or written."""


class NoLedger(LedgerError):
    """``ledger`` in simian.yaml is not a valid ledger URL.

    This is not a ``ConfigError``, because active faults can still be reverted without the ledger.
    """

    exit_code = 2


class LedgerGone(LedgerError):
    """The ledger stayed unavailable while a command waited for a result, which is therefore unknown."""

    exit_code = 4


class AlreadyThere(LedgerError):
    """The ledger already has an event with the same deduplication key."""


class NotLeader(SimianError):
    """Another process holds the lease."""


class AgentGone(SimianError):
    """The agent exited before completing a request from the CLI, and no other agent has taken over."""

    exit_code = 4


STOPPING = "this process is stopping"
"""The reason for refusing a fault after Ctrl-C or SIGTERM, or while the agent reloads its configuration."""

NOTHING_CHANGED = (Refused, Gone, Conflict, Forbidden)
"""These errors guarantee that nothing was changed. After any other error, the change may have been applied."""
