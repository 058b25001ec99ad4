"""Create the built-in and plug-in guards (the safety checks that can deny a fault) from the configuration."""

import os
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, cast
from zoneinfo import ZoneInfo

from simian_army.app.cluster import KUBERNETES, kubernetes_of
from simian_army.app.limits import budget_guard, segments
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Target
from simian_army.core.model.journeys import JourneyReach
from simian_army.core.model.proxy_faults import RESTART_FAULT, RESTART_USE
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.plugins.discovery import CONFORMITY, describe_error, installed, pick
from simian_army.core.plugins.protocols import ConfiguredMonkey, Guard, Monkey, Platform
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.values import LazyMapping, Value, replace
from simian_army.engine.conformity.pod_monkeys import matcher_of
from simian_army.engine.decisions.guards import MissingGuard, ThirdPartyGuard
from simian_army.platforms.kubernetes.api.settings import own_namespace
from simian_army.safety.blackout import BlackoutGuard
from simian_army.safety.blast_radius import BlastRadiusGuard
from simian_army.safety.budget import BudgetGuard
from simian_army.safety.by_hand import ByHandGuard
from simian_army.safety.callers import CallersGuard
from simian_army.safety.conformity import ConformityGuard, RuleChecker
from simian_army.safety.controlled import ControlledGuard
from simian_army.safety.data_loss import DataLossGuard
from simian_army.safety.halt import HaltGuard
from simian_army.safety.identity import IdentityGuard
from simian_army.safety.irreversible import IrreversibleGuard, Reversibility
from simian_army.safety.min_age import MinAgeGuard
from simian_army.safety.myself import MyselfGuard, OwnTask
from simian_army.safety.nodes import NodesGuard
from simian_army.safety.opt_in import FleetFaults, ForeignLabel, OptInGuard, ScheduledFault
from simian_army.safety.outage import OutageGuard
from simian_army.safety.policies import PoliciesGuard
from simian_army.safety.preemption import PreemptionGuard
from simian_army.safety.probes_guard import ProbesGuard
from simian_army.safety.protected import ProtectedGuard
from simian_army.safety.quorum import QuorumGuard, SparedMembers
from simian_army.safety.recovery import RecoveryGuard
from simian_army.safety.resilience import OverlapGuard
from simian_army.safety.segment import SegmentGuard, ZoneGuard
from simian_army.safety.selected import SelectGuard, SelectQueries, lasting_exclusion
from simian_army.safety.skew import SkewGuard
from simian_army.safety.spare_on import SpareOnGuard
from simian_army.safety.stuck import StuckGuard
from simian_army.safety.webhooks import WebhooksGuard

if TYPE_CHECKING:
    from simian_army.app.context import Context
    from simian_army.config.safety import GuardPlugin, Safety
    from simian_army.config.schema import Settings
    from simian_army.monkeys.conformity import ConformityMonkey


class GuardInputs(Value):
    """Everything needed to build the guards.

    The ``blackouts`` and ``probes`` guards are built in advance, because other components use them too.
    The ``overlap`` guard needs the ``context`` for its ledger.
    """

    settings: Settings
    kinds: FaultKinds
    blackouts: BlackoutGuard
    probes: ProbesGuard | None
    platforms: Mapping[str, Platform]
    monkeys: Mapping[str, ConfiguredMonkey]
    context: Context | None = None
    find_journeys: Callable[[], Sequence[JourneyReach]] = tuple

    @property
    def safety(self) -> Safety:
        """The ``safety`` section of the configuration."""
        return self.settings.safety

    @property
    def own_opt_in(self) -> Mapping[str, bool]:
        """Maps each fault kind to whether it requires its own opt-in label."""
        return LazyMapping(self.kinds, lambda name: bool(self.kinds.options[name].own_opt_in))

    @property
    def has_cluster(self) -> bool:
        """True if the Kubernetes platform is configured."""
        return self.settings.platforms.kubernetes is not None

    @property
    def only_proxies(self) -> bool:
        """True if toxiproxy is the only configured platform.

        Several guards are then unnecessary, because a proxy has no labels or age, and is never part of Simian Army
        itself.
        """
        return self.settings.platforms.given.keys() == {"toxiproxy"}


