"""The Kubernetes platform: connects to a cluster, finds targets and reports their state."""

from collections.abc import Callable, Collection, Iterator, Sequence
from functools import partial

from simian_army.core.fault_options import FaultOptions
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Health, Identity, Mark, Selector, Target
from simian_army.core.model.marks import signed_target
from simian_army.core.model.server_clock import read_clocks
from simian_army.core.model.targets import PLACES
from simian_army.core.plugins.ports.kubernetes import ObjectEvent
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.log import warn
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.printed_commands import how_to_grant
from simian_army.core.util.text import join_first
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.auth import login
from simian_army.platforms.kubernetes.api.cached_lists import CachedLists
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.discovery import Catalog
from simian_army.platforms.kubernetes.api.errors import decode_object
from simian_army.platforms.kubernetes.api.kinds import NAMESPACE, NODE, find_kind
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.metadata import Entry, MetadataParser, parse_metadata
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.settings import IN_CLUSTER, ClusterSettings
from simian_army.platforms.kubernetes.api.snapshot import Snapshot
from simian_army.platforms.kubernetes.fault_ports import NO_EXEC, NO_INJECTOR, NO_SIDECAR, FaultPorts
from simian_army.platforms.kubernetes.objects.facts import facts_of
from simian_army.platforms.kubernetes.objects.nodes import NodeZones
from simian_army.platforms.kubernetes.objects.owners import template_labels, with_template
from simian_army.platforms.kubernetes.objects.subjects import subject_facts
from simian_army.platforms.kubernetes.objects.target_reads import TargetReads
from simian_army.platforms.kubernetes.objects.zonal_shifts import with_shifted_pods
from simian_army.platforms.kubernetes.records import marks as kubernetes_marks
from simian_army.platforms.kubernetes.records.object_events import write_event
from simian_army.platforms.kubernetes.records.policy_reports import PolicyReports
from simian_army.platforms.kubernetes.records.policy_violations import PolicyResults
from simian_army.platforms.kubernetes.records.summary_configmaps import SummaryConfigMaps
from simian_army.platforms.kubernetes.rights.checks import Checks
from simian_army.platforms.kubernetes.rights.permissions import EXEC, RUNS_OUR_IMAGE, needs_of
from simian_army.platforms.kubernetes.services.webhooks import WebhookServices
from simian_army.platforms.kubernetes.workloads.finder import Finder, make_target
from simian_army.platforms.kubernetes.workloads.health import read_health
from simian_army.platforms.kubernetes.workloads.survey import survey


