"""Optional attributes that a fault kind may declare in addition to those of the `FaultKind` protocol.

They are read once, by ``FaultOptions.of``.
"""

from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Protocol, Self

from msgspec import field, to_builtins

from simian_army.core.evidence.packets import PacketCounters
from simian_army.core.evidence.pass_criteria import UNDECLARED, PassCriteria
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Target
from simian_army.core.model.params import ParamProblem, Params, find_blanks, find_problems
from simian_army.core.model.partial_drains import DrainedArea
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.overlaps import FleetProgress
from simian_army.core.model.targets import FAIL_OVER, SWEPT
from simian_army.core.plugins.protocols import FaultKind, Platform
from simian_army.core.util.conversion import convert
from simian_army.core.util.errors import Refused
from simian_army.core.util.text import span
from simian_army.core.util.values import LazyMapping, Value, replace

_ANY_TARGET = Target("", "", "", "", "", "", None, {})

# The values of ``FaultOptions.unavailable``, which declares what a fault makes unavailable.
#
# A fault may take down its target, nothing at all, or its blast radius (the other objects that it affects).
TARGET = "target"
NOBODY = "nobody"
BLAST_RADIUS = "blast_radius"

LONGEST_HOLD = timedelta(hours=12)
"""The longest hold or pause, so that a mistyped unit cannot leave a fault in place for days."""

NOTHING_TO_REVERT = "nothing to revert, because the fault is a one-time action"
"""The default ``without_agent`` text for momentary faults, such as an eviction."""

STAYS = "the fault stays active until you revert it or restart the agent"
"""The warning about what happens to an active fault if both the agent and the watchdog die.

Fault kinds that never end on their own use it as their ``without_agent`` attribute.
"""

type Permission = tuple[str, str, str, str]
"""A Kubernetes RBAC permission: verb, API group, resource and subresource."""


class EndsAlone(Protocol):
    """A fault kind that declares what happens to its faults if they are never reverted."""

    @property
    def alone(self) -> str:
        """A description of what happens to an active fault if both the agent and the watchdog are gone."""
        ...


