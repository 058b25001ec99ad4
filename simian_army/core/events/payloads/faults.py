"""The payloads of a fault's events, from its intent to its end."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from types import NoneType
from typing import Any, TypedDict

from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.fields import (
    ARRAY,
    NO_KEYS,
    OBJECT,
    Payload,
    coded,
    flag,
    integer,
    json_object,
    json_or_none,
    part,
    rows,
    seconds,
    seconds_or_none,
    stored,
    text,
    texts,
    time,
    values,
)
from simian_army.core.events.payloads.runs import DecisionRow
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.evidence.probe_limits import RequiredLimits
from simian_army.core.model.callers import Caller
from simian_army.core.model.entities import Json
from simian_army.core.model.membership import PriorMembership
from simian_army.core.model.reasons import Reason
from simian_army.core.model.targets import PLACES, WORKLOADS, ObjectReference, Places, places_of, workloads_in


class CheckedData(EventData):
    """A payload that records a proposed fault and each guard's decision on it.

    Besides serving as a base class, it is used directly for a fault that was denied (a DENIED event) or that was not
    injected because of a dry run (a SKIPPED event). ``notes`` are sentences for the run's result.
    """

    fault: str = text("kind")
    reason: str = text("reason")
    decisions: Sequence[DecisionRow] = rows("verdicts", DecisionRow)
    warnings: Sequence[str] = texts("warnings", optional=True)
    notes: Sequence[str] = texts("notes", optional=True)


class FaultData(CheckedData):
    """A fault and its target, in enough detail for another process to act on them.

    See ``Fault`` and ``Target``, and ``Run`` for ``only_in``.
    """

    platform: str = text("platform")
    target_kind: str = text("strikes")
    name: str = text("name")
    scope: str = text("scope")
    group: str = text("group")
    params: Json = json_object("params")
    hold: float = seconds("hold")
    only_in: str = text("only_in", optional=True)


class PendingData(FaultData):
    """The payload of a PENDING event, which describes a fault awaiting approval and the run it belongs to.

    ``approve`` is the command that approves the fault, and ``until`` is the deadline for running that command.
    ``restarts`` names the callers that the approver is asked to let the fault restart. ``is_attended`` is set if
    the fault may be injected only while the command that requested it is running.
    ``needs_operator`` is True if only `simian approve` can approve it. ``requester`` and ``run_reason`` are those of
    the run's view, for a notification, which has only this event. ``reached`` and ``undisturbed`` are as in
    ``IntentData``.
    """

    at: datetime = time("at")
    seed: str = text("seed")
    digest: str = text("digest")
    traffic: bool = flag("traffic", optional=True)
    measures_callers: bool = flag("measures_callers", optional=True)
    restart_callers: bool = flag("restart_callers", optional=True)
    game_day_probe: bool = flag("game_day_probe", optional=True)
    is_silent: bool = flag("silent", optional=True)
    has_probe: bool = flag("has_probe", optional=True)
    restarts: Sequence[str] = texts("restarts", optional=True)
    reached: Sequence[str] = texts("reached", optional=True)
    undisturbed: Sequence[str] = texts("undisturbed", optional=True)
    required_probes: Sequence[str] = texts("required_probes", optional=True)
    required_limits: Sequence[RequiredLimits] = values("required_limits", tuple[RequiredLimits, ...], ())
    until: datetime = time("until")
    approve: str = text("approve")
    needs_operator: bool = flag("needs_operator", optional=True)
    is_attended: bool = flag("attended", optional=True)
    requester: str = text("requester", optional=True)
    run_reason: str = text("run_reason", optional=True)


class OriginRow(Payload):
    """The cluster in which a fault is injected. See ``Identity``."""

    id: str = text("id")
    name: str = text("name")
    endpoint: str = text("server")
    authority: str = text("ca")


class IntentData(FaultData):
    """The payload of an INTENDED event, which is written just before a fault is injected.

    The watchdog's record of the fault holds the same data.

    - ``undo``: the data needed to revert a reversible fault.
    - ``before``: for a momentary fault, such as an eviction, the prior state that ``FaultKind.prepare`` returned.
    - ``reached``: other groups (such as Deployments) that the fault affects. They must recover, like the target's
      group.
    - ``undisturbed``: groups that the fault affects but that do not need to recover.
    - ``recovery_limit``: the time allowed for recovery, in seconds. A fault without a limit gets no JUDGED event.
    - ``reads_counters``: True if the outcome also waits for Prometheus.
    - ``criteria``, ``effect_source``: see ``FaultTimeline``. A game day's probes, which may run in another process,
      read them here. Earlier releases store and read only the ``allowance``.
    - ``overrun``: ``FaultOptions.overrun`` in seconds, if the fault has one.
    - ``approved``: who approved the fault.
    - ``spare``: the kubectl command that stops the fault or excludes its workload from faults.
    - ``restart_limit``: the seconds allowed for each of the two restarts of the callers. ``hold`` includes both.
    - ``shutdown_limit``: the seconds allowed for pods to terminate first, which ``hold`` includes too.
    - ``is_restart``: True for an eviction that restarts such a caller.
    - ``is_retest``: True if a workload's owner requested the run.
    - ``callers``: the known callers of a latency, route or partition fault.
    - ``indirect_callers``: the workloads that call those callers, each with the next workload on its path.
    - ``sizes``, ``left_running``, ``memberships``: see ``Fault``.
    - ``pods``: the name, node and workload of the first pods in the blast radius, until an outcome names them.
    - ``role_labels``: the target's labels that end in ``role``, which tell a primary from its replicas.
    """

    places: Places = stored(
        "places",
        OBJECT,
        NO_KEYS,
        decode=lambda places: places_of({PLACES: places}),
        encode=lambda places: {kind: list(names) for kind, names in places.items()},
    )
    workloads: Sequence[ObjectReference] = stored(
        "workloads",
        ARRAY,
        (),
        decode=lambda workloads: workloads_in({WORKLOADS: workloads}),
        encode=lambda workloads: [list(workload) for workload in workloads],
        optional=True,
    )
    owners: Sequence[str] = texts("owners", optional=True)
    created: datetime | None = stored(
        "born", (str, NoneType), None, decode=datetime.fromisoformat, encode=datetime.isoformat
    )
    undo: Json | None = json_or_none("undo")
    before: Json | None = json_or_none("before")
    deadline: datetime = time("deadline")
    origin: OriginRow = part("origin", OriginRow, optional=True)
    reached: Sequence[str] = texts("reached", optional=True)
    undisturbed: Sequence[str] = texts("undisturbed", optional=True)
    recovery_limit: float | None = seconds_or_none("recovery_limit")
    reads_counters: bool = flag("reads_counters", optional=True)
    allowance: float | None = seconds_or_none("allowance")
    criteria: PassCriteria | None = values("criteria", PassCriteria, None)
    effect_source: str = text("effect_source", optional=True)
    overrun: float | None = seconds_or_none("overrun")
    approved: str = text("approved", optional=True)
    spare: str = text("spare", optional=True)
    restart_limit: float = stored("restart_limit", (int, float), 0.0, optional=True)
    shutdown_limit: float = stored("shutdown_limit", (int, float), 0.0, optional=True)
    is_restart: bool = flag("is_restart", optional=True)
    is_retest: bool = flag("is_retest", optional=True)
    callers: Sequence[Caller] = values("callers", tuple[Caller, ...], ())
    indirect_callers: Mapping[str, str] = values("indirect_callers", dict[str, str], NO_KEYS)
    sizes: Mapping[str, int] = values("sizes", dict[str, int], NO_KEYS)
    left_running: Mapping[str, str] = values("left_running", dict[str, str], NO_KEYS)
    memberships: Mapping[str, PriorMembership] = values("memberships", dict[str, PriorMembership], NO_KEYS)
    pods: Sequence[tuple[str, str, str]] = values("reached_pods", tuple[tuple[str, str, str], ...], ())
    role_labels: Mapping[str, str] = values("role_labels", dict[str, str], NO_KEYS)

    @property
    def is_held(self) -> bool:
        """True if the fault stays active until it is reverted.

        This checks only that undo data is present, not that it is valid.
        """
        return self.data.get("undo") is not None

    @property
    def prepared(self) -> Json | None:
        """The data that the fault kind's ``prepare`` method returned."""
        return self.before if "before" in self.data else self.undo

    @property
    def awaits_outcome(self) -> bool:
        """True if a JUDGED event with the fault's outcome is expected."""
        return "recovery_limit" in self.data


