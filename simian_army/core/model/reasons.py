"""Reasons for decisions and events, each with a machine-readable code and a human-readable message.

Program logic depends only on the code, so the message can be reworded freely.
"""

import re
from collections.abc import Mapping, Sequence
from enum import StrEnum
from functools import cache
from typing import Any

from simian_army.core.util.values import Value


class Code(StrEnum):
    """Machine-readable reason codes, such as why a fault ended. The ledger stores the values, so do not change them."""

    OTHER = "other"  # nothing depends on the reason, or a later release wrote a code that this one does not know

    # Why a fault ended
    TIME_OVER = "time-over"  # nothing ended it early; a slow revert begins before the deadline
    COMPLETED = "completed"  # the platform completed it, which never counts as early
    NOT_AS_PLANNED = "not-as-planned"  # the platform gave up on it, or did something other than what was checked
    STEADY_STATE_BROKEN = "steady-state-broken"
    STEADY_STATE_UNKNOWN = "steady-state-unknown"
    POD_CRASHED = "pod-crashed"  # a remaining pod of the workload, or one of its callers, crashed
    NO_EFFECT = "no-effect"
    EFFECT_GONE = "effect-gone"  # another user or controller undid it
    MARK_REMOVED = "mark-removed"  # the effect was still there, but a fault without a mark must not continue
    HALTED = "halted"
    HALT_UNKNOWN = "halt-unknown"  # a halt source cannot be read
    DENIED = "denied"  # a guard denied the fault
    CONSENT_UNCHECKED = "consent-unchecked"
    REQUESTED = "requested"  # by a person or a game day
    SHUTDOWN = "shutdown"
    LEASE_LOST = "lease-lost"
    INJECTION_UNKNOWN = "injection-unknown"
    TAKEN_OVER = "taken-over"  # an earlier process left the fault in a state where it cannot continue
    BY_WATCHDOG = "by-watchdog"  # the agent ended before the fault did
    WATCHDOG_LOST = "watchdog-lost"
    YIELDED = "yielded"  # a test pod made way for a real replica or a drain
    EVICTION_REFUSED = "eviction-refused"  # by a webhook, whose operator may restart the pod itself
    RESTART_FAILED = "restart-failed"  # a round of the callers' restarts had to stop

    # The outcome of a fault
    RECOVERED = "recovered"
    NOT_RECOVERED = "not-recovered"
    RECOVERY_UNSEEN = "recovery-unseen"
    EFFECT_UNSEEN = "effect-unseen"
    ENDED_EARLY = "ended-early"
    NOT_REVERTED = "not-reverted"
    LOST_MARK = "lost-mark"  # the mark was removed and the effect is still there, so a person must decide
    WRONG_PLACE = "wrong-place"  # the revert was sent to the wrong cluster, account or server
    EFFECT_REMAINS = "effect-remains"  # a plug-in reports a revert, but still observes the effect
    RESTART_HARM = "restart-harm"  # a caller did not recover, or kept failing, after a restart
    WORKER_STALLED = "worker-stalled"  # a busy pod's progress counter did not rise again
    PROXY_SUSPECTED = "proxy-suspected"  # a caller was unhealthy only while the Service was redirected, with no delay
    SHARED_FAILURE = "shared-failure"  # either of two runs may have caused a failure
    UNSCHEDULABLE = "unschedulable"  # a replacement pod had no node when a node or zone fault ended
    PREEMPTED = "preempted"  # a replacement pod displaced a pod with a lower priority
    CRASHED_AT_START = "crashed-at-start"  # a container started with the fault's setting, and crashed
    RELEASED = "released"  # the harm began after another user or controller had changed a pod template
    SCALED_IN = "scaled-in"  # a removed pod was not replaced, because its workload shrank or had spare capacity
    RESTART_UNEXPLAINED = "restart-unexplained"  # it is unknown whether the fault made a container crash
    REVERT_POSTPONED = "revert-postponed"  # another controller relies on our change for now
    EDIT_CONFLICT = "edit-conflict"  # our change cannot be separated from another writer's edit

    # Why clients were not measured
    NO_SERVICE = "no-service"
    OUTSIDE_CLUSTER = "outside-cluster"  # on this process's network, a cluster IP may belong to another host
    INVALID_PATH = "invalid-path"
    BASELINE_FAILED = "baseline-failed"
    TOO_MANY_WORKLOADS = "too-many-workloads"
    NO_ROUTE = "no-route"
    NOT_HTTP = "not-http"  # a workload speaks another protocol, so only its callers can get test requests
    NO_PODS = "no-pods"
    ROUTE_FAILING = "route-failing"  # an indirect caller's route had an outage before the fault
    JOURNEY_FAILING = "journey-failing"  # no visit of the baseline succeeded, although the server reported no outage
    CALLER_NOT_OPTED_IN = "caller-not-opted-in"
    CALLER_DISTURBED = "caller-disturbed"  # written only by earlier releases, for a shared failure

    # Why a fault's proxy may have affected no client
    NO_TRAFFIC = "no-traffic"
    TRAFFIC_UNKNOWN = "traffic-unknown"
    NOT_EXPOSED = "not-exposed"  # also the outcome of any other fault that no workload felt

    # Runs, recovery and game days
    FAULT_BEGINNING = "fault-beginning"  # the text names a fault that may be anywhere in the fleet
    PAUSED = "paused"  # failed workloads that have not recovered hold all the slots of a budget
    UNSETTLED = "unsettled"  # a quorum denial that waiting lifts, such as during a rollout or a zonal shift
    ROLLOUT_GIVEN_UP = "rollout-given-up"  # the run planned after a rollout was cancelled
    UNKNOWN_EVENT = "unknown-event"  # a later release recorded a type of event that this one does not know
    UNREADABLE = "unreadable"
    ON_HOLD = "on-hold"  # a command, or a step without a result, makes the game day wait for a person
    BY_OBJECT = "by-object"  # the agent stopped a game day because of its GameDay object

    @classmethod
    def _missing_(cls, _value: object) -> Code:
        return cls.OTHER


