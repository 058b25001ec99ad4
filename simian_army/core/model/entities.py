"""The data types shared by all components, such as targets, faults and decisions."""

import dataclasses
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from msgspec import field

from simian_army.core.model.membership import Membership, PriorMembership
from simian_army.core.model.reasons import Code
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import decimal_text
from simian_army.core.util.values import PublicValue, Value, replace


class Pace(PublicValue):
    """How often a group of targets, such as a Deployment's pods, receives a fault.

    - ``mean``: the average number of days between two faults. A value below 1 means more than one fault a day.
    - ``least``: the minimum number of days between two faults.
    - ``working``: count only working days, and inject no faults on other days.
    - ``steady``: maintain the mean even if the monkey does not run every day. If False, a fault that is due on a day
      when the monkey does not run is skipped.
    """

    mean: float
    least: int = 0
    working: bool = True
    steady: bool = False

    def __str__(self) -> str:
        """Describe the average frequency, for example ``1 in 5 working days``."""
        days = "working day" if self.working else "day"
        if self.mean < 1:
            return f"{decimal_text(1 / self.mean, 4)} a {days}"
        return f"1 in {decimal_text(self.mean, 4)} {days}{'s' if self.mean > 1 else ''}"


class ClockReading(Value):
    """A reading of the server's clock (``theirs``) and this machine's (``ours``), taken at the same moment.

    Both are timezone-aware UTC datetimes. ``doubt`` is the uncertainty, which is half the round-trip time. ``age`` is
    the time since the server's response arrived, and ``at`` is the moment of the reading in monotonic seconds.
    """

    theirs: datetime
    ours: datetime
    doubt: timedelta
    age: timedelta
    at: float


class Floor(Value):
    """A lower limit on a group's size: a PodDisruptionBudget, an autoscaler, or an ASG's MinSize.

    ``room`` is how many more pods or instances may be disrupted now, or None if unknown. ``detail`` shows the
    underlying numbers. ``fix`` is the change that would allow one more disruption, or None if the only option is to
    wait.
    """

    name: str
    room: int | None
    detail: str
    fix: Fix | None = None
    code: Code | None = None
    scope: str = ""
    key: str = ""


Json = Mapping[str, Any]
"""A JSON object. Its keys are strings, and its values must be plain JSON types."""

NOTHING: Json = {}


class Level(PublicValue):
    """One of a target's parents, such as its Deployment or namespace, whose labels can opt the target in or out.

    ``labels`` is None if the object exists but cannot be read. Guards then deny the fault.
    """

    kind: str
    name: str
    labels: Mapping[str, str] | None


class Target(PublicValue):
    """A resource that a fault can affect, such as a pod, a node or an EC2 instance.

    - ``id``: the UID or ARN, never just a name.
    - ``scope``: the namespace, or account/region; empty for a node.
    - ``group``: the top-level owner as ``scope/Kind/name``; empty if the target has no owner.
    - ``created``: the creation time as a timezone-aware UTC datetime; None if the platform does not report it.
    - ``levels``: its owners and its namespace, nearest first.
    - ``facts``: extra data about the target, such as a pod's phase. A monkey lists the entries that it requires in its
      ``Needs``, and the platform adds more when it reads the full object.
    - ``replaced``: True if a workload controller or an Auto Scaling group replaces the target when it is destroyed.
    """

    platform: str
    kind: str
    id: str
    name: str
    scope: str
    group: str
    created: datetime | None
    labels: Mapping[str, str]
    levels: tuple[Level, ...] = ()
    facts: Json = field(default_factory=dict)
    replaced: bool = False

    def __str__(self) -> str:
        """Return the target's display name, such as ``pod shop/web-1``, which is also accepted as user input."""
        return f"{self.kind} {self.scope}/{self.name}" if self.scope else f"{self.kind} {self.name}"