BUILT_IN: Mapping[type[Guard], Callable[[GuardInputs], Guard | None]] = {
    OptInGuard: lambda given: OptInGuard(
        _opted_in_by_name(given.settings), _consent_labels(given.safety), given.own_opt_in, _fleet_faults(given)
    ),
    ByHandGuard: lambda given: ByHandGuard(given.safety.by_hand_limits) if given.safety.by_hand else None,
    SpareOnGuard: lambda given: None if given.only_proxies else SpareOnGuard(ZoneInfo(given.settings.timezone)),
    ProtectedGuard: lambda given: _protected_guard(given.settings) if given.has_cluster else None,
    MinAgeGuard: lambda given: None if given.only_proxies else MinAgeGuard(given.safety.min_age),
    SelectGuard: lambda given: _select_guard(given.settings),
    MyselfGuard: lambda given: None if given.only_proxies else _myself_guard(given.settings),
    ControlledGuard: lambda given: ControlledGuard() if given.has_cluster else None,
    IrreversibleGuard: lambda given: _irreversible_guard(given.safety, given.kinds),
    BlackoutGuard: lambda given: None if given.only_proxies and not given.blackouts.windows else given.blackouts,
    BudgetGuard: lambda given: budget_guard(given.settings),
    BlastRadiusGuard: lambda given: _blast_radius_guard(given),  # noqa: PLW0108 - the function is defined below
    DataLossGuard: lambda given: _data_loss_guard(given) if given.has_cluster else None,
    OutageGuard: lambda given: OutageGuard(_outage_kinds(given.kinds)) if given.has_cluster else None,
    PreemptionGuard: lambda given: _preemption_guard(given) if given.has_cluster else None,
    CallersGuard: lambda given: _callers_guard(given.settings) if given.has_cluster else None,
    IdentityGuard: lambda given: _identity_guard(given.settings),
    SkewGuard: lambda _: SkewGuard(),
    WebhooksGuard: lambda given: _webhooks_guard(given.safety, given.platforms) if given.has_cluster else None,
    StuckGuard: lambda given: StuckGuard(given.safety.max_stuck),
    HaltGuard: lambda _: HaltGuard(),
    QuorumGuard: lambda given: _quorum_guard(given.safety, given.kinds),
    NodesGuard: lambda given: NodesGuard(given.safety.max_nodes_down_percent) if given.has_cluster else None,
    ProbesGuard: lambda given: given.probes,
    RecoveryGuard: lambda _: RecoveryGuard(),
    OverlapGuard: lambda given: _overlap_guard(given) if given.has_cluster else None,
    SegmentGuard: lambda given: SegmentGuard(found) if (found := segments(given.settings)) else None,
    ZoneGuard: lambda given: ZoneGuard(found) if (found := segments(given.settings)) else None,
    ConformityGuard: lambda given: _conformity_guard(given.settings, given.platforms, given.monkeys),
    PoliciesGuard: lambda given: _policies_guard(given.safety, given.platforms),
}
"""Every built-in guard with its factory, in the order in which guards are evaluated and shown.

A factory returns None if the configuration does not need its guard.
"""


def all_guards(inputs: GuardInputs) -> list[Guard]:
    """Return the built-in guards, followed by the plug-in guards.

    A plug-in that fails to load is replaced by a guard that denies every fault.
    """
    built_in = [guard for create in BUILT_IN.values() if (guard := create(inputs))]
    return [*built_in, *map(_load_guard, inputs.safety.guards)]


def configured_identities(settings: Settings) -> dict[str, frozenset[str]]:
    """Return where each platform may inject faults: the configured cluster UID, AWS accounts or toxiproxy endpoints."""
    platforms = settings.platforms
    return {
        "kubernetes": frozenset({platforms.kubernetes.cluster_uid} - {""} if platforms.kubernetes else ()),
        "aws": frozenset(platforms.aws.accounts if platforms.aws else ()),
        "toxiproxy": frozenset(platforms.toxiproxy.endpoints if platforms.toxiproxy else ()),
    }


def _consent_labels(safety: Safety) -> tuple[ForeignLabel, ...]:
    """Return the third-party labels and annotations that also opt a target in to faults (``safety.opt_in.also``)."""
    return tuple(
        ForeignLabel(label.key, label.value, label.faults, bool(label.annotation), label.on_workload)
        for label in safety.opt_in.also
    )


