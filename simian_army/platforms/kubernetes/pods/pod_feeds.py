"""Track changes to workloads' pods, using watches that are filtered server-side and shared between workloads.

A watch is the only way to see how an evicted pod terminated, because the kubelet deletes the pod right after writing
its final status. Without the watch permission, the pods are listed every two seconds instead.
"""

import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import Future
from contextlib import closing, suppress
from datetime import datetime, timedelta
from functools import partial

from msgspec import Struct, field

from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.kubernetes.pod_problems import WorkloadProblems
from simian_army.core.model.kubernetes.pods import Callers, PodListener, PodState, Preemption, pod_group
from simian_army.core.model.server_clock import read_clocks, whole_seconds_ahead
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.text import whole_number
from simian_army.core.util.threads import in_background, start_thread
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.kinds import KINDS, POD
from simian_army.platforms.kubernetes.api.metadata import Entry, Meta
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.watch import current_version, stream_changes
from simian_army.platforms.kubernetes.callers.callers import CallerSearch
from simian_army.platforms.kubernetes.objects.facts import WANTED, at
from simian_army.platforms.kubernetes.objects.owners import Owners
from simian_army.platforms.kubernetes.objects.pod_states import STATE_FIELDS, pod_state
from simian_army.platforms.kubernetes.objects.target_reads import CheckedPods
from simian_army.platforms.kubernetes.pods.preemptions import find_preemptions
from simian_army.platforms.kubernetes.pods.releases import read_release_start, read_releases
from simian_army.platforms.kubernetes.pods.warning_events import with_events
from simian_army.platforms.kubernetes.workloads.finder import Finder, make_target

WATCH_SECONDS = 20
"""The duration of one pod watch request, in seconds. The watch is aborted when its last listener leaves."""

RETRY_EVERY = 2.0
"""The polling interval in seconds for listing pods when a watch is unavailable."""

# The maximum number of per-workload pod watches in one namespace, and in total.
#
# Beyond these limits, workloads share a namespace-wide or cluster-wide watch.
FEEDS_PER_NAMESPACE = 8
MAX_FEEDS = 64