class FaultOptions(Value):
    """The optional attributes of a fault kind, with their defaults.

    The first seven attributes belong to the ``FaultKind`` protocol. They are repeated here because some callers need to
    read them from a fault kind's class, before an instance can be created.

    Effects:

    - ``other_target_kinds``: target kinds in addition to ``target_kind``.
    - ``optional_target_kinds``: target kinds that a monkey searches for only if its ``select.kinds`` lists them.
    - ``permissions_by_kind``: on AWS, the entries of ``permissions`` that only one target kind needs, keyed by kind.
    - ``own_opt_in``: True if the fault needs its own opt-in label, such as ``simian-army/chaos.db-failover``.
    - ``unavailable``: what the fault makes unavailable: the ``target``, ``nobody``, or everything in its
      ``blast_radius``. Faults with any other value are denied.
    - ``unavailable_for``: a method that returns ``unavailable`` for one fault, if the value depends on its parameters.
    - ``most_unavailable``: a method that returns how many pods or instances become unavailable in each affected
      workload. Default: all. The method can read the blast radius from ``Fault.others``.
    - ``irreversible_because``: a method that returns why a reversible fault has effects that its revert cannot undo, or
      an empty string. It is called first with a target from a listing, and again once ``Fault.others`` is set.
    - ``only_removes_pods``: True if the fault makes pods unavailable only by evicting or deleting them, so the run
      fails if a remaining pod crashes. By default, the pods that the fault makes unavailable are expected to restart.
    - ``removed_pods``: a method that returns the pods that the fault evicts or deletes, or the workload that loses
      them, so that the ``data-loss`` guard can check their volumes. It can read the blast radius from ``Fault.others``.
    - ``killed_container``: a method that returns the container that a prepared fault kills once. Any other restart in
      the pod is then a crash.
    - ``replaces_pods``: True if the fault makes a controller replace its target pod, or its target workload's pods, so
      the ``preemption`` guard checks that the new pods have room.
    - ``is_partial``: a method that returns whether a drain evicts only the pods that the guards allow. Ignored unless
      the fault kind is built in.
    - ``drained_area``: a method that returns the nodes of such a drain.
    - ``shifts_zone``: True if the fault shifts traffic away from a zone, whose members then count as stopped by it.
    - ``needs_journey``: True if the fault stops all pods of its target workload, with the consent of a journey and of
      the fault's own label on that workload. These lift its minimums. Ignored unless the fault kind is built in.
    - ``degrades``: True if the fault impairs the workloads in its blast radius without making them unavailable. Their
      recovery is still checked.
    - ``affects_daemonset_pod``: a method that returns whether the fault also affects a given DaemonSet pod in its blast
      radius. Default: no.
    - ``unsuitable_because``: a method that returns why the fault does not apply to a target, judging by the target's
      own data, or an empty string.
    - ``always_denied_because``: a method that returns why no label or setting could allow a fault, or an empty string.
      It may read from the platform. Its reason replaces the guards' denials, whose advice would not help.
    - ``check_params``: a static or class method that raises ``Refused`` if the parameters conflict. It is called with a
      placeholder target when the configuration is loaded.
    - ``warnings``: a method that returns warnings to show before the fault is allowed, one short sentence each. It is
      called after ``prepare`` and may also read from the platform. Default: no warnings.
    - ``likely_typos``: a class method that yields a problem for each valid but doubtful parameter. `simian inject` and
      the console refuse such a value. In a file, which may be older than the check, it gets a warning.
    - ``pass_criteria``: a method that returns which workloads the fault tests, and what shows that one felt it. It must
      not read from the platform. Default: every workload that has to recover is tested.
    - ``applied_params``: a method that returns the values that a prepared fault chose for its parameters, such as the
      default container. Retests are compared by these values, and messages show them.
    - ``read_counters``: for a fault with injector pods, a method that returns whose packets it has affected so far.
      Those workloads and the known callers can deny the fault by opting out.
    - ``affects_callers``: True if the fault delays or breaks its callers' requests, so that their opt-out denies it.
    - ``is_latency``: True if the fault's opt-in label is ``simian-army/latency``, rather than ``simian-army/chaos``.
    - ``takes_service_down``: a method that returns whether the parameters are meant to make requests to the target's
      own Service fail, so that `simian inject` measures only its callers. It is called with a placeholder target.
    - ``milder_params``: a method that returns parameters to suggest if the guards deny the fault with its defaults.
    - ``uses_proxy_pods``: True if the fault kind is also a ``ProxyPodFault``.

    Lifecycle:

    - ``effect_delay``: a method that returns how many seconds the target may take to shut down before the effect shows.
    - ``effect_takes``: a method that returns how many seconds the platform may take to carry out a momentary fault.
      The groups' recovery limit is extended by this time. The engine polls ``observe`` in the background until the
      operation finishes or the time is up. Another process may take over the polling, using the result of ``prepare``.
    - ``detection_takes``: a method that returns how many seconds the platform may take to notice the fault, and to
      begin the recovery. The groups' recovery limit is extended by this time.
    - ``revert_takes``: how many seconds clients may still see the fault after its revert starts. The agent starts the
      revert this long before the deadline.
    - ``cleanup_takes``: for a fault that ends on time without a revert, how many seconds the revert may need to remove
      its leftovers. The watchdog waits this much longer for a running agent.
    - ``target_replaces``: True if the target recreates whatever a momentary fault destroys. For example, a restarted
      Deployment recreates its pods.
    - ``hides_target``: True if listings omit the target while the fault is active.
    - ``other_marked_kinds``: the kinds of object that the fault marks in addition to its target.
    - ``confirm``: a method that the agent calls about every 10 s while an active fault is allowed to continue. It is
      a heartbeat, so that helpers such as proxy pods can end the fault if the calls stop. A failed call does not end
      the fault.
    - ``ends_because``: a method that returns why an active fault must end now, or an empty string. It is called
      whenever the target's opt-in is rechecked. If it raises ``PlatformError``, the target's opt-in is treated as
      unverified.
    - ``observe_recovery``: a method that returns ``Evidence`` of whether the target has recovered from the fault, in
      addition to its group. It sets ``under_way`` while the target is up, but has yet to show that it stays up.
    - ``ends_with_effect``: True if a reversible fault is over once it takes effect, so ``hold`` is only a time limit.
    - ``shortest_hold``: the fault's minimum duration. A shorter ``hold`` in a configuration or game day is an error.
    - ``longest_hold``: the fault's maximum duration, which is checked in the same way.
    - ``overrun``: for a fault that a revert cannot reliably stop, how long after its deadline it ends at the latest.
      Until then, the revert may stay ``under_way``. `simian halt` prints that time.
    - ``default_hold``: the duration if no ``hold`` is given, if it is shorter than the usual default.
    - ``without_agent``: what happens to an active fault if both the agent and the watchdog are gone.
    - ``restore``: a method that ends the effect, but leaves the fault's helpers for ``revert`` (see ``TwoStepRevert``).
    - ``revert_all``: a method that reverts many faults in one scope with fewer requests than reverting each. It returns
      one ``Evidence`` per fault, in order, within 30 s, and sets ``under_way`` for any that it has not attempted yet.

    Resilience tests, which only the built-in ``test-pod`` kind runs (see ``extensions/resilience/runs.py``):

    - ``is_test``: True if the fault runs tests on an extra pod and harms no existing one. A test needs the workload's
      own ``simian-army/resilience`` label, counts only towards ``resilience.concurrent``, skips the ``faults_only``
      guards, and ends with a report instead of a recovery check. Ignored unless the fault kind is built in.
    - ``plan_tests``: a method that returns the tests that would run.
    - ``run_tests``: a method that runs them, in a separate thread, while the fault is active.

    Kubernetes permissions, each a list of (verb, API group, resource, subresource) like ``permissions``:

    - ``revert_permissions``: the permissions that a revert needs. The watchdog gets only these. Default: all.
    - ``cluster_permissions``: the permissions needed cluster-wide, because the fault reaches beyond the configured
      namespaces.
    - ``optional_permissions``: those of ``permissions`` without which the fault still runs. `simian check` reports a
      missing one, but does not fail.
    - ``fallback_permissions``: those of ``revert_permissions`` that are used only if the fault goes wrong. The
      conformance suite cannot cause that, so it counts them as used.
    """

    platform: str = ""
    target_kind: str = ""
    reversible: bool = False
    params: Params = field(default_factory=dict)
    undo: Mapping[str, str] = field(default_factory=dict)
    restores: Sequence[str] = ()
    permissions: Sequence[Sequence[str]] = ()
    other_target_kinds: Sequence[str] = ()
    optional_target_kinds: Sequence[str] = ()
    permissions_by_kind: Mapping[str, Sequence[Sequence[str]]] = field(default_factory=dict)
    own_opt_in: bool = False
    unavailable: str = TARGET
    unavailable_for: Callable[[Fault], str] | None = None
    most_unavailable: Callable[[Fault], int] | None = None
    irreversible_because: Callable[[Fault], str] | None = None
    only_removes_pods: bool = False
    is_partial: Callable[[Fault], bool] | None = None
    drained_area: Callable[[Fault], DrainedArea] | None = None
    degrades: bool = False
    affects_daemonset_pod: Callable[[Fault, Target], bool] | None = None
    unsuitable_because: Callable[[Fault], str] | None = None
    check_params: Callable[[Fault], object] | None = None
    warnings: Callable[[Fault], Sequence[str]] | None = None
    likely_typos: Callable[[Fault], Iterable[ParamProblem]] | None = None
    pass_criteria: Callable[[Fault], PassCriteria] | None = None
    applied_params: Callable[[Fault], Json] | None = None
    read_counters: Callable[[Fault], PacketCounters] | None = None
    affects_callers: bool = False
    uses_proxy_pods: bool = False
    effect_delay: Callable[[Fault], float] | None = None
    effect_takes: Callable[[Fault], float] | None = None
    revert_takes: float = 0.0
    cleanup_takes: float = 0.0
    target_replaces: bool = False
    hides_target: bool = False
    other_marked_kinds: Sequence[str] = ()
    confirm: Callable[[Fault], None] | None = None
    ends_because: Callable[[Fault], str] | None = None
    shortest_hold: timedelta = timedelta(0)
    default_hold: timedelta = timedelta.max
    without_agent: str = ""
    restore: Callable[[Fault, Mark], Evidence] | None = None
    revert_all: Callable[[Sequence[tuple[Fault, Mark]]], Sequence[Evidence]] | None = None
    is_test: bool = False
    plan_tests: Callable[[Fault], ResilienceReport] | None = None
    run_tests: Callable[[Fault, Mark, FleetProgress], None] | None = None
    revert_permissions: Sequence[Sequence[str]] | None = None
    cluster_permissions: Sequence[Sequence[str]] = ()
    optional_permissions: Sequence[Sequence[str]] = ()
    fallback_permissions: Sequence[Sequence[str]] = ()
    observe_recovery: Callable[[Fault], Evidence] | None = None
    longest_hold: timedelta = timedelta.max
    overrun: timedelta = timedelta(0)
    is_latency: bool = False
    takes_service_down: Callable[[Fault], bool] | None = None
    ends_with_effect: bool = False
    detection_takes: Callable[[Fault], float] | None = None
    always_denied_because: Callable[[Fault], str] | None = None
    milder_params: Callable[[Fault], Json] | None = None
    replaces_pods: bool = False
    killed_container: Callable[[Fault], str] | None = None
    shifts_zone: bool = False
    removed_pods: Callable[[Fault], Sequence[Target]] | None = None
    needs_journey: bool = False

    @classmethod
    def of(cls, kind: object, *, is_built_in: bool = False) -> FaultOptions:
        """Collect the options that a fault kind (an instance or a class) declares, using defaults for the rest.

        All other code reads the options from the result, never from the fault kind itself. ``is_test``,
        ``is_partial`` and ``needs_journey`` relax safety limits, so they are read only if ``is_built_in`` is True.
        """
        declared = {name: getattr(kind, name) for name in _NAMES if hasattr(kind, name)}
        if "unavailable" in declared:
            declared["unavailable"] = str(declared["unavailable"])
        if not is_built_in:
            declared.pop("is_test", None)
            declared.pop("is_partial", None)
            declared.pop("needs_journey", None)
        return cls(**declared)

    @property
    def target_kinds(self) -> tuple[str, ...]:
        """The target kinds that the fault affects."""
        return (*self.usual_target_kinds, *map(str, self.optional_target_kinds))

    @property
    def usual_target_kinds(self) -> tuple[str, ...]:
        """The target kinds that a monkey searches for by default."""
        return (str(self.target_kind), *map(str, self.other_target_kinds))

    @property
    def marked_kinds(self) -> tuple[str, ...]:
        """The kinds of object that may carry the fault's mark, the signed record that is used to revert it."""
        return (*(() if self.run_tests else self.target_kinds), *map(str, self.other_marked_kinds))

    @property
    def use(self) -> str:
        """The kind of monkey whose label `simian inject` requires. If that label is disabled, nothing may inject it."""
        return "latency" if self.is_latency else "chaos"

    @property
    def has_hold(self) -> bool:
        """True if the fault lasts for its monkey's ``hold``, unlike an eviction or a resilience test."""
        return self.reversible and not self.is_test

    def find_param_problems(self, kind: str, params: Json, *, allow_unknown: bool = False) -> Iterator[ParamProblem]:
        """Yield the problems with a fault's parameters that can be detected without a target."""
        problems: list[ParamProblem] = []
        if isinstance(self.params, Mapping):
            known = {name: value for name, value in params.items() if name in self.params}
            problems = list(find_blanks(kind, self.params, params))
            problems = problems or list(find_problems(kind, self.params, known if allow_unknown else params))
        yield from problems
        if self.check_params and not problems:
            try:
                self.check_params(Fault(kind, _ANY_TARGET, dict(params)))
            except Refused as error:
                yield ParamProblem("", str(error), f"run `simian plugins {kind}` to list the parameters")

    def find_likely_typos(self, kind: str, params: Json) -> Sequence[ParamProblem]:
        """Return the valid parameters that probably do not mean what their author intended."""
        return tuple(self.likely_typos(Fault(kind, _ANY_TARGET, dict(params)))) if self.likely_typos else ()

    def find_hold_problems(self, kind: str, hold: timedelta) -> Iterator[ParamProblem]:
        """Yield a problem if the fault's duration (``hold``) is too short or too long for this fault kind."""
        if hold < self.shortest_hold:
            text = f"{kind} requires a duration (`hold`) of at least {span(self.shortest_hold)}, not {span(hold)}"
            yield ParamProblem("hold", text, "increase `hold`")
        if hold > self.longest_hold:
            text = f"{kind} allows a duration (`hold`) of at most {span(self.longest_hold)}, not {span(hold)}"
            yield ParamProblem("hold", text, "reduce `hold`")

    @property
    def has_callers(self) -> bool:
        """True if the fault's targets may have callers in Kubernetes, which can get test requests."""
        return self.platform == "kubernetes" or self.target_kind in FAIL_OVER

    def stops_service(self, kind: str, params: Json) -> bool:
        """Return True if these valid parameters are meant to make requests to the target's own Service fail."""
        return self.takes_service_down is not None and self.takes_service_down(Fault(kind, _ANY_TARGET, dict(params)))

    def stopped_by(self, fault: Fault) -> str:
        """Return which resources become unavailable during this fault.

        The result is ``TARGET`` (only the target), ``BLAST_RADIUS`` (everything that the fault affects) or ``NOBODY``
        (nothing). Values supplied by plug-ins are not validated here.
        """
        return str(self.unavailable if self.unavailable_for is None else self.unavailable_for(fault))

    def leaves_pods(self, fault: Fault) -> bool:
        """Return True for a partial drain, which leaves the pods that a guard denies running."""
        return self.is_partial is not None and self.is_partial(fault)

    def disturbs_reach(self, fault: Fault) -> bool:
        """Return True if the fault takes down or degrades workloads beyond its target, such as those on a node.

        If so, the run must check that those workloads recover.
        """
        return self.stopped_by(fault) == BLAST_RADIUS or self.degrades is True

    def most_stopped(self, fault: Fault) -> int | None:
        """Return the maximum number of pods or instances that the fault takes down in each affected workload.

        Return None if the fault kind declares no limit. Every affected pod or instance is then assumed to go down.
        """
        return None if self.most_unavailable is None else int(self.most_unavailable(fault))

    def warnings_for(self, fault: Fault) -> tuple[str, ...]:
        """Return the warnings for a prepared fault."""
        typos = [f"{typo.text}; {typo.hint}" for typo in self.find_likely_typos(fault.kind, fault.params)]
        return (*typos, *(self.warnings(fault) if self.warnings else ()))

    def mark_swept(self, fault: Fault, others: Sequence[Target]) -> list[Target]:
        """Flag the DaemonSet pods that this fault harms. Without the flag, a DaemonSet pod is assumed to be unharmed.

        ``others`` lists the objects in the fault's blast radius, such as the pods on a node. The result is a copy of
        that list, in which the harmed DaemonSet pods have ``facts[SWEPT]`` set.
        """
        if self.affects_daemonset_pod is None:
            return list(others)
        return [
            replace(other, facts={**other.facts, SWEPT: True}) if self.affects_daemonset_pod(fault, other) else other
            for other in others
        ]

    def permissions_on(self, kinds: Collection[str]) -> list[Sequence[str]]:
        """Return the permissions that the fault needs if it is used only on these kinds of target."""
        unused = [each for kind, own in self.permissions_by_kind.items() if kind not in kinds for each in own]
        return [permission for permission in self.permissions if permission not in unused]

    def granted(self) -> tuple[Permission, ...]:
        """Return all permissions that the fault needs."""
        return _permissions(self.permissions)

    def granted_optionally(self) -> tuple[Permission, ...]:
        """Return the permissions without which the fault still runs."""
        return _permissions(self.optional_permissions)

    def granted_to_revert(self) -> tuple[Permission, ...]:
        """Return the permissions that a revert needs. A fault that cannot be reverted needs none."""
        if not self.reversible:
            return ()
        return _permissions(self.permissions if self.revert_permissions is None else self.revert_permissions)

    def granted_everywhere(self) -> tuple[Permission, ...]:
        """Return the permissions that the fault needs cluster-wide, not just in the configured namespaces."""
        return _permissions(self.cluster_permissions)