class Reason(Value):
    """The reason for a decision or an event, as a machine-readable ``code`` and a human-readable ``text``.

    If part of the text describes an observed state or error, ``seen`` holds just that part, so that other
    messages can reuse it. For a halt, ``scope`` is the halted namespace, or empty if the whole fleet is halted.
    ``workload`` is the caller that lacks a route. An instance with empty text is falsy and stands for "no reason".
    """

    code: Code
    text: str
    seen: str = ""
    scope: str = ""
    workload: str = ""

    def __bool__(self) -> bool:
        return bool(self.text)

    def __str__(self) -> str:
        return self.text


NO_REASON = Reason(Code.OTHER, "")


def reason_json(key: str, reason: Reason) -> dict[str, Any]:
    """Serialise a reason for an event's payload.

    The text is stored under ``key``. The other fields, if set, go under ``<key>_code``, ``<key>_seen``,
    ``<key>_scope`` and ``<key>_workload``.
    """
    optional = {f"{key}_seen": reason.seen, f"{key}_scope": reason.scope, f"{key}_workload": reason.workload}
    code = {f"{key}_code": str(reason.code)} if reason else {}
    return {key: reason.text, **code, **{name: value for name, value in optional.items() if value}}


def read_reason(data: Mapping[str, Any], key: str, subject: str = "") -> Reason:
    """Read the reason stored under ``key`` in an event's data.

    Events from older versions of Simian Army have no reason code, so the code is inferred from the text.

    ``subject`` selects the text patterns that ``derive_reason`` uses to infer the code. It defaults to ``key``.
    """
    text = str(data.get(key) or "")
    if not text:
        return NO_REASON
    if code := data.get(f"{key}_code"):
        return Reason(Code(code), text, *(str(data.get(f"{key}_{part}", "")) for part in ("seen", "scope", "workload")))
    return derive_reason(subject or key, text)


def derive_reason(subject: str, text: str) -> Reason:
    """Infer a reason's code from its text, for ledger rows that were written before codes existed.

    This is the only function that parses messages. The patterns to try depend on where the text came from, so pass the
    name of its payload field as ``subject``. For a game day event, pass ``step``, ``wait`` or ``order`` instead.
    """
    for code, pattern in _patterns(subject):
        if match := pattern.match(text):
            return Reason(code, text, **match.groupdict(""))
    return Reason(Code.OTHER, text)


@cache
def _patterns(subject: str) -> list[tuple[Code, re.Pattern[str]]]:
    return [(code, re.compile(pattern, re.DOTALL)) for code, pattern in _RELEASED_SENTENCES.get(subject, ())]


_HALTED = r"halted(?: in (?P<scope>\S+))? by "

_FAULT_ENDINGS = (
    (Code.TIME_OVER, r"its time is over\Z"),
    (Code.COMPLETED, r"it ran its course\Z"),
    (Code.NOT_AS_PLANNED, "it did not go as planned"),
    (Code.STEADY_STATE_BROKEN, "the steady state is broken"),
    (Code.STEADY_STATE_UNKNOWN, "the steady state is unknown"),
    (Code.NO_EFFECT, "it ha[sd] no effect"),
    (Code.EFFECT_GONE, r"(?:somebody else undid it|its effect is gone, without us)(?:: (?P<seen>.*?)(?:, marked)?\Z)?"),
    (Code.BY_WATCHDOG, "the watchdog reverted it|its undertaker ended it"),
)

# Frozen copies of the messages that releases up to 0.2.0 wrote, by subject. Do not update them when a message is
# reworded.
_RELEASED_SENTENCES: Mapping[str, Sequence[tuple[Code, str]]] = {
    "why": (
        *_FAULT_ENDINGS,
        (Code.REQUESTED, "reverted by |the game day: "),
        (Code.HALTED, _HALTED),
        (Code.HALTED, rf"(?:.*; )?halt: (?:{_HALTED})?"),  # among the denials of guards
    ),
    "inconclusive": _FAULT_ENDINGS,
    "detail": (
        *_FAULT_ENDINGS,
        (Code.STEADY_STATE_BROKEN, "the steady state was broken"),
        (Code.NOT_RECOVERED, "did not recover|not seen whole within "),
        (Code.RECOVERED, "reverted; (?P<seen>.*)"),
        (Code.UNREADABLE, r"(?P<seen>.*); asked again within a minute\Z"),
        (Code.LOST_MARK, ".*somebody removed our mark from "),
    ),
    "reason": (
        (Code.ROLLOUT_GIVEN_UP, "no run after the rollout of"),
        (Code.HALTED, _HALTED),
        (Code.FAULT_BEGINNING, ".* is just beginning"),
    ),
    "step": ((Code.HALTED, f".*?(?i:{_HALTED})"),),
    "wait": (
        (Code.ON_HOLD, r"paused by |.* skipped step \d+\Z|.* had step \d+ repeated\Z|the halt is lifted\Z"),
        (Code.ON_HOLD, r"(?:the repetition of )?step \d+ has no result"),
    ),
    "order": (
        (Code.BY_OBJECT, r"its object (?:was deleted|has the order stop|cannot be read)\Z"),
        (Code.BY_OBJECT, r"(?:its spec was changed|its status names another fleet)\Z"),
        (Code.BY_OBJECT, r"it has lasted longer than game_day_objects\.longest allows\Z"),
    ),
}