class PodFeeds(Struct):
    """Streams pod changes from one cluster to listeners. Implements ``PodSource``. Thread-safe."""

    finder: Finder
    search: CallerSearch
    checked: CheckedPods
    _feeds: dict[Call, Feed] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def follow(self, group: str, listener: PodListener, among: Collection[str] = ()) -> Callable[[], None]:
        """Send updates about a workload's pods to a listener. Return a function that unsubscribes it.

        ``among`` lists all workloads that the caller is about to follow. If they would exceed the limits on watches,
        they all share one from the start, so that no pod is read twice.
        """
        call = self._shared_list(group.partition("/")[0], among) or self._filtered_list(group)
        with self._lock:
            is_new = call not in self._feeds
            if is_new:
                since = self.checked.version(self.finder.lists.client.clock.monotonic())
                self._feeds[call] = Feed(self.finder, call, since)
            feed = self._feeds[call]
            feed.add(group, listener)  # before the feed starts, or the listener could miss the replayed changes
            if is_new:
                start_thread(partial(self._run, feed))
            return partial(self._unfollow, feed, group, listener)

    def start_lists(self, groups: Collection[str]) -> Mapping[str, Future[None]]:
        """Start one list request for each feed that has any of these workloads."""
        with self._lock:
            feeds = list(self._feeds.values())
        lists = dict[str, Future[None]]()
        for feed in feeds:
            if followed := [group for group in groups if group in feed.listeners]:
                lists |= dict.fromkeys(followed, in_background(feed.list_pods))
        return lists

    def callers(self, targets: Sequence[Target]) -> Callers:
        """Find the workloads that call these targets, which may be Services or pods.

        A workload is assumed to call a Service if it refers to the Service by name. It then also counts as a caller of
        the pods behind that Service.
        """
        return self.search.find(targets)

    def dependencies(self, group: str, only_in: str) -> Sequence[str]:
        """Return the workloads behind the Services that a workload calls."""
        return sorted(self.search.dependencies(group, only_in))

    def release_start(self, group: str, since: datetime) -> float | None:
        """Return the Unix time at which a workload got a new pod template, unless that was before a fault began."""
        lead = self._clock_lead()
        start = read_release_start(self.finder, group, self._filtered_list(group), since + lead)
        return (start - lead).timestamp() if start else None

    def releases_in(self, namespace: str, since: datetime) -> Mapping[str, float]:
        """Return the ``release_start`` of each workload in a namespace that has one."""
        lead = self._clock_lead()
        starts = read_releases(self.finder, Call("list", POD, namespace), since + lead)
        return {group: (start - lead).timestamp() for group, start in starts.items()}

    def preemptions(self, groups: Collection[str], since: datetime, only_in: str) -> Sequence[Preemption]:
        """Return the preemptions by the pods that these workloads have created since a fault began."""
        return sorted(set(find_preemptions(self.finder, groups, since, only_in)))

    def with_events(self, group: str, problems: WorkloadProblems, since: datetime) -> WorkloadProblems:
        """Add the warnings about a workload's pods and controllers since a fault began."""
        return with_events(self.finder, group, problems, since + self._clock_lead())

    def _clock_lead(self) -> timedelta:
        """Return how far the cluster's clock is ahead, which makes a change from before a fault seem to follow it."""
        client = self.finder.lists.client
        return whole_seconds_ahead(read_clocks(client.dated, client.clock))

    def _shared_list(self, scope: str, among: Collection[str]) -> Call | None:
        with self._lock:
            calls = list(self._feeds)
        cluster = Call("list", POD)
        namespace = Call("list", POD, scope)
        if cluster in calls or namespace in calls:
            return cluster if cluster in calls else namespace
        planned = Counter(group.partition("/")[0] for group in among)
        needed = max(len(calls) + 1, sum(min(count, FEEDS_PER_NAMESPACE) for count in planned.values()))
        if needed > MAX_FEEDS:
            return cluster if Scopes((self.finder.namespaces,)).exact() is None else namespace
        needed_here = max(sum(call.scope == scope for call in calls) + 1, planned[scope])
        return namespace if needed_here > FEEDS_PER_NAMESPACE else None

    def _filtered_list(self, group: str) -> Call:
        """Return the list request for a workload's pods, or for its whole namespace if its selector is unknown."""
        scope, _, rest = group.partition("/")
        kind, _, name = rest.partition("/")
        if kind == POD.name:
            return Call("list", POD, scope, query=(("fieldSelector", f"metadata.name={name}"),))
        if kind in (*WANTED, "Job"):
            with suppress(PlatformError, ValueError):
                workload = self.finder.lists.client.read_object(Call("get", KINDS[kind.lower()], scope, name))
                query = selector_to_query(at(workload or {}, "spec.selector"))
                return Call("list", POD, scope, query=(("labelSelector", query),))
        return Call("list", POD, scope)

    def _run(self, feed: Feed) -> None:
        try:
            while not feed.closed.is_set():
                feed.read()
        except Exception as error:  # noqa: BLE001 - an unexpected pod must not leave its listeners waiting
            with self._lock:
                self._close(feed)
            feed.miss(f"pods: {feed.call}: {error!r}")

    def _unfollow(self, feed: Feed, group: str, listener: PodListener) -> None:
        with self._lock:
            feed.remove(group, listener)
            if not feed.listeners:
                self._close(feed)

    def _close(self, feed: Feed) -> None:
        if not feed.closed.is_set():
            del self._feeds[feed.call]
            feed.close()