class AttemptKeys(TypedDict, total=False):
    """The part of an INTENDED event's data that is needed to build an ``Attempt``, the summary of a fault.

    Decoding only these keys is eight times faster, mainly because it skips the guards' decisions.
    """

    kind: Any
    platform: Any
    is_test: Any
    is_restart: Any
    is_retest: Any
    target: Any
    group: Any
    scope: Any
    places: Any
    location: Any
    reached: Any


class SubjectKeys(TypedDict, total=False):
    """The keys of an INTENDED event that identify what was tested, and where."""

    tested: Any
    location: Any


class EffectData(EventData):
    """The payload of INJECTED, OBSERVED and NO_EFFECT events.

    If ``is_obstacle`` is set, the ``detail`` of an OBSERVED event says what blocks the recovery from the fault.
    If it also ``is_about_counters``, the workloads have recovered, and it says why their counters are still read.
    ``since`` is the Unix time at which the effect began, if that is known more exactly than the event's own time.
    """

    fault: str = text("kind")
    detail: str = text("detail")
    is_obstacle: bool = flag("obstacle", optional=True)
    since: float = stored("since", (int, float), 0.0, optional=True)
    is_about_counters: bool = flag("about_counters", optional=True)


class DelayData(EffectData):
    """The payload of a DELAYED event. ``until`` is when the delay ends."""

    until: datetime = time("until")


