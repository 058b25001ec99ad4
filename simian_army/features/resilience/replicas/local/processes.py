"""Start the replicas of a command, one at a time or side by side."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import cache
from itertools import chain
from random import Random

from msgspec import Struct

from simian_army.core.model.resilience.model import Progress
from simian_army.core.util.clock import wait_until
from simian_army.core.util.values import replace
from simian_army.features.resilience.fixes import Fix, NoLivenessProbes
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.planning.plan import UNKNOWN_PORT
from simian_army.features.resilience.replica import NotTested, Setup, Waiting, wait_silently
from simian_army.features.resilience.replicas.local import ports
from simian_army.features.resilience.replicas.local.mistakes import describe_stopped, is_reachable, peers_of
from simian_army.features.resilience.replicas.local.planning import LocalChoices, LocalPlan, plan_tests
from simian_army.features.resilience.replicas.local.replica import CLEANUP_GRACE, Host, RunningProcess
from simian_army.features.resilience.replicas.local.service import LocalService
from simian_army.features.resilience.replicas.local.sockets import IPV4
from simian_army.features.resilience.replicas.local.trial_start import expect_files_loaded
from simian_army.features.resilience.replicas.local.watcher import Watcher

_UNCHANGED = Setup(Step(), fixes=(NoLivenessProbes(),))
"""No proxy and no traffic, and no probe that could end a slow start."""


class ProcessFactory:
    """Opens independent sources of replicas for one run.

    ``contacted`` collects the servers to which any replica has connected. ``warn`` shows each message only once.
    """

    def __init__(self, service: LocalService, choices: LocalChoices, host: Host, random: Random) -> None:
        self.contacted: set[Peer] = set()
        self.warn = cache(host.notify)
        self._service = service
        self._choices = choices
        self._host = host
        given = [service.port] if service.port > 0 else []
        self._ports = chain(given, ports.free_ports(random))

    @property
    def parallel_problem(self) -> str:
        """Why only one replica can run at a time; empty if several can."""
        if ports.takes_port(self._service.command):
            return ""
        return "each replica needs its own port; write {port} in an argument or a variable, as in PORT='{port}'"

    @contextmanager
    def open(self, progress: Progress) -> Iterator[Processes]:
        """Yield replicas that have their own proxy ports, and their own value for ``{port}``."""
        service = self._service
        if ports.takes_port(service.command):
            port = next(self._ports)
            service = replace(service, command=ports.with_port(service.command, port), port=service.port and port)
        with (
            plan_tests(service, self._choices) as planned,
            closing(Processes(planned, self._host, progress, self.warn, self.contacted)) as processes,
        ):
            yield processes


class Processes(Struct):
    """Implements ``Replicas``. Call ``close`` to remove the last replica."""

    planned: LocalPlan
    host: Host
    progress: Progress
    warn: Callable[[str], None]
    contacted: set[Peer]
    _current: RunningProcess | None = None
    _has_launched: bool = False
    _has_loaded_files: bool = False

    def start(self, setup: Setup, waiting: Waiting = wait_silently) -> RunningProcess:
        if self.planned.unconfirmed and not self._has_loaded_files:
            expect_files_loaded(self.planned.unconfirmed, lambda: self._launch(_UNCHANGED, waiting))
            self._has_loaded_files = True
        return self._launch(setup, waiting)

    def patch(self, fixes: Sequence[Fix]) -> None:
        """Return None, because a process has no manifest to change."""

    def close(self) -> None:
        """End the current process and its descendants."""
        if not (replica := self._current):
            return
        self._current = None
        replica.remove()
        proxies = {Peer(IPV4, each.proxy.port) for each in self.planned.redirects.values()}
        self.contacted.update(replica.watcher.contacted - proxies)
        if not self._becomes_free(replica.port):
            self.warn(ports.describe_leftover(replica.port))
        if replica.probes_need_headers:
            self.warn(
                "a probe passes only with the --header values, so it was sent with them; "
                "in a cluster, set them in the probe's httpHeaders"
            )

    def _launch(self, setup: Setup, waiting: Waiting) -> RunningProcess:
        self.close()
        port = self.planned.service.port
        if not self._becomes_free(port):
            raise NotTested(ports.describe_leftover(port))
        watcher = self._watcher(setup)
        if port == UNKNOWN_PORT:
            watcher.foreign = ports.find_listeners()
        self._has_launched = True
        self._current = RunningProcess(self.planned, setup, self.host, self.progress, watcher)
        self._current.waiting = waiting
        self._current.launch()
        return self._current

    def _becomes_free(self, port: int) -> bool:
        return bool(wait_until(self.host.clock, lambda: not ports.is_in_use(port), CLEANUP_GRACE))

    def _watcher(self, setup: Setup) -> Watcher:
        """Check the named dependencies, and return the next replica's watcher.

        Raises:
            NotTested: the dependency to proxy is not running. The service may well work without the others.
        """
        plan = self.planned.plan
        watcher = Watcher(self.warn, is_first=not self._has_launched)
        for dependency in (*plan.dependencies, *plan.delayable):
            address = self.planned.redirects[dependency.name].dependency
            is_proxied = dependency.name == setup.dependency
            if not dependency.problem and not is_reachable(address):
                watcher.stopped = describe_stopped(dependency.label)
                self.warn(watcher.stopped)
                if is_proxied:
                    raise NotTested(watcher.stopped)
            if is_proxied and setup.is_disposable:  # a shutdown can be judged despite a bypass
                watcher.proxied = dependency.label
                watcher.direct_peers = peers_of(address)
        if redirect := self.planned.redirects.get(setup.dependency):
            watcher.proxy_port = redirect.proxy.port
            original = self.planned.service.command.environment
            changed = {
                name: value for name, value in redirect.command.environment.items() if value != original.get(name)
            }
            watcher.proxy_variables = [name for name, value in changed.items() if str(redirect.proxy.port) in value]
        return watcher