class Kubernetes(FaultPorts):
    """Implements ``Platform`` for one cluster, and is the port that its faults receive. Thread-safe."""

    @classmethod
    def connect(
        cls,
        settings: ClusterSettings,
        clock: Clock | None = None,
        time_left: Callable[[], float] = lambda: float("inf"),
        interruption: Callable[[], str] = lambda: "",
        *,
        snapshot: bool = False,
    ) -> Kubernetes:
        """Create the platform with the credentials named in ``settings``.

        No connection is opened until the first request.

        ``time_left`` returns the seconds left on the leader lease, and ``interruption`` any other reason to stop making
        changes. Bulk evictions check both before evicting each pod. ``snapshot`` is for a command that only reads.

        Raises:
            ConfigError: the context or URL is missing or unusable.
        """
        time = clock or SystemClock()
        client: KubernetesClient
        if snapshot:
            client = Snapshot(settings, time)
        else:
            client = KubernetesClient(partial(login, settings), settings.timeout, time, settings.own_defaults)
        lists = ObjectLists(client, settings.page_size)
        finder = Finder(
            lists,
            Catalog(client),
            settings.namespaces,
            partial(kubernetes_marks.is_created_by_us, settings.key, settings.fleet),
            settings.keep,
            settings.floors,
        )
        zones = NodeZones(lists, time, settings.zones)
        return cls(
            settings,
            client,
            finder,
            zones,
            WebhookServices(client, time),
            CachedLists(lists, finder.catalog),
            time_left,
            interruption,
        )

    def read_annotations(self, keys: tuple[str, ...]) -> None:
        """Copy these annotations into the labels of every target and owner. Call this before the first search."""
        self.finder.lists.forms = MetadataParser(keys)

    def close(self) -> None:
        """Close the idle connections."""
        self.client.close()

    @property
    def unreadable(self) -> int:
        """The number of objects omitted from lists so far because they could not be parsed."""
        return self.finder.lists.unreadable

    def find(self, selector: Selector) -> list[Target]:
        return self.finder.find(selector)

    def parts(self, selector: Selector) -> Sequence[Selector]:
        """Split a selector into one selector per namespace.

        The selector is not split if its kind is cluster-scoped, or if its namespaces are known only as wildcard
        patterns.
        """
        scopes = (
            Scopes((self.settings.namespaces, selector.scopes)).exact() if find_kind(selector.kind).namespaced else None
        )
        return [replace(selector, scopes=(scope,)) for scope in scopes] if scopes else [selector]

    def for_check(self, target: Target) -> Kubernetes:
        """Return a copy of this platform to use for one target's safety checks.

        The copy prefetches and caches the objects that those checks read.
        """
        if isinstance(self.client, Snapshot):
            return self
        client = TargetReads(self.client, target, self.checked_pods, self.settings.uid_namespace)
        lists = replace(self.finder.lists, client=client)
        return replace(self, client=client, finder=replace(self.finder, lists=lists))

    def read(self, target: Target) -> Target | None:
        obj = self.get(target)
        if obj is None:
            return None
        meta = parse_metadata(obj, self.finder.lists.forms)
        if meta is None:
            raise PlatformError(f"{self.client.host}: {target}: cannot parse the object's metadata")
        owners = self.finder.owners()
        owners.learn([meta])
        facts = {
            **facts_of(target.kind, obj),
            PLACES: self.zones.of(target.kind, obj),
            **subject_facts(target.kind, obj),
        }
        family = with_template(owners.family(meta), meta.name, template_labels(target.kind, obj))
        return make_target(target.kind, meta, family, facts)

    def health(self, target: Target, *, floors: bool = False) -> Health:
        health = read_health(self.finder, target, self.settings.floors if floors else ())
        return with_shifted_pods(self.finder.lists, {target.group: health})[target.group] if floors else health

    def survey(self, targets: Sequence[Target], *, floors: bool = True) -> dict[str, Health]:
        workloads = survey(self.finder, targets, self.settings.floors if floors else ())
        return with_shifted_pods(self.finder.lists, workloads) if floors else workloads

    def identity(self, target: Target) -> Identity:
        del target  # all targets are in one cluster
        (identity,) = self.identities()
        return replace(identity, clock=read_clocks(self.client.dated, self.client.clock))

    def identities(self) -> Sequence[Identity]:
        address = self._address()
        call = Call("get", NAMESPACE, name=self.settings.uid_namespace, partial=True)
        meta = parse_metadata(decode_object(self.client.host, call, self.client.read(call)))
        if meta is None:
            raise PlatformError(
                f"{self.client.host}: {call}: cannot identify the cluster, because {call.name} has no UID"
            )
        self._known_uids[address] = meta.uid
        return (replace(address, id=meta.uid),)

    def connection(self) -> Identity:
        """Return the API server's address and CA without sending a request.

        The result's ``id`` is the cluster's UID, or empty if the UID has not been read yet.
        """
        address = self._address()
        return replace(address, id=self._known_uids.get(address, ""))

    def _address(self) -> Identity:
        session = self.client.session
        context = self.settings.context
        name = "" if context == IN_CLUSTER else context
        return Identity(self.name, "", session.host, self.settings.embedded, name=name, authority=session.authority)

    def marked(self, scopes: Collection[str] = ()) -> Iterator[tuple[Target, Mark | None]]:
        """Yield ``(target, mark)`` for each object that is labelled as having an active fault.

        The mark is the fault's signed record, from the object's annotations. The search covers nodes, pods and any
        other resource kinds listed in ``settings.marked``.

        If a list request fails, the objects from the other lists are yielded first, and then the error is raised.
        """
        failed: list[PlatformError] = []
        returned: set[tuple[str, str]] = set()  # several objects may have the mark of one fault
        for call in kubernetes_marks.marked_lists(
            self.settings.namespaces, scopes, [find_kind(name) for name in self.settings.marked]
        ):
            try:
                entries = self.finder.lists.all(call)
            except PlatformError as error:
                # a user who may not list nodes cannot have selected one
                if not (self.settings.is_personal and call.kind is NODE and isinstance(error, Forbidden)):
                    failed.append(error)
                continue
            entries_in_scope = kubernetes_marks.in_namespaces(call, entries, self.settings.namespaces, scopes)
            for target, mark in self._with_marks(call, entries_in_scope):
                if mark is None or (target.id, mark.mac) not in returned:
                    yield target, mark
                if mark is not None:
                    returned.add((target.id, mark.mac))
        if failed:
            raise failed[0]

    def check(self, kinds: Sequence[FaultKind], selectors: Sequence[Selector] = ()) -> Iterator[Evidence]:
        checks = Checks(self.client)
        answers = checks.version()
        yield answers
        if not answers.holds:
            return
        try:
            yield Evidence(holds=True, detail=f"this cluster has cluster_uid: {self.identities()[0].id}")
        except PlatformError as error:
            yield Evidence(holds=False, detail=str(error))
        scopes = (scope for selector in selectors for scope in selector.scopes)
        yield from checks.namespaces([*self.settings.namespaces, *scopes])
        yield from checks.optional_kinds(selectors)
        for kind in kinds:
            for problem in self.missing_settings(kind):
                yield Evidence(holds=False, detail=f"fault {kind.name}: {problem}")
        if self.settings.reports or self.settings.policies:
            yield checks.policy_reports(self.finder.catalog)
        if self.settings.game_days:
            yield checks.game_days()
        needs = needs_of(self.settings, kinds, selectors)
        yield from checks.permissions(needs)
        yield from checks.preemption(needs)

    def find_obstacle(self, kind: FaultKind, *, is_brief: bool = False) -> str:
        """Return the settings and the permissions that a fault lacks, and how to supply them; empty if it has all.

        With ``is_brief``, the text names neither the permissions nor the fault, so that a list can group its faults.
        """
        # A fleet has the same permissions in all of its namespaces.
        namespace, *_ = Scopes((self.settings.namespaces,)).exact() or ("",)
        permissions = self.describe_missing_permissions(kind, namespace)
        if permissions and is_brief:
            permissions = f"permissions are missing; {how_to_grant('FAULT', self.name)}"
        return "; ".join(filter(None, [*self.missing_settings(kind), permissions]))

    def describe_missing_permissions(self, kind: FaultKind, namespace: str) -> str:
        """Return the permissions that a fault lacks in a namespace, and how to grant them; empty if it has all."""
        options = FaultOptions.of(kind)
        required = [each for each in options.granted() if each not in options.granted_optionally()]
        if missing := self.missing_permissions(namespace, required, options.granted_everywhere()):
            return f"may not {join_first(missing, 2)}; {how_to_grant(kind.name, self.name)}"
        return ""

    def missing_settings(self, kind: FaultKind) -> Iterator[str]:
        """Yield each setting that a fault lacks, and how to supply it."""
        if not self.settings.exec and any(tuple(permission[2:]) in EXEC for permission in kind.permissions):
            yield NO_EXEC
        if not self._sidecar and RUNS_OUR_IMAGE.intersection(map(tuple, kind.permissions)):
            yield NO_SIDECAR
        if FaultOptions.of(kind).read_counters:
            if not self.settings.injector.namespace:
                yield NO_INJECTOR
            if not self._sidecar:
                yield NO_SIDECAR

    def policy_reports(self, monkeys: Collection[str] = ()) -> PolicyReports:
        """Return a writer that publishes these monkeys' findings as policy reports."""
        return PolicyReports(self.finder, self.settings.fleet, frozenset(monkeys), self.reason_to_stop)

    def summary_configmaps(self) -> SummaryConfigMaps:
        """Return the ConfigMaps in which the fleet publishes a summary of each namespace."""
        return SummaryConfigMaps(self.finder.lists, self.settings.fleet, self.settings.namespaces)

    def policy_results(self, policies: tuple[str, ...], results: frozenset[str]) -> PolicyResults:
        """Return a reader that finds violations of ``policies`` in the cluster's policy reports.

        ``results`` lists the values of the ``result`` field that count as violations, such as ``fail``.
        """
        return PolicyResults(self.finder, policies, results)

    def write_event(self, event: ObjectEvent) -> None:
        """Write an Event about an object in a configured namespace; see object_events.py."""
        write_event(self.client, self.settings.namespaces, event)

    def _with_marks(self, call: Call, entries: Sequence[Entry]) -> Iterator[tuple[Target, Mark | None]]:
        owners = self.finder.owners()
        owners.learn(entry.metadata for entry in entries)
        kind = call.kind.name.lower() if call.kind else ""
        for entry in entries:
            text = entry.metadata.annotations.fault if entry.metadata.annotations else None
            mark = marks.from_text(text) if text is not None else None
            if mark is not None and mark.fleet != self.settings.fleet:
                continue
            target = make_target(kind, entry.metadata, owners.family(entry.metadata))
            if mark is None or not self._is_genuine(
                mark, target.id, kubernetes_marks.object_place(kind, target.scope, target.name)
            ):
                warn("forged", target=str(target), run=mark.run if mark else "")
                yield replace(target, facts={"mark": text or ""}), None
                continue
            target_of_fault = (
                target if marks.verify(self.settings.key, mark, target, self.settings.fleet) else signed_target(mark)
            )
            if target_of_fault is not None:
                yield target_of_fault, mark