class Selector(PublicValue):
    """A query for targets of one kind.

    - ``scopes``: patterns for the namespaces, regions or servers to search. ``*`` is a shell-style wildcard, and a
      leading ``!`` excludes the matching names.
    - ``labels``: a Kubernetes label query; on AWS it applies to tags.
    - ``fields``: field selectors, which the server evaluates.
    - ``names``: patterns like those in ``scopes``; empty means all.
    - ``facts``: the names of the extra data to fetch for each target and store in ``Target.facts``.
    - ``placement``: patterns for a target's ``node`` and ``zone``.
    """

    kind: str
    scopes: tuple[str, ...] = ("*",)
    labels: str = ""
    fields: tuple[tuple[str, str], ...] = ()
    names: tuple[str, ...] = ()
    facts: tuple[str, ...] = ()
    placement: tuple[tuple[str, tuple[str, ...]], ...] = ()


@dataclasses.dataclass(frozen=True, slots=True)
class Fault:
    """A fault on one target, with all the data that another process needs to undo it.

    - ``kind``: the name of the fault kind. ``params``: its parameters.
    - ``undo``: the state to restore; None until prepared. A fault that is never reverted may still record the prior
      state here.
    - ``hold``: the fault's duration; 0 for momentary faults, such as an eviction.
    - ``slot``: a deduplication key. A run injects at most one fault with each key. If empty, the target's ID is used.
    - ``others``: everything else the fault affects (its blast radius) at the time of the safety checks. This field is
      not stored in the ledger.
    - ``groups``: the affected workloads and other groups that must recover. Unlike ``others``, these are recorded.
    - ``instead``: fallbacks. If this fault does not apply to the target, the first applicable fallback is injected.
    - ``origin``: the cluster in which the fault was injected; None if not recorded (see core/events/origin.py).
    - ``is_test``: True for a resilience test. The engine sets it from the fault kind's ``FaultOptions.is_test``, and
      ignores the value that a monkey proposes.
    - ``restart_limit``: the time allowed for restarting the target's callers, once before ``hold`` and once after it;
      0 if they are not restarted. Only the engine sets it.
    - ``shutdown_limit``: the time allowed for the target's pods to terminate, if ``hold`` counts from then. Only the
      engine sets it.
    - ``restart_for``: for an eviction that restarts a caller, the run that it is part of. Only the engine sets it.
    - ``sizes``: the pod count to which each group of unknown desired size must recover. Only the engine sets it.
    - ``left_running``: why a partial drain leaves pods running, by workload. Only the engine sets it.
    - ``memberships``: each affected cloud group's size and members before the fault. Only the engine sets it.
    """

    kind: str
    target: Target
    params: Json = dataclasses.field(default_factory=dict)
    undo: Json | None = None
    hold: timedelta = timedelta(0)
    slot: str = ""
    others: Sequence[Target] = dataclasses.field(default=(), compare=False, repr=False)
    groups: tuple[str, ...] = ()
    instead: tuple[Fault, ...] = ()
    origin: Identity | None = dataclasses.field(default=None, compare=False, repr=False)
    is_test: bool = dataclasses.field(default=False, compare=False, repr=False)
    restart_limit: timedelta = dataclasses.field(default=timedelta(0), compare=False, repr=False)
    restart_for: str = dataclasses.field(default="", compare=False, repr=False)
    sizes: Mapping[str, int] = dataclasses.field(default_factory=dict, compare=False, repr=False)
    left_running: Mapping[str, str] = dataclasses.field(default_factory=dict, compare=False, repr=False)
    memberships: Mapping[str, PriorMembership] = dataclasses.field(default_factory=dict, compare=False, repr=False)
    shutdown_limit: timedelta = dataclasses.field(default=timedelta(0), compare=False, repr=False)

    @property
    def lifetime(self) -> timedelta:
        """The time from recording the fault to its deadline: ``hold``, and any shutdown or restarts around it."""
        return self.shutdown_limit + self.hold + 2 * self.restart_limit


