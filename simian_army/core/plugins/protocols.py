"""The interfaces that guards, monkeys, fault kinds, platforms and notifiers implement.

This module also defines ``ConfiguredMonkey``, which pairs a monkey with the platform on which it looks for targets.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import datetime, timedelta
from functools import cached_property, partial
from random import Random
from typing import Protocol, runtime_checkable

from simian_army.core.events.attempts import Attempt
from simian_army.core.evidence.probe_limits import RequiredLimits
from simian_army.core.model.callers import KnownCallers
from simian_army.core.model.entities import (
    Decision,
    Evidence,
    Fault,
    Finding,
    Halt,
    Health,
    Identity,
    Json,
    Mark,
    Needs,
    Pace,
    Selector,
    Target,
)
from simian_army.core.model.journeys import JourneyReach
from simian_army.core.model.kubernetes.capacity import NodeLoad, Replacements
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.owner_retests import AwaitedFix, RequestedRetest
from simian_army.core.model.params import Params
from simian_army.core.model.partial_drains import PartialDrain
from simian_army.core.model.waivers import Waiver
from simian_army.core.plugins.optional_methods import GroupPace, Parts, Survey, group_pace_of, parts_of, survey_of
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import plural
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import PublicValue, Value


class Scene(PublicValue):
    """The input to a guard: a proposed or active fault, and the context needed to check it.

    - ``now``: the current time, as a timezone-aware datetime in UTC. ``fleet``: the fleet's name.
    - ``use``: the name of the monkey's plug-in. ``entry``: the monkey's name in the configuration.
    - ``fault``: the proposed fault, with its target.
    - ``peers``: the pods or instances found in the target's group, including the target.
    - ``recent``: the faults of the last few days, from the ledger.
    - ``blast_radius``: everything else that the fault affects; None if unknown.
    - ``identity``: the identity of the connected platform.
    - ``halt``: the fleet-wide halt, if any. ``scope_halts``: the halts that apply to individual affected scopes, such
      as namespaces.
    - ``dry_run``: True in a dry run.
    - ``health``: the health of the target's group; None if the fault does not make the target unavailable.
    - ``group_health``: the health of the groups that the targets in ``blast_radius`` belong to, by group name; None if
      the fault makes none of those targets unavailable.
    - ``scope_size``: the number of targets of this kind in the scope; None if they were not counted.
    - ``most_unavailable``: the maximum number of pods or instances that the fault takes down in each group in
      ``group_health``; None if it takes down every one that it affects.
    - ``held``: True if the fault is already active, and the guard is deciding whether it may continue.
    - ``callers``: the known callers of a latency, route or partition fault; empty for other faults.
    - ``partial``: for a partial drain, the pods that stay. They are not in ``blast_radius``.
    - ``nodes``: all nodes of the cluster, if the target is a node, or if there are ``node_loads``.
    - ``node_loads``: their loads by name, if the fault evicts an opted-in pod whose replacement could preempt others.
    - ``replacements``: those pods, unless the target is a node.
    - ``waived``: the limits that a person has waived, such as ``cooldown``.
    - ``injected_at``: when an active fault was injected; None for a proposed fault.
    - ``by_hand``: True if a person requested the fault without a configured monkey.
    - ``measures``: what the run measures. ``journeys``: the configured journeys, with the workloads that they cover.
    - ``is_outage``: True if the fault takes a whole workload away, which needs the consent of a journey.
    - ``zone_shifts``: the kinds of active fault that shift traffic away from a zone.
    - ``is_retest``: True if an owner requested this fault. ``is_own_retest``: it retests the target's own failure.
    """

    now: datetime
    fleet: str
    use: str
    entry: str
    fault: Fault
    peers: Sequence[Target] = ()
    recent: Sequence[Attempt] = ()
    blast_radius: Sequence[Target] | None = ()
    identity: Identity | None = None
    halt: Halt | None = None
    dry_run: bool = True
    scope_halts: tuple[Halt, ...] = ()
    health: Health | None = None
    scope_size: int | None = None
    group_health: Mapping[str, Health] | None = None
    most_unavailable: int | None = None
    held: bool = False
    callers: KnownCallers = KnownCallers()
    partial: PartialDrain | None = None
    nodes: Sequence[Target] = ()
    node_loads: Mapping[str, NodeLoad] = {}
    waived: tuple[str, ...] = ()
    injected_at: datetime | None = None
    replacements: Replacements | None = None
    by_hand: bool = False
    zone_shifts: Sequence[str] = ()
    is_own_retest: bool = False
    is_retest: bool = False
    measures: MeasureOptions = MeasureOptions()
    journeys: Sequence[JourneyReach] = ()
    is_outage: bool = False


class Guard(Protocol):
    """A safety check that allows or denies a fault.

    See `guard_options.py` for a guard's optional attributes.

    A guard's docstring states what it denies, as in "Deny faults on pods that are too young."
    """

    @property
    def name(self) -> str: ...

    def __call__(self, scene: Scene) -> Decision: ...


class Monkey(Protocol):
    """Proposes faults for targets. A monkey does no I/O, reads no clock, and takes all randomness from ``rng``.

    ``candidates`` are the eligible targets. ``want`` returns how many faults to inject, and ``propose`` yields a fault
    for each candidate, in random order. The engine injects the faults that all guards allow, until it reaches the
    number returned by ``want``.
    """

    @property
    def name(self) -> str: ...

    @property
    def needs(self) -> Needs: ...

    def want(self, candidates: Sequence[Target], rng: Random) -> int: ...

    def propose(self, candidates: Sequence[Target], rng: Random) -> Iterable[Fault | Finding]: ...


type BlastRadius = Selector | Sequence[Selector] | None
"""Selectors for everything that a fault affects in addition to its target, such as the pods on a node."""


class FaultKind(Protocol):
    """A kind of fault: the change that it makes to a target, and how to undo that change.

    ``name`` is its entry point's name, and ``target_kind`` is the kind of target that it affects on its ``platform``,
    such as ``service``. A ``reversible`` fault is held in place for its duration and then reverted; any other fault,
    such as an eviction, is called momentary. ``replaces`` is True if the fault destroys objects that a controller then
    recreates.

    ``params`` documents the fault's parameters, and ``undo`` the fields of its undo data. Both map names to one-line
    descriptions. In ``params`` the value may instead be a ``Param`` with a type and limits. ``restores`` lists the
    fields that must have their original values after a revert. See `fault_options.py` for the optional attributes.
    """

    @property
    def name(self) -> str: ...

    @property
    def platform(self) -> str: ...

    @property
    def target_kind(self) -> str: ...

    @property
    def reversible(self) -> bool: ...

    @property
    def replaces(self) -> bool: ...

    @property
    def restores(self) -> tuple[str, ...]: ...

    @property
    def params(self) -> Params: ...

    @property
    def undo(self) -> Mapping[str, str]: ...

    @property
    def permissions(self) -> Sequence[Sequence[str]]:
        """The permissions that the fault needs, in a platform-specific format.

        On Kubernetes, each permission is ``(verb, API group, resource, subresource)``.
        """
        ...

    def blast_radius(self, fault: Fault) -> BlastRadius:
        """Return selectors for everything that the fault affects besides its target, or None if there is nothing.

        Those objects must opt in too.
        """
        ...

    def prepare(self, fault: Fault) -> Json | None:
        """Read the state needed to undo the fault, without changing anything.

        Raises:
            Refused: the target is gone, it is already in the state that the fault would cause, or a parameter is
                invalid.
        """
        ...

    def inject(self, fault: Fault, mark: Mark) -> None:
        """Inject the fault, without retrying.

        A reversible fault also stores ``mark``, the signed record used to revert it, on the target. Where possible, it
        makes the change and stores the mark in a single write.

        Raises:
            Refused: the platform refused, and nothing was changed.
            Unknown: the change may or may not have been applied.
        """
        ...

    def observe(self, fault: Fault) -> Evidence:
        """Check whether the fault is currently in effect. If it is, the result's ``holds`` is True."""
        ...

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        """Undo the fault. This method must be safe to call repeatedly and at any time.

        Restore only the fields that still have the values that the fault set.

        In the returned evidence, ``holds`` is True if no effect of the fault remains: the prior state is restored, the
        target is gone, or another writer has overwritten the fault's changes. Explain which case applies in ``detail``.
        """
        ...


