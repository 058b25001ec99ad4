"""Fetch the objects needed for a target's safety checks.

Each object is read only once, and most of the requests run in parallel.
"""

from collections import ChainMap, deque
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from copy import copy
from typing import TypedDict

import msgspec
from msgspec import Struct, field

from simian_army.core.model.entities import Json, Target
from simian_army.core.model.kubernetes.pods import CLOCK_SKEW, PodState
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.client import KubernetesClient, Started
from simian_army.platforms.kubernetes.api.kinds import KINDS, NAMESPACE, POD
from simian_army.platforms.kubernetes.api.listing import AT_ONCE
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import ready
from simian_army.platforms.kubernetes.objects.pod_states import PodFields, container_states, is_leaving

MAX_VERSION_AGE = 30.0
"""The maximum age, in seconds, of a resourceVersion that is used to start a watch.

The API server retains at least 75 s of history.
"""

MAX_PAGES = 16
"""How many pages of pods are stored. A check lists few workloads separately, and more than that all together."""


class _Metadata(TypedDict):
    resourceVersion: str


class _List(TypedDict, total=False):
    metadata: _Metadata
    items: list[PodFields] | None


_LIST = create_decoder(_List)
_ANY_POD = Target("", "", "", "", "", "", None, {})


class CheckedPods(Struct):
    """Stores what the safety checks saw of the pods that they listed. Thread-safe.

    The checks run before the fault is injected. A watch from their list's resourceVersion therefore misses nothing, and
    their restart counts show which exits came first, whatever the nodes' clocks say.
    """

    _latest: tuple[float, int] | None = None
    _pages: deque[tuple[float, dict[str, PodState]]] = field(default_factory=lambda: deque(maxlen=MAX_PAGES))

    def note(self, body: bytes, now: float, *, is_first: bool) -> None:
        """Store the pods on one page of a list, and the resourceVersion if it ``is_first`` among a check's pages."""
        with suppress(msgspec.DecodeError, KeyError, ValueError):
            page = _LIST.decode(body)
            if is_first:
                self._latest = now, int(page["metadata"]["resourceVersion"])
            pods = [pod for pod in page.get("items") or () if pod.get("status")]
            if pods:
                self._pages.append((now, {pod["metadata"]["uid"]: _checked_state(pod) for pod in pods}))

    def recent(self, now: float) -> Mapping[str, PodState]:
        """Return the recently listed pods by UID. Older counts would order exits no better than timestamps do."""
        return ChainMap(
            *(pods for read, pods in reversed(self._pages.copy()) if now - read < CLOCK_SKEW.total_seconds())
        )

    def version(self, now: float) -> int | None:
        """Return the resourceVersion of the latest pod list, or None if there is no recent list."""
        latest = self._latest
        return latest[1] if latest and now - latest[0] < MAX_VERSION_AGE else None


class TargetReads(KubernetesClient):
    """A thread-safe client that prefetches and caches the objects needed for one target's safety checks.

    Create a new client each time a target is checked, so that no response from an earlier check is reused.
    """

    def __init__(self, client: KubernetesClient, target: Target, checked: CheckedPods, uid_namespace: str) -> None:
        """Start prefetching the target, its owners, its namespace and the cluster's identity."""
        super().__init__(lambda: client.session, client.timeout, client.clock)
        self._client = client
        self._checked = checked
        self._has_listed_pods = False
        pool = ThreadPoolExecutor(AT_ONCE, "check")
        self._answers = {call: pool.submit(client.read, call) for call in _calls_for(target, uid_namespace)}

    def read(self, call: Call, started: Started | None = None) -> bytes:
        """Return the response body for ``call``, from the cache if it was prefetched, or else from the API server.

        A request for an object's metadata can be served by a cached copy of the full object.
        """
        answer = self._answers.get(call) or self._answers.get(replace(call, partial=False))
        if answer and (error := answer.exception()):
            # raising the cached error itself would attach a traceback, which would keep the whole run in memory
            raise copy(error)
        body = answer.result() if answer else self._client.read(call, started)
        self.dated = self._client.dated
        if (call.verb, call.kind) == ("list", POD):
            self._checked.note(body, self.clock.monotonic(), is_first=not self._has_listed_pods)
            self._has_listed_pods = True
        return body

    def act(self, call: Call) -> bytes:
        """Send a request without retries, bypassing the cache."""
        return self._client.act(call)


def _checked_state(pod: Json) -> PodState:
    """Return only the state that orders a pod's exits, because an injection is waiting."""
    return PodState(_ANY_POD, ready(pod), is_leaving=is_leaving(pod), containers=container_states(pod))


def _calls_for(target: Target, uid_namespace: str) -> Iterator[Call]:
    """Yield a GET request for each object that the safety checks always read for a target.

    These are the target, its owners, its namespace, and ``uid_namespace``, whose UID identifies the cluster.
    """
    places = [(target.kind, target.name), *((level.kind.lower(), level.name) for level in target.levels)]
    for kind, name in places:
        if kind in KINDS:
            yield Call("get", KINDS[kind], target.scope if KINDS[kind].namespaced else "", name)
    yield Call("get", NAMESPACE, name=uid_namespace, partial=True)