class RestartData(EventData):
    """The payload of a RESTARTED event, which records one round of evictions from one caller of a latency fault.

    - ``fault_target``: the ID of the fault's target. ``group``: the caller.
    - ``is_return``: True for the round after the delay, which moves the connections away from the proxy pods.
    - ``problem``: why the caller was left alone or not completely restarted; empty if all its pods were replaced.
    """

    fault_target: str = text("fault_target")
    group: str = text("group")
    evicted: int = integer("evicted")
    is_return: bool = flag("is_return")
    problem: Reason = coded("problem", optional=True)
    detail: str = text("detail")


class AdoptionData(EventData):
    """The payload of an ADOPTED event: this process took over a fault that another process injected.

    ``seconds_left`` is the fault's remaining duration. If the fault was orphaned, ``by`` is where this process found
    it: in an annotation or tag on the target, or in a watchdog record.
    """

    fault: str = text("kind")
    seconds_left: float = seconds("left")
    by: str = text("by")
    why: str = text("why")


def _read_steps(steps: Sequence[Json]) -> Sequence[tuple[datetime, str]]:
    return [(datetime.fromisoformat(step["at"]).astimezone(UTC), str(step["text"])) for step in steps]


class EndData(EventData):
    """The payload of the events that record a failed revert or the end of a fault.

    These are REVERTED, STUCK and UNKNOWN events, and CLOSED events that have a target.

    - ``why``: the reason for the revert. ``detail``: the state observed afterwards. ``took``: the revert's duration in
      seconds.
    - ``tries``: how many revert attempts failed.
    - ``proxy_traffic``: ``no-traffic`` or ``traffic-unknown`` if the fault's proxy pods counted no connection.
    - ``unmarked``: the objects from which the fault's mark (its label and annotation) has been removed.
    - ``inconclusive``: why the outcome will be inconclusive, if that is already known.
    - ``steps``: the actions that the platform took during the fault, as reported by the fault kind. ``timed_steps``
      has the time and text of each step.
    - ``recovered``: how many seconds the target's group took to recover from a momentary fault; None if no recovery
      was seen. ``has_shrunk``: the group recovered without a replacement, because it needed none.
    - ``is_forced``: True if a user closed the fault without reverting it. ``author`` and ``reason`` say who did so and
      why, ``was`` is the fault's previous phase, and ``left`` lists the changes that remain.
    """

    fault: str = text("kind")
    why: Reason = coded("why")
    detail: str = text("detail")
    coded_detail: Reason = coded("detail")
    inconclusive: Reason = coded("inconclusive", optional=True)
    took: float | None = seconds_or_none("took")
    tries: int = integer("tries")
    proxy_traffic: str = text("proxy_traffic", optional=True)
    unmarked: Sequence[str] = texts("unmarked", optional=True)
    steps: object = stored("platform_steps", ARRAY, None)
    timed_steps: Sequence[tuple[datetime, str]] = stored("platform_steps", ARRAY, (), decode=_read_steps)
    recovered: float | None = seconds_or_none("recovered")
    has_shrunk: bool = flag("has_shrunk", optional=True)
    is_forced: bool = flag("forced")
    author: str = text("author")
    reason: str = text("reason")
    was: str = text("was")
    left: Sequence[str] = texts("left")
    checked_after: float | None = seconds_or_none("checked_after")

    @property
    def is_unwatched(self) -> bool:
        """True if the group was already healthy at a new process's first check, ``checked_after`` seconds later."""
        return self.checked_after is not None

    @property
    def reports_recovery(self) -> bool:
        """True if this is the final event of a momentary fault, such as an eviction, and has a ``recovered`` field.

        That field holds the recovery time, or None if no recovery was observed.
        """
        return "recovered" in self.data