def missing_members(plugin: object, protocol: type = FaultKind) -> list[str]:
    """Return the names of the protocol members that an object or class does not implement."""
    return [name for name in vars(protocol) if not name.startswith("_") and not hasattr(plugin, name)]


class Platform(Protocol):
    """A system that targets run on: Kubernetes, AWS or toxiproxy."""

    @property
    def name(self) -> str: ...

    def find(self, selector: Selector) -> Sequence[Target]:
        """Return all matching targets. Objects that cannot be parsed are skipped and logged."""
        ...

    def read(self, target: Target) -> Target | None:
        """Read the target's current state, including its owners' labels. Return None if it was deleted or replaced."""
        ...

    def health(self, target: Target, *, floors: bool = False) -> Health:
        """Return the health of the target's group.

        If ``floors`` is True, include the group's minimum size requirements, such as those set by PodDisruptionBudgets.
        """
        ...

    def identity(self, target: Target) -> Identity:
        """Return the identity and current time of the cluster, account or server that hosts the target."""
        ...

    def identities(self) -> Sequence[Identity]:
        """Return the identity of each connected system: the cluster, each account and region, or each server."""
        ...

    def marked(self, scopes: Collection[str] = ()) -> Iterable[tuple[Target, Mark | None]]:
        """Yield every target that is labelled as having an active fault.

        The search covers the configured scopes (namespaces, regions or servers), plus any given in ``scopes``.

        Each target is paired with its mark, the signed record of the fault. Marks that belong to other fleets are
        skipped. The remaining marks must be signed by this fleet for that exact target. If a mark is missing or fails
        this check, the target is paired with None. ``Target.facts["mark"]`` then holds the mark's unverified text
        (empty if the mark is missing).

        Raises:
            PlatformError: some targets could not be read. The readable ones have already been yielded.
        """
        ...

    def check(self, kinds: Sequence[FaultKind], selectors: Sequence[Selector] = ()) -> Iterable[Evidence]:
        """Test the connection, and the permissions that these faults and selectors need.

        Yield the result of each test. If a test fails, the result's ``detail`` field explains how to fix the problem.
        """
        ...