_NAMES = FaultOptions.__struct_fields__


class FaultKinds(Mapping[str, FaultKind]):
    """The fault kinds by name, with their options and the platforms that they act on.

    ``built_in`` contains the names of the kinds that Simian Army's own package provides.
    """

    def __init__(
        self,
        kinds: Mapping[str, FaultKind],
        platforms: Mapping[str, Platform] | None = None,
        built_in: Container[str] = (),
    ) -> None:
        self._kinds = kinds
        self.platforms = platforms or {}
        self.built_in = built_in
        self.options: Mapping[str, FaultOptions] = LazyMapping(
            kinds, lambda name: FaultOptions.of(kinds[name], is_built_in=name in built_in)
        )

    def __getitem__(self, name: str) -> FaultKind:
        return self._kinds[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._kinds)

    def __len__(self) -> int:
        return len(self._kinds)

    def is_test(self, name: str) -> bool:
        """Return True if the fault kind is available and runs resilience tests."""
        options = self.options.get(name)
        return options is not None and options.is_test

    def criteria(self, fault: Fault) -> PassCriteria:
        """Return a fault's pass criteria. If its kind fails to declare them, the fault cannot pass."""
        options = self.options.get(fault.kind)
        if options is None or options.pass_criteria is None:
            return UNDECLARED
        try:
            return convert(to_builtins(options.pass_criteria(fault)), PassCriteria)
        except Exception as error:  # noqa: BLE001 - a plug-in may raise anything, and its fault still needs an outcome
            return PassCriteria(if_unfelt="inconclusive", advice=f"fix the `pass_criteria` of {fault.kind}: {error}")

    def classify(self, fault: Fault) -> Fault:
        """Return the fault with ``is_test`` set to the value that its kind declares."""
        is_test = self.is_test(fault.kind)
        return fault if fault.is_test is is_test else replace(fault, is_test=is_test)

    def load_all(self) -> Self:
        """Load every fault kind and its options now, instead of on first use.

        Loading them later is risky. An upgrade may have replaced the modules on disk, and an error in one fault kind
        could surface while other faults are being reverted.
        """
        list(self.options.values())
        return self


def _permissions(declared: Sequence[Sequence[str]]) -> tuple[Permission, ...]:
    found = (tuple(map(str, permission)) for permission in declared)
    return tuple((verb, group, resource, subresource) for verb, group, resource, subresource in found)