class Feed(Struct):
    """Watches a set of pods in a background thread, caches their state, and reports changes to listeners.

    ``listeners`` are registered per workload. To catch pods that terminate before the initial list request, set
    ``since`` to an earlier resourceVersion. The first watch then starts from that version.
    """

    finder: Finder
    call: Call
    since: int | None = None
    listeners: dict[str, list[PodListener]] = field(default_factory=dict)
    closed: threading.Event = field(default_factory=threading.Event)
    _pods: defaultdict[str, dict[str, PodState]] | None = None  # by workload and uid; None until they are listed
    _reported: dict[str, int] = field(default_factory=dict)  # each pod's latest version, which may be its deletion
    _version: int | None = None  # where the next watch starts; None if the pods must be listed
    _listed_after: int = 0  # a version from just before the latest list
    _is_interrupted: bool = False  # a list or watch has failed since the latest list
    _owners: Owners | None = None
    _abort_watch: Callable[[], None] = lambda: None
    _learning: threading.Lock = field(default_factory=threading.Lock)  # guards `_owners`
    _listing: threading.Lock = field(default_factory=threading.Lock)  # so that no list overtakes a later one
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def add(self, group: str, listener: PodListener) -> None:
        """Add a listener. It receives the pods if they have been listed, and is notified if the watch is broken."""
        with self._lock:
            self.listeners.setdefault(group, []).append(listener)
            if self._pods is not None:
                listener.replace(list(self._pods[group].values()))
            if self._is_interrupted:
                listener.interrupt()

    def remove(self, group: str, listener: PodListener) -> None:
        """Remove a listener."""
        with self._lock:
            self.listeners[group] = [other for other in self.listeners[group] if other is not listener]
            if not self.listeners[group]:
                del self.listeners[group]

    def close(self) -> None:
        """End the feed, without waiting for its watch request to time out."""
        self.closed.set()
        self._abort_watch()

    def read(self) -> None:
        """List the pods if necessary, and then process changes until the watch request ends."""
        clock = self.finder.lists.client.clock
        started = clock.monotonic()
        try:
            if self._version is None:
                self.list_pods()
                self._version = min(self.since or self._listed_after, self._listed_after)
                self.since = None
            self._watch()
        except PlatformError as error:
            if self._version is None:
                self.miss(f"pods: {error}")
            elif isinstance(error, Forbidden):
                self.miss(f"exit codes of evicted pods: {error}")  # reported as "Not measured: ..."
            if not isinstance(error, Forbidden):  # a missing permission is only reported, since no wait can help
                self.interrupt()
            self._version = None
        clock.wait(self.closed, max(0.0, started + RETRY_EVERY - clock.monotonic()))

    def list_pods(self) -> None:
        """List the pods, and report them. The watch may run meanwhile: each pod's later version wins.

        Raises:
            Forbidden, PlatformError: the pods cannot be listed.
        """
        with self._listing:
            version = current_version(self.finder.lists, self.call)
            found = self.finder.lists.collect(
                self.call, lambda entry: (entry.metadata, _version(entry), _state(entry)), STATE_FIELDS
            )
            targets = self._targets([meta for meta, _, _ in found])
            listed = [replace(state, target=target) for target, (_, _, state) in zip(targets, found, strict=True)]
            self._replace(listed, {meta.uid: own_version for meta, own_version, _ in found}, version)

    def miss(self, gap: str) -> None:
        """Report a read failure to all listeners."""
        with self._lock:
            for listener in (listener for listeners in self.listeners.values() for listener in listeners):
                listener.miss(gap)

    def interrupt(self) -> None:
        """Notify all listeners that they miss changes until the pods are listed again."""
        with self._lock:
            self._is_interrupted = True
            for listener in (listener for listeners in self.listeners.values() for listener in listeners):
                listener.interrupt()

    def _replace(self, listed: Sequence[PodState], versions: dict[str, int], listed_after: int) -> None:
        with self._lock:
            newer = {uid: known for uid, known in self._reported.items() if known > versions.get(uid, listed_after)}
            pods = [pod for pod in listed if pod.target.id not in newer]
            pods += [pod for cached in (self._pods or {}).values() for uid, pod in cached.items() if uid in newer]
            self._pods = defaultdict(dict)
            for pod in pods:
                self._pods[pod_group(pod.target)][pod.target.id] = pod
            self._reported = versions | newer
            self._listed_after = listed_after
            self._is_interrupted = False
            for group, listeners in self.listeners.items():
                for listener in listeners:
                    listener.replace(list(self._pods[group].values()))

    def _watch(self) -> None:
        version = self._version or 0
        changes = stream_changes(self.finder.lists, self.call, version, WATCH_SECONDS, STATE_FIELDS, self._on_open)
        with closing(changes):
            for change in changes:
                self._version = change.version
                if change.entry:
                    self._update(change.entry, change.version, is_gone=change.is_deleted)

    def _on_open(self, abort: Callable[[], None]) -> None:
        self._abort_watch = abort
        if self.closed.is_set():  # while the pods were listed, or the request was sent
            abort()

    def _update(self, entry: Entry, version: int, *, is_gone: bool) -> None:
        assert self._pods is not None  # noqa: S101 - the list has set it
        (target,) = self._targets([entry.metadata])
        pod = replace(_state(entry), target=target)
        group = pod_group(target)
        with self._lock:
            # The watch starts before the first list, and may lag behind a later one.
            if version <= self._reported.get(target.id, 0 if is_gone else self._listed_after):
                return
            self._reported[target.id] = version
            self._pods[group][target.id] = pod
            if is_gone:
                del self._pods[group][target.id]
            for listener in self.listeners.get(group, ()):
                listener.update(pod, is_gone=is_gone)

    def _targets(self, pods: Sequence[Meta]) -> list[Target]:
        with self._learning:
            self._owners = self._owners or self.finder.owners(wide=not self.call.scope)
            self._owners.learn(pods)
            return [make_target("pod", pod, self._owners.family(pod)) for pod in pods]


_UNKNOWN_OWNER = Target("", "", "", "", "", "", None, {})


def _state(entry: Entry) -> PodState:
    """Reduce a Pod from a list response to a ``PodState``, to save memory.

    The pod's owner is not filled in yet.
    """
    return pod_state(_UNKNOWN_OWNER, entry.whole or {})


def _version(entry: Entry) -> int:
    return whole_number(str(at(entry.whole or {}, "metadata.resourceVersion"))) or 0