def _fleet_faults(given: GuardInputs) -> FleetFaults:
    kinds = given.kinds

    def delays(name: str) -> bool:
        # The latency monkey ran plug-ins' faults before they could declare `is_latency`.
        options = kinds.options[name]
        return options.is_latency or (name not in kinds.built_in and "latency" in options.params)

    scheduled = defaultdict[str, list[ScheduledFault]](list)
    for monkey in given.monkeys.values():
        faults = scheduled[monkey.platform.name]
        for selector in monkey.selectors:
            faults += [ScheduledFault(monkey.use, kind, selector.scopes) for kind in monkey.plugin.needs.faults]
        if monkey.measures.restart_callers:
            faults.append(ScheduledFault(RESTART_USE, RESTART_FAULT, ("*",)))
    uses = LazyMapping(kinds, lambda name: kinds.options[name].use)
    platforms = LazyMapping(kinds, lambda name: kinds.options[name].platform)
    configured_uses = tuple(monkey.use for monkey in given.settings.monkeys)
    removes_pods = LazyMapping(kinds, lambda name: kinds.options[name].removed_pods is not None)
    are_outages = _outage_kinds(kinds)
    return FleetFaults(
        uses, LazyMapping(kinds, delays), dict(scheduled), platforms, configured_uses, removes_pods, are_outages
    )


def _outage_kinds(kinds: FaultKinds) -> Mapping[str, bool]:
    return LazyMapping(kinds, lambda name: kinds.options[name].needs_journey)


def _opted_in_by_name(settings: Settings) -> dict[str, tuple[str, ...]]:
    """Return the name patterns of opted-in targets, for platforms without labels."""
    toxiproxy = settings.platforms.toxiproxy
    return {"toxiproxy": toxiproxy.opt_in} if toxiproxy else {}


def _protected_guard(settings: Settings) -> ProtectedGuard:
    return ProtectedGuard(settings.safety.protected, is_personal=settings.personal is not None)


def _blast_radius_guard(given: GuardInputs) -> BlastRadiusGuard:
    safety = given.safety
    return BlastRadiusGuard(safety.protected, _consent_labels(safety), given.own_opt_in, _fleet_faults(given))


def _data_loss_guard(given: GuardInputs) -> DataLossGuard:
    return DataLossGuard(given.kinds.options, _blast_radius_guard(given))


def _preemption_guard(given: GuardInputs) -> PreemptionGuard:
    kubernetes = given.settings.platforms.kubernetes
    needs_loads = kubernetes is not None and kubernetes.read_all_namespaces
    return PreemptionGuard(_blast_radius_guard(given), needs_loads)


def _callers_guard(settings: Settings) -> CallersGuard:
    return CallersGuard(SpareOnGuard(ZoneInfo(settings.timezone)))


def _select_guard(settings: Settings) -> SelectGuard | None:
    """Return the `select` guard, which checks selector conditions such as annotations and minimum age.

    Return None if no monkey has such a condition.
    """
    needed = {name: query for name, query in _select_queries(settings).items() if query != SelectQueries()}
    return SelectGuard(needed) if needed else None


def _select_queries(settings: Settings) -> dict[str, SelectQueries]:
    return {monkey.name: monkey.select.as_value(SelectQueries) for monkey in settings.monkeys}


def _myself_guard(settings: Settings) -> MyselfGuard:
    pod_uid, node, instance = (os.environ.get(f"SIMIAN_{name}", "") for name in ("POD_UID", "NODE", "INSTANCE"))
    # a PostgreSQL URL may have several hosts, including in its parameters
    words = settings.ledger.get_secret_value().lower().translate(str.maketrans("/@:,?&=", " " * 7)).split()
    hosts = frozenset(word for word in words if ".rds." in word)
    return MyselfGuard(pod_uid, own_namespace(), node, instance, hosts, OwnTask(os.environ, SystemClock()))


def _irreversible_guard(safety: Safety, kinds: FaultKinds) -> IrreversibleGuard:
    def reversibility(name: str) -> Reversibility:
        kind = kinds[name]
        options = kinds.options[name]
        recreates = options.target_replaces is True
        return Reversibility(kind.reversible, kind.replaces, recreates, options.irreversible_because)

    return IrreversibleGuard(LazyMapping(kinds, reversibility), frozenset(safety.allow_irreversible))


def _identity_guard(settings: Settings) -> IdentityGuard:
    kubernetes = settings.platforms.kubernetes
    aws = settings.platforms.aws
    servers = {"kubernetes": kubernetes.server} if kubernetes and kubernetes.server else {}
    regions = {"aws": frozenset(aws.regions)} if aws else {}
    return IdentityGuard(configured_identities(settings), servers, regions)