class Finding(PublicValue):
    """A result that a read-only monkey reports about a target, such as a violated conformity rule.

    ``severity`` is ``info``, ``warning`` or ``error``.

    - ``state``: ``fix`` (something is wrong), ``prove`` (the target still has to be tested with a fault), ``proved``
      (it passed that test, and ``proof`` is the run's ID) or ``exempt`` (the owner has accepted the finding and given a
      reason).
    - ``remedy``: a ready-to-paste command that applies the advice in ``detail``; empty if there is none.
    - ``parts``: the relevant fields of the object, such as ``spec.replicas``; empty means the whole object.
    """

    monkey: str
    target: Target
    rule: str
    severity: str
    detail: str
    state: str = "fix"
    remedy: str = ""
    proof: str = ""
    parts: tuple[str, ...] = ()

    @property
    def problem(self) -> str:
        """The problem, without the advice. By convention ``detail`` has the form ``PROBLEM; ADVICE``."""
        return self.detail.partition("; ")[0]

    @property
    def advice(self) -> str:
        """The suggested fix: the second part of ``detail``, which has the form ``PROBLEM; ADVICE``. May be empty."""
        return self.detail.partition("; ")[2]


class Fix(PublicValue):
    """A suggested change that would allow a denied fault to pass a guard.

    ``change`` is one of:

    - ``label``: set the label (on AWS, the tag) ``key`` to ``value``, or remove it if ``value`` is None. ``place`` is
      the object to label, as ``(kind, name)``. A kind with an empty name means the target itself. The default,
      ``("", "")``, means the target's top-level owner, or the target if it has no owner. ``kept`` are
      further labels to set to the same value, because ``key`` alone would turn their faults off.
    - ``setting``: change the setting named ``key``. ``value`` is the suggested value, if known.
    - ``wait``: try again later. ``until`` is when the wait ends, if known.
    - ``command``: run the command ``value``.
    - ``other``: the change that ``text`` describes.

    ``text`` describes the change and any alternatives in one short sentence. It may be empty for ``label`` and
    ``command`` fixes, because those are printed as shell commands.
    """

    change: str
    text: str = ""
    key: str = ""
    value: str | None = None
    place: tuple[str, str] = ("", "")
    until: datetime | None = None
    kept: tuple[str, ...] = ()


class Decision(PublicValue):
    """A guard's decision to allow or deny a fault.

    These fields apply to denials:

    - ``final``: True if every other target in this run would be denied too.
    - ``fix``: the change that would allow the fault; None if the guard does not know of one.
    - ``code``: the machine-readable reason. Only built-in guards set it.
    - ``scope``: the halted namespace, if that is why the fault was denied. Only built-in guards set it.
    - ``key``: the setting that caused the denial. Set only if it is more specific than the guard's configuration key.
    - ``lifted_by``: the waiver that would lift the denial, if the fleet allows it. Only built-in guards set it.
    - ``covers_group``: True if this fault would be denied on every target in the same group, such as a workload's pods.
    - ``setting``: the guard's configuration key, which the engine copies from the guard's options.

    ``waived`` is set by the budget guard if a waiver lifted one of its limits, even if another limit denies the fault.
    ``label`` is set by the opt-in guard to the label that allowed or denied the fault, if one did.
    """

    guard: str
    allowed: bool
    reason: str
    final: bool = False
    fix: Fix | None = None
    code: Code | None = None
    scope: str = ""
    key: str = ""
    lifted_by: str = ""
    waived: str = ""
    setting: str = ""
    label: str = ""
    covers_group: bool = False


class Halt(PublicValue):
    """An emergency stop that blocks faults, fleet-wide or in one ``scope``. It records who set it, when and why.

    - ``source``: where the halt was set, such as the ledger or a ConfigMap.
    - ``ends``: instructions for lifting the halt.
    - ``doubt``: True if the source could not be read, so a halt is assumed as a precaution. ``reason`` then names the
      source and the error.
    """

    author: str
    reason: str
    at: datetime
    source: str = "ledger"
    scope: str = ""
    ends: str = field(default_factory=lambda: f"run `{simian('resume --reason TEXT')}` to lift the halt")
    doubt: bool = False

    def __str__(self) -> str:
        """Return a human-readable reason: ``halted by ann: incident 7``."""
        place = f" in {self.scope}" if self.scope else ""
        return self.reason if self.doubt else f"halted{place} by {self.author}: {self.reason}"


