"""The cause of a workload's failure. The ledger stores these types, so rename nothing."""

from enum import StrEnum

from simian_army.core.util.values import Value


class CauseCode(StrEnum):
    """The causes that a run can recognise."""

    # The workload did not recover.
    NO_ROOM = "no-room"
    QUOTA = "quota"
    ADMISSION = "admission"
    MISSING_IMAGE = "missing-image"
    MISSING_CONFIG = "missing-config"
    CRASH_LOOP = "crash-loop"
    READINESS_PROBE = "readiness-probe"
    LIFECYCLE_HOOK = "lifecycle-hook"

    # A container crashed.
    OUT_OF_MEMORY = "out-of-memory"
    LIVENESS_PROBE = "liveness-probe"

    # Requests failed.
    CUT_AT_SHUTDOWN = "cut-at-shutdown"
    READY_TOO_EARLY = "ready-too-early"
    DEPENDENCY_HANG = "dependency-hang"
    FAILOVER = "failover"
    OVERLOAD = "overload"
    BROKEN_REPLACEMENT = "broken-replacement"
    STALE_ADDRESS = "stale-address"

    # A caller failed under a delay.
    READINESS_DEPENDENCY = "readiness-follows-dependency"
    SHORT_TIMEOUT = "short-timeout"
    QUEUEING = "queueing"
    SERIAL_CALLS = "serial-calls"

    # A pod was cut off from a dependency.
    OPTIONAL_DEPENDENCY = "optional-dependency-is-required"
    NO_RECONNECT = "no-reconnect"
    SHARED_LOCK = "shared-lock"

    # A worker made no progress.
    STALLED_WORKER = "stalled-worker"

    UNKNOWN = "unknown"

    @classmethod
    def _missing_(cls, _value: object) -> CauseCode:
        """Read a later version's code as ``UNKNOWN``. Otherwise, all causes of that outcome would be unreadable."""
        return cls.UNKNOWN


def cause_words(code: str) -> str:
    """Return a cause in a few words. A measurement ends too soon to distinguish a broken pod from a slow one."""
    return "broken replacement or slow warm-up" if code == CauseCode.BROKEN_REPLACEMENT else code.replace("-", " ")


class FailureCause(Value, omit_defaults=True):
    """Why a ``workload`` failed.

    ``text`` is one or two sentences that the workload's owner may read, so it names nothing of another tenant. It
    states what was observed, and says "probably" if the cause ``is_inferred``. ``pod`` (``namespace/name``) and
    ``container`` are what the user should inspect, if that is known. If the workload ``is_caller`` of the one that had
    the fault, ``dependency`` names that one, unless it is in another namespace. If the workload ``was_restarted`` by
    the run, the pods that failed are gone. On AWS, ``resource`` is the ID of the task, or the ARN of the target group,
    to inspect.
    """

    workload: str
    code: CauseCode
    text: str
    is_inferred: bool = False
    pod: str = ""
    container: str = ""
    is_caller: bool = False
    dependency: str = ""
    was_restarted: bool = False
    resource: str = ""