def _webhooks_guard(safety: Safety, platforms: Mapping[str, Platform]) -> WebhooksGuard:
    """Return the `webhooks` guard. It has no effect unless ``protect_webhooks`` is set and a cluster is configured."""
    kubernetes = kubernetes_of(platforms)
    if not safety.protect_webhooks or kubernetes is None:
        return WebhooksGuard()
    return WebhooksGuard(kubernetes.extensions)


def _quorum_guard(safety: Safety, kinds: FaultKinds) -> QuorumGuard:
    quorum = safety.quorum
    stops = LazyMapping(kinds, lambda name: kinds.options[name].unavailable)
    stops_by = LazyMapping(kinds, lambda name: kinds.options[name].stopped_by)
    spared = SparedMembers.of(quorum.spare.labels, ordinal_zero=quorum.spare.ordinal_zero)
    return QuorumGuard(
        stops, quorum.keep, quorum.spare_lone, quorum.whole, spared, stops_by, safety.budget.at_least_one
    )


def _overlap_guard(given: GuardInputs) -> OverlapGuard | None:
    """Return the `overlap` guard, or None if no monkey runs resilience tests."""
    runs_tests = any(TEST_POD in monkey.plugin.needs.faults for monkey in given.monkeys.values())
    if not (runs_tests and given.context and (kubernetes := kubernetes_of(given.platforms))):
        return None
    # Imported here, because it loads the test planner, which other fleets never need.
    from simian_army.app.resilience.footprints import Footprints

    return OverlapGuard(Footprints(kubernetes, given.context).read)


def _load_guard(section: GuardPlugin) -> Guard:
    plugin = installed("guard").get(section.use)
    if plugin is None or plugin.make is None:
        return MissingGuard(section.use, plugin.error if plugin else "the plug-in is not installed")
    try:
        return ThirdPartyGuard(section.use, partial(plugin.make, **section.with_))
    except Exception as error:  # noqa: BLE001 - whatever a plug-in raises, held faults must still be reverted
        return MissingGuard(section.use, describe_error(error))


def _policies_guard(safety: Safety, platforms: Mapping[str, Platform]) -> PoliciesGuard | None:
    """Return the `policies` guard, or None if ``safety.policies`` is empty or no cluster is configured."""
    kubernetes = kubernetes_of(platforms)
    if not safety.policies or kubernetes is None:
        return None

    results = frozenset({"fail", "warn"} if safety.policy_warnings else {"fail"})
    return PoliciesGuard(kubernetes.policy_results(safety.policies, results))


def _conformity_guard(
    settings: Settings, platforms: Mapping[str, Platform], monkeys: Mapping[str, ConfiguredMonkey]
) -> ConformityGuard | None:
    """Return the `conformity` guard, or None if the configuration does not require any conformity rules.

    The guard honours the rule exemptions that are configured for the monkeys in ``monkeys``.
    """
    if not (required := settings.safety.conformity):
        return None

    queries = _select_queries(settings)
    plugin = cast("ConformityMonkey", pick("monkey", CONFORMITY).create_monkey({"rules": required}, KUBERNETES))

    def selecting(target: Target) -> list[Monkey]:
        exempting = (
            each for each in monkeys.values() if isinstance(each.plugin, type(plugin)) and each.plugin.exemptions
        )
        return [monkey.plugin for monkey in exempting if _selects(monkey, queries[monkey.name], target)]

    check = plugin.as_requirement(selecting)
    needs = {name: plugin.needs_on(name) for name in platforms}
    return ConformityGuard(
        {
            name: RuleChecker(needs[name].kinds, needs[name].facts, platform.find, check)
            for name, platform in platforms.items()
            if needs[name].kinds
        }
    )


def _selects(monkey: ConfiguredMonkey, queries: SelectQueries, target: Target) -> bool:
    """Return whether a monkey selects this workload.

    Raises:
        PlatformError: the monkey's targets cannot be read.
    """
    if lasting_exclusion(queries, target):
        return False
    selectors = [
        each for each in monkey.selectors if each.kind == target.kind and monkey.platform.name == target.platform
    ]
    if target.platform == KUBERNETES:  # a workload has no zone, so no request is needed
        return any(matcher_of(selector)(target) for selector in selectors)
    # Only the platform can evaluate zones and its own syntax for tags.
    return any(found.id == target.id for each in selectors for found in monkey.platform.find(replace(each, facts=())))
