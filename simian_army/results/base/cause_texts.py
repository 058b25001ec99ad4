"""Describe each kind of cause in words that fit any workload."""

from collections.abc import Mapping

from simian_army.core.evidence.causes import CauseCode

CAUSE_TEXTS: Mapping[CauseCode, str] = {
    CauseCode.NO_ROOM: "no node could take a replacement pod",
    CauseCode.QUOTA: "a resource quota refused a replacement pod",
    CauseCode.ADMISSION: "an admission policy or webhook refused a replacement pod",
    CauseCode.MISSING_IMAGE: "a replacement pod could not pull its image",
    CauseCode.MISSING_CONFIG: "a replacement pod needs a Secret or ConfigMap that is missing",
    CauseCode.CRASH_LOOP: "a container kept crashing",
    CauseCode.READINESS_PROBE: "a pod kept failing its readiness probe",
    CauseCode.LIFECYCLE_HOOK: "a pod's lifecycle hook failed",
    CauseCode.OUT_OF_MEMORY: "a container ran out of memory",
    CauseCode.LIVENESS_PROBE: "a container was restarted because it failed its liveness probe",
    CauseCode.CUT_AT_SHUTDOWN: "a pod stopped serving while requests still reached it",
    CauseCode.READY_TOO_EARLY: "a new pod was ready before it could serve requests",
    CauseCode.DEPENDENCY_HANG: "requests hung while they waited for a dependency",
    CauseCode.FAILOVER: "requests failed during a failover",
    CauseCode.OVERLOAD: "the remaining pods could not handle the load",
    CauseCode.BROKEN_REPLACEMENT: "a replacement pod was ready, but failed its requests",
    CauseCode.STALE_ADDRESS: "it kept using a dependency's old address",
    CauseCode.READINESS_DEPENDENCY: "its pods turned unready while a dependency was slow",
    CauseCode.SHORT_TIMEOUT: "its timeout for a dependency is shorter than the delay",
    CauseCode.QUEUEING: "requests queued up while a dependency was slow",
    CauseCode.SERIAL_CALLS: "the delays of several calls to a dependency added up",
    CauseCode.OPTIONAL_DEPENDENCY: "it failed without a dependency that it declares optional",
    CauseCode.NO_RECONNECT: "it did not reconnect to a dependency",
    CauseCode.SHARED_LOCK: "other pods waited for a lock that the affected pod held",
    CauseCode.STALLED_WORKER: "a worker stopped making progress",
}
"""The text of each cause. The ledger's own text of a cause may quote an error, so a summary has only its code."""