@dataclasses.dataclass(frozen=True, slots=True)
class Identity:
    """The identity of a connected platform: ``id`` is the cluster UID or account, and ``endpoint`` is its URL.

    ``clock`` is a reading of the platform's clock, used to measure clock skew; None if unknown. ``embedded`` is True
    for our own demo server. ``name`` is the platform's display name, such as the kubeconfig context; empty if it has
    none. ``authority`` is the fingerprint of the CA that the connection trusts; empty if none is configured.
    """

    platform: str
    id: str
    endpoint: str
    embedded: bool = False
    clock: ClockReading | None = dataclasses.field(default=None, compare=False)
    name: str = ""
    authority: str = ""


class Health(PublicValue):
    """The health of a group such as a Deployment: how many of its desired replicas (pods or instances) are ready.

    - ``whole``: True if the group is fully healthy; None if unknown.
    - ``up``: the IDs of the ready replicas.
    - ``floors``: the lower limits on the group's size, such as PodDisruptionBudgets.
    - ``moving``: the change in progress, such as a rollout; empty if there is none.
    - ``first``: the first replica's ordinal, where replicas are numbered as in a StatefulSet.
    - ``images``, ``revision``: the images and revision that new replicas run, as in ``Subject``; None if unknown.
    - ``is_gone``: the group has been deleted.
    - ``is_uncounted``: the group is expected to recover, but this cannot be confirmed because its desired size is
      unknown.
    - ``pod_count``: the number of existing pods, if their owner has no scale subresource; otherwise 0.
    - ``has_own_budget``: a PodDisruptionBudget selects exactly those pods.
    - ``unchecked``: a part of the group's health that could not be read, and was assumed to be fine.
    - ``membership``: a cloud group's size and members.
    - ``has_shrunk``: the group lost a member and needed no replacement. Only ``after`` sets it.
    - ``moving_fix``: how to end the change in ``moving``, if waiting does not.
    - ``shifted``: the IDs of the replicas that a zonal shift keeps from new requests; None if there is no shift.
    - ``weights``: the capacity units of each replica in service, by ID; empty unless the group is weighted.
    """

    whole: bool | None
    ready: int
    wanted: int
    detail: str
    floors: tuple[Floor, ...] = ()
    moving: str = ""
    up: frozenset[str] = frozenset()
    first: int = 0
    images: Mapping[str, str] | None = None
    revision: str | None = None
    is_gone: bool = False
    is_uncounted: bool = False
    pod_count: int = 0
    has_own_budget: bool = False
    unchecked: str = ""
    membership: Membership | None = None
    has_shrunk: bool = False
    moving_fix: Fix | None = None
    shifted: frozenset[str] | None = None
    weights: Mapping[str, int] = NOTHING

    @property
    def capacity(self) -> int:
        """The size to which percentages refer: ``wanted``, or a weighted group's units, including any surplus."""
        if not (self.weights and self.membership):
            return self.wanted
        return max(self.membership.size or 0, sum(self.weights.values()))

    def units(self, replicas: Iterable[str]) -> int:
        """Return the capacity of the replicas with these IDs. One that has left counts as much as the largest."""
        largest = max(self.weights.values(), default=1)
        return sum(self.weights.get(replica, largest) for replica in replicas)

    @property
    def apparent_size(self) -> int:
        """The pod count to use in place of an unknown desired size; 0 unless all are ready and have a budget."""
        return self.pod_count if self.has_own_budget and self.ready == self.pod_count else 0

    def assuming(self, group: str, sizes: Mapping[str, int]) -> Health:
        """Return the health of an uncounted group, measured against its entry in ``sizes``, if it has one."""
        size = sizes.get(group)
        if not (size and self.is_uncounted):
            return self
        detail = f"{self.ready} of {size} pods of {group} are ready (its desired size is unknown)"
        return replace(self, whole=self.ready >= size, wanted=size, detail=detail, is_uncounted=False)

    def after(self, fault: Fault, group: str) -> Health:
        """Return the health of a group that must recover from a fault, measured against its state before the fault."""
        before = fault.memberships.get(group)
        if before is None or self.membership is None:
            return self.assuming(group, fault.sizes)
        return replace(
            self,
            whole=before.has_recovered(self.membership),
            detail="; ".join([self.detail, *before.describe_changes(self.membership)]),
            has_shrunk=before.lacks_replacement(self.membership),
        )

    @classmethod
    def of_deleted(cls, group: object) -> Health:
        """Create the health status that represents a deleted group."""
        return cls(None, 0, 0, f"health unknown: {group} no longer exists", is_gone=True)


