"""The one real replica of a service, wherever it runs: check that it is healthy, and run scenarios on it."""

import copy
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from statistics import median

from tools.cluster.api import Obj
from tools.cluster.waiting import CLOCK, NeverError, pause
from tools.weaknesses.reference.client import CONNECT, Connection, Request, Target
from tools.weaknesses.reference.facts import OK, Requests
from tools.weaknesses.reference.machine import UnreliableError
from tools.weaknesses.reference.pods import Pod
from tools.weaknesses.services import Service

ATTEMPTS = 3
START_LIMIT = 420
SLOW = 0.5
"""A route that takes longer, in seconds, is slow."""


@dataclass(frozen=True)
class Baseline:
    """How a healthy pod responds on a route."""

    status: int
    seconds: float
    keeps_alive: bool


class Replica(ABC):
    """A running service. ``template`` is the pod template that is observed; scenarios may run changed copies."""

    pod: Pod

    def __init__(self, name: str, service: Service, template: Obj) -> None:
        self.name = name
        self.service = service
        self.paths = service.routes or (CONNECT,)
        self.template = self._running = template
        self.baselines: dict[str, Baseline] = {}

    @abstractmethod
    def target(self) -> Target:
        """Return the current pod as a server."""

    @abstractmethod
    def replace_pod(self, template: Obj | None = None) -> Pod:
        """Delete the pod, and return its successor as soon as that exists. By default, it has the same template."""

    @abstractmethod
    def _undisturbed(self) -> AbstractContextManager[None]:
        """Raise UnreliableError at the end of the block if the machine has distorted what happened in it."""

    @property
    def container(self) -> Obj:
        """The application's container in ``template``."""
        container: Obj = self.template["spec"]["containers"][0]
        return container

    @property
    def probe_paths(self) -> set[str]:
        """The paths that the kubelet requests."""
        probes = (self.container.get(f"{kind}Probe", {}) for kind in ("startup", "liveness", "readiness"))
        return {probe["httpGet"]["path"] for probe in probes if "httpGet" in probe}

    def variant(self, **fields: Obj | None) -> Obj:
        """Return a copy of the template in which these fields of the container are replaced, or removed by None."""
        template = copy.deepcopy(self.template)
        changed = {**self.container, **fields}
        template["spec"]["containers"][0] = {key: value for key, value in changed.items() if value is not None}
        return template

    def ensure_healthy(self, template: Obj) -> None:
        """Provide a pod of this template that has never restarted, and on which every route works."""
        is_reusable = template == self._running and self.pod.deleted is None
        if not (is_reusable and self.becomes_healthy(30 if self.pod.readiness else START_LIMIT)):
            self.replace_pod(template)
            if not self.becomes_healthy(START_LIMIT):
                raise UnreliableError(f"a new pod of {self.name} does not work, although its dependencies do")

    def becomes_healthy(self, seconds: float) -> bool:
        """Wait until the pod is ready and every route works. Return False if it has restarted, or takes too long."""
        pod = self.pod
        return self.works_within(seconds, lambda: pod.first_restart(pod.created)) and not pod.first_restart(pod.created)

    def works_within(self, seconds: float, is_hopeless: Callable[[], object] = bool) -> bool:
        """Wait until the pod is ready and every route works, and return whether that happened in time."""
        end = CLOCK.monotonic() + seconds
        while not is_hopeless() and CLOCK.monotonic() < end:
            if self.pod.is_ready and all(self._works(path) for path in self.paths):
                return True
            pause(0.5)
        return False

    def observe[T](self, scenario: Callable[[], T], template: Obj | None = None) -> T:
        """Run a scenario on a healthy pod of the real template, or another one. Repeat it if it was disturbed."""
        for _ in range(ATTEMPTS):
            try:
                self.ensure_healthy(template or self.template)
                with self._undisturbed():
                    return scenario()
            except (UnreliableError, NeverError) as error:
                problem = error
                print(f"{self.pod.namespace or self.name}: discarded an observation: {error}", flush=True)
        raise UnreliableError(f"{ATTEMPTS} attempts failed: {problem}")

    def outcome(self, request: Request) -> str:
        """Return ``OK``, the unexpected status, or how a request ended that got no response."""
        if request.end != "answered":
            return request.end
        is_expected = request.path == CONNECT or request.status == self.baselines[request.path].status
        return OK if is_expected else str(request.status)

    def tally(self, requests: Iterable[Request], outcome: Callable[[Request], str] | None = None) -> Requests:
        """Count requests by their outcome."""
        requests = list(requests)
        outcomes = Counter(map(outcome or self.outcome, requests))
        return Requests(dict(outcomes.most_common()), round(max((each.seconds for each in requests), default=0), 1))

    def probe_window(self, probe: str) -> int:
        """Return the seconds after which a failing probe has certainly taken effect, or 0 if there is none."""
        if found := self.container.get(probe):
            period = max(found["periodSeconds"], found["timeoutSeconds"])
            return int((found["failureThreshold"] + 1) * period + found["timeoutSeconds"])
        return 0

    def _works(self, path: str) -> bool:
        """Send a few requests. The first time that all succeed, they become the route's baseline."""
        baseline = self.baselines.get(path)
        connection = Connection(self.target(), reuse=True)
        requests = []
        for _ in range(3 if baseline is None or baseline.seconds < SLOW else 1):
            requests.append(last := connection.get(path, 15))
            if last.end != "answered" or (last.status != baseline.status if baseline else last.status >= 400):
                connection.close()
                return False
        connection.close()
        seconds = median(request.seconds for request in requests)
        if baseline is None:
            self.baselines[path] = Baseline(last.status, min(each.seconds for each in requests), last.keeps_alive)
        return baseline is None or seconds < baseline.seconds + 1
