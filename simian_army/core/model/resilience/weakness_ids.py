"""The IDs under which weaknesses are stored and exempted. Each belongs to a check of `simian test`."""

from collections.abc import Mapping

WEAKNESS_IDS = (
    "killed-while-starting",
    "ready-too-early",
    "drops-requests-on-shutdown",
    "prestop-hook-fails",
    "cuts-requests-in-flight",
    "cuts-keep-alive-connections",
    "ignores-sigterm",
    "grace-period-too-short",
    "abandons-jobs-on-shutdown",
    "crashes-without-dependency",
    "liveness-follows-dependency",
    "optional-dependency-is-required",
    "readiness-follows-dependency",
    "no-reconnect",
    "no-timeout",
    "liveness-starved",
    "keeps-dead-connections",
    "stays-on-old-primary",
    "needs-dependency-to-start",
    "stops-consuming",
)

SPLIT_FROM: Mapping[str, str] = {
    "prestop-hook-fails": "drops-requests-on-shutdown",
    "cuts-requests-in-flight": "drops-requests-on-shutdown",
    "grace-period-too-short": "ignores-sigterm",
}
"""The weakness that earlier versions reported instead of each of these. Its exemptions also cover the newer one."""