class AnnouncedScope(Guard, Protocol):
    """A guard that allows only the faults that were announced to the targets' owners before the run."""

    @property
    def names(self) -> Sequence[str]:
        """The names of the workloads whose owners were warned of a fault, for use in messages."""
        ...

    def includes(self, target: Target) -> bool:
        """Return True if a fault on this target or its workload was announced to the target's owners in advance."""
        ...


class ConfiguredMonkey(Value, dict=True):
    """A monkey from the configuration, with its plug-in and its platform.

    - ``name``: the monkey's name. ``use``: the plug-in's name.
    - ``selectors``: one for each kind of target.
    - ``hold``: the duration of a reversible fault.
    - ``dry_run``: this monkey only does dry runs.
    - ``approval``: how long a selected fault waits for approval; None if no approval is needed.
    - ``announce``: how long before a scheduled run the target owners are notified; None if they are not.
    - ``announced``: if set, the run may inject only these faults, which were announced to the target owners.
    - ``pace``: how often each group of targets receives a fault; None if the monkey does not set ``each_group``.
    - ``begun``: a target search that is already running. The ``search`` method waits for its result.
    - ``optional``: target kinds that a search may skip if they cannot be read.
    - ``only_in``: the only namespace that the faults may harm; empty if there is no such limit.
    - ``measures``: which workloads get test requests, and whether callers are restarted.
    - ``approved_restarts``: for an approved fault, the only callers that may be restarted; otherwise None.
    - ``only_targets``, ``required_probes``: for a retest, the IDs of its targets, and what ``Run`` must measure.
    - ``required_limits``: for a retest, the limits that its ``Run`` applies to the monkey's probes.
    - ``warnings``: shown before each injection, such as the failures that a retest cannot close.
    - ``waiver``: the limits that a person has waived for one command. The configuration never sets it.
    - ``reason``: why a person started the run, unless a request in the ledger records that.
    - ``skips_screening``: check even an ineligible target with all guards, so that every denial gets its remedy.
    - ``by_hand``: the monkey is a temporary one for a person's fault, so ``safety.by_hand`` applies.
    - ``is_attended``: the run belongs to a command such as `simian inject`, and must not outlive it.
    - ``only_checks``: a real run applies the guards, but records an allowed fault instead of injecting it.
    - ``needs_operator``: only `simian approve` can approve a fault, and the annotation does not count.
    - ``retest``: the failure that this scheduled run repeats at its owner's request, if any.
    - ``must_close``: the failures that its ``Run`` must close in order to pass.
    - ``awaited_fixes``: the failures that this scheduled run must not repeat, because their fixes are not running.
    """

    name: str
    use: str
    plugin: Monkey
    platform: Platform
    selectors: tuple[Selector, ...]
    hold: timedelta
    dry_run: bool = True
    approval: timedelta | None = None
    announce: timedelta | None = None
    announced: AnnouncedScope | None = None
    pace: Pace | None = None
    begun: Future[tuple[list[Target], list[str]]] | None = None
    optional: tuple[str, ...] = ()
    only_in: str = ""
    measures: MeasureOptions = MeasureOptions()
    approved_restarts: frozenset[str] | None = None
    only_targets: frozenset[str] = frozenset()
    required_probes: tuple[tuple[str, str], ...] = ()
    required_limits: tuple[RequiredLimits, ...] = ()
    warnings: tuple[str, ...] = ()
    waiver: Waiver | None = None
    skips_screening: bool = False
    reason: str = ""
    by_hand: bool = False
    is_attended: bool = False
    needs_operator: bool = False
    only_checks: bool = False
    retest: RequestedRetest | None = None
    must_close: tuple[tuple[str, str], ...] = ()
    awaited_fixes: tuple[AwaitedFix, ...] = ()

    @cached_property
    def group_pace(self) -> GroupPace:
        """The monkey's ``pace`` method, which returns how often a group is targeted.

        If the monkey has no such method, this is a function that returns None.
        """
        return group_pace_of(self.plugin)

    @cached_property
    def survey(self) -> Survey:
        """A function that reads the health of many groups, such as Deployments, in one call.

        It is the platform's ``survey`` method if there is one. Otherwise, it reads the groups one at a time.
        """
        return survey_of(self.platform)

    @cached_property
    def parts(self) -> Parts:
        """A function that splits a selector into one selector per namespace, region or server.

        If the platform has no ``parts`` method, the selector is not split.
        """
        return parts_of(self.platform)

    def find(self) -> list[Target]:
        """Return the distinct targets that the selectors match.

        Raises:
            PlatformError: the search failed in every namespace, region or server that one of the selectors covers.
        """
        return self.search()[0]

    def search(self, *, in_parallel: bool = False) -> tuple[list[Target], list[str]]:
        """Return the matching targets, and an error message for each unreadable namespace, region or server.

        ``in_parallel`` searches for all selectors concurrently, which is faster, but needs more memory.

        Raises:
            PlatformError: the search failed in every namespace, region or server that a required selector covers.
        """
        if self.begun:
            return self.begun.result()
        found: dict[str, Target] = {}
        gaps: list[str] = []
        searches: list[Callable[[], Sequence[Target]]] = [partial(self.platform.find, each) for each in self.selectors]
        if in_parallel:
            searches = [in_background(search).result for search in searches]
        for selector, search in zip(self.selectors, searches, strict=True):
            try:
                targets = search()
            except PlatformError as error:
                targets, missing = self._find_in_parts(selector, error)
                gaps += missing
            found |= {target.id: target for target in targets}
        return list(found.values()), list(dict.fromkeys(gaps))

    def _find_in_parts(self, selector: Selector, error: PlatformError) -> tuple[list[Target], list[str]]:
        """Search each namespace, region or server separately, after the combined search failed.

        Raises:
            PlatformError: all of the separate searches failed too, so the original ``error`` is re-raised.
        """
        parts = self.parts(selector)
        is_optional = selector.kind in self.optional and len(self.selectors) > 1
        if len(parts) < 2 and not is_optional:
            raise error

        def find(part: Selector) -> list[Target] | str:
            try:
                return list(self.platform.find(part))
            except PlatformError as failed:
                unchecked = f"{plural(part.kind)} were not checked: " if is_optional else ""
                return f"{', '.join(part.scopes)}: {unchecked}{failed}"

        with ThreadPoolExecutor(min(8, len(parts) or 1), "search") as pool:
            results = list(pool.map(find, parts))
        gaps = [result for result in results if isinstance(result, str)]
        if len(gaps) == len(parts) and not is_optional:
            raise error
        return [target for result in results if not isinstance(result, str) for target in result], gaps