GRANTED = "granted"
"""The key in ``Evidence.facts`` that marks a result as a successful permission check.

`simian check` counts these results instead of listing them.
"""

ASKED = "asked"
"""The key in ``Evidence.facts`` that makes ``simian check`` show a result as a question, marked with ``?``.

It is used for settings that are valid but may not be what the user intended.
"""


NOTE = "note"
"""The key in ``Evidence.facts`` that makes `simian check` show a result as an informational note.

It is used, for example, when an optional configuration section is missing.
"""


# The ways in which an active fault can end on its own, before the agent reverts it.
#
# ``COMPLETED``: it ran to completion. ``ABORTED``: it did not go as planned, so the run proves nothing. ``BROKEN``: the
# platform detected that the steady state was violated.
COMPLETED = "completed"
ABORTED = "aborted"
BROKEN = "broken"

STEPS = "platform_steps"
"""The key in ``Evidence.facts`` under which a revert lists what the platform did during the fault.

Each item has the keys ``at`` (an ISO 8601 timestamp) and ``text``. The ledger stores the list under the same key, and
reports show it.
"""


class Evidence(PublicValue):
    """The result of checking a target, for example after an injection or a revert.

    - ``holds``: True if the target is in the expected state. ``detail`` describes what was observed.
    - ``under_way``: True if the platform is still applying the change, so the caller should check again later.
      ``holds`` may already be True, for example while a machine is shutting down.
    - ``ending``: how the fault ended (``COMPLETED``, ``ABORTED`` or ``BROKEN``), or empty. If a check of an active
      fault sets this field, the engine reverts the fault immediately. ``revert`` should set it if the fault has already
      ended.
    - ``code``: a machine-readable category for ``detail``, such as ``lost-mark``.
    - ``brief``: ``detail`` without internal information, to show in results; empty if there is nothing to leave out.
    """

    holds: bool
    detail: str
    facts: Json = field(default_factory=dict)
    under_way: bool = False
    ending: str = ""
    code: Code = Code.OTHER
    brief: str = ""


class Mark(PublicValue):
    """The signed record that an active fault leaves on its target: who injected it, its deadline, and how to undo it.

    ``about`` is a human-readable summary. It is written next to the record, and is neither signed nor read back.

    ``is_first_revert`` is never stored. The engine sets it for a revert if no process can have reverted the fault yet,
    so that a field which still has the fault's value can be restored even though the mark was removed.
    """

    fleet: str
    run: str
    kind: str
    deadline: datetime
    undo: Json
    mac: str
    about: str = ""
    is_first_revert: bool = False


class Needs(PublicValue):
    """Declares which faults and data a monkey needs.

    - ``faults``: the fault kinds that the monkey may propose.
    - ``kinds``: the target kinds that a read-only monkey inspects. Such a monkey sets this instead of ``faults``.
    - ``facts``: the ``Target.facts`` keys for any extra data that the monkey needs.
    """

    faults: tuple[str, ...] = ()
    kinds: tuple[str, ...] = ()
    facts: tuple[str, ...] = ()