class Notice(PublicValue):
    """A notification of one event. The one-line ``title`` and short ``body`` are plain text that needs no escaping.

    ``severity`` is ``info``, ``warning`` or ``error``. ``facts`` describes the event in machine-readable form, with the
    keys ``fleet``, ``phase``, ``run``, ``monkey``, ``target``, ``owners``, ``fault``, ``at`` (an ISO 8601 timestamp),
    ``actor``, ``dry_run`` and ``embedded``. A ``judged`` event adds ``explanation``, with the same keys as in
    ``--json`` output. A failed rollout also adds ``rollout``, which holds the same payload that is sent
    to the webhook configured in ``immune.hook``. A notification about a single workload's failure adds ``failure``,
    with its ``id``, ``run``, ``workload``, ``owners``, ``result`` and ``cause``. Those values are not escaped.

    ``key_lines`` are the lines of ``body`` to keep if it has to be shortened, the most important first.
    """

    title: str
    body: str
    severity: str
    facts: Json
    key_lines: tuple[str, ...] = ()


FIXED = "fixed"
"""The event that notifiers get when a failure is closed. It is derived, and is not a ``Phase`` of the ledger."""


class Notifier(Protocol):
    """Sends notifications. Its constructor receives the arguments under ``with`` in the configuration.

    Each notifier is called from a background thread, one call at a time. It may get a notification twice.
    """

    def send(self, notice: Notice) -> None:
        """Send the notification. Any exception counts as a failed delivery, which is retried."""
        ...


@runtime_checkable
class Checked(Protocol):
    """A notifier that can validate its arguments. Validation is slow, so it runs only when the agent starts."""

    def wrong(self) -> Sequence[tuple[str, str, str]]:
        """Return the configuration problems that prevent this notifier from sending.

        Each problem is a ``(key, message, suggestion)`` tuple, where ``key`` names the invalid setting in the
        notifier's ``with`` section.
        """
        ...
