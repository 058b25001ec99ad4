"""Build the configured probes (health checks).

The `probes` guard uses them to decide whether a fault is safe. Steady-state monitors use them to measure whether the
system stays healthy during a fault.
"""

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, cast

from simian_army.config import yaml_text
from simian_army.config.changes import SecretReader
from simian_army.config.gameday_probes import GameDayProbe
from simian_army.config.probe_limits import limits_of, with_limits
from simian_army.config.probes import keyed
from simian_army.config.steady_state import SteadyStateSection
from simian_army.core.evidence.probe_limits import ProbeLimits
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.objects.nodes import NodeConditions
from simian_army.platforms.kubernetes.workload_reader import WorkloadReader
from simian_army.platforms.probe_server import Credentials, ProbeServer, Sign
from simian_army.safety.probes.alert_routes import RouteCheck
from simian_army.safety.probes.alertmanager import AlertmanagerProbe
from simian_army.safety.probes.cluster import NodeProbe, WorkloadProbe
from simian_army.safety.probes.probe import ConfiguredProbe, Probe
from simian_army.safety.probes.prometheus import PrometheusProbe
from simian_army.safety.probes.runner import ProbeRunner
from simian_army.safety.probes.steady_state import SteadyState, SteadyStateProbe
from simian_army.safety.probes.web_page import WebPageProbe
from simian_army.safety.probes_guard import ProbesGuard

if TYPE_CHECKING:
    from simian_army.app.platforms import ConnectedPlatforms
    from simian_army.config.load import LoadedConfig
    from simian_army.config.probes import ProbeSection
    from simian_army.config.schema import Settings
    from simian_army.core.util.clock import Clock
    from simian_army.platforms.kubernetes.platform import Kubernetes
    from simian_army.results.base.measurements import Measure

type Sections = Callable[[LoadedConfig], Mapping[str, ProbeSection]]
"""A function that extracts the probe sections from a configuration, keyed by path (such as ``safety.probes[0]``)."""


class ProbeFactory(Value):
    """Creates probes from their configuration sections. Probes with the same URL and credentials share responses."""

    reader: SecretReader
    clock: Clock
    connected: ConnectedPlatforms
    sections: Sections = lambda loaded: loaded.settings.probes()

    def create(self, name: str) -> Probe:
        """Create the probe at this configuration key, such as ``safety.probes[0]``."""
        section = self._section(name)
        if section.kind in ("cloudwatch", "cloudwatch_metric"):
            from simian_army.app.aws import aws_probe

            return aws_probe(section, self.connected.platforms, self.clock)
        if section.kind in ("node_pressure", "workload"):
            return self._kubernetes_probe(section)
        if section.prometheus and section.query:
            return PrometheusProbe(self.server(name), section.query, section.min, section.max)
        if section.alertmanager:
            probe = AlertmanagerProbe(
                self.server(name), section.matchers, section.silenced, section.inhibited, section.always_firing
            )
            if isinstance(section, GameDayProbe) and section.fires_within:
                return replace(probe, routes=route_check(section.receiver))
            return probe
        return self._web_page(name)

    def steady_state(self, sections: Mapping[str, SteadyStateSection], runner: ProbeRunner) -> SteadyState:
        """Return a monitor for the steady state that these probes describe."""
        probes = (self.steady_state_probe(name, section) for name, section in sections.items())
        return SteadyState(tuple(probes), runner, self.clock)

    def steady_state_probe(self, name: str, section: SteadyStateSection) -> SteadyStateProbe:
        """Create the steady-state probe at this configuration key."""
        limits = limits_of(section)
        configured = ConfiguredProbe(name, self.create(name))
        probe = SteadyStateProbe(configured, section.tolerated, limits.grace, limits.lag, section.rate)
        return replace(probe, limits=limits, with_limits=partial(self._with_limits, name))

    def _with_limits(self, name: str, limits: ProbeLimits) -> SteadyStateProbe:
        def sections(loaded: LoadedConfig) -> Mapping[str, ProbeSection]:
            configured = self.sections(loaded)
            return {**configured, name: with_limits(cast("SteadyStateSection", configured[name]), limits)}

        section = cast("SteadyStateSection", sections(self.reader.loaded)[name])
        return replace(self, sections=sections).steady_state_probe(name, section)

    def _section(self, name: str) -> ProbeSection:
        return self.sections(self.reader.loaded)[name]

    def _kubernetes_probe(self, section: ProbeSection) -> Probe:
        cluster = cast("Kubernetes", self.connected.platforms["kubernetes"])
        if section.node_pressure:
            return NodeProbe(NodeConditions(cluster.client), section.seconds)

        section = cast("SteadyStateSection", section)
        within = section.within.total_seconds() if section.within else None
        return WorkloadProbe(WorkloadReader(cluster).health, section.workload, section.ready, section.seconds, within)

    def _web_page(self, name: str) -> Probe:
        section = self._section(name)
        server = self.server(name)
        if not isinstance(section, SteadyStateSection):
            return WebPageProbe(server, section.status, section.contains)
        within = section.within.total_seconds() * 1000 if section.within else None
        return WebPageProbe(server, section.status, section.contains, within, silence_is_bad=True)

    def server(self, name: str) -> ProbeServer:
        """Return the client for a probe's server. The client picks up rotated credentials on each request."""
        sections = self.sections(self.reader.loaded)
        section = sections[name]
        first = next(key for key, other in sections.items() if _login(other) == _login(section))

        def credentials() -> Credentials:
            present = self.sections(self.reader.read())[name]
            headers = {key: value.get_secret_value() for key, value in present.headers.items()}
            return Credentials.of(present.url, present.bearer.get_secret_value(), headers)

        ca = str((self.reader.loaded.file.parent / section.ca).absolute()) if section.ca else ""
        sign = _signer(section, self.reader.loaded)
        return ProbeServer(section.url, self.clock, credentials, ca, section.seconds, sign, login=first)


def route_check(receiver: str) -> RouteCheck:
    """Return the check that this receiver, or any if it is empty, gets an expected alert."""
    return RouteCheck(receiver, lambda text: yaml_text.parse(Path("Alertmanager's configuration"), text)[0])


def probes_guard(factory: ProbeFactory, runner: ProbeRunner) -> ProbesGuard:
    """Create the guard that denies faults while a health probe is failing.

    It checks the probes in ``safety.probes``. Before each fault, it also checks the monkey's ``steady_state`` probes,
    except those that tolerate failures.
    """
    settings = factory.reader.loaded.settings
    probes = [
        ConfiguredProbe(name, factory.create(name), frozenset(section.monkeys), section.held)
        for name, section in keyed("safety.probes", settings.safety.probes).items()
    ]
    for monkey, sections in _steady_states(settings).items():
        probes += [
            ConfiguredProbe(name, factory.create(name), frozenset({monkey}), held=False)
            for name, section in sections.items()
            if not section.tolerated
        ]
    return ProbesGuard(tuple(probes), runner)


def steady_states(factory: ProbeFactory, runner: ProbeRunner) -> dict[str, Measure]:
    """Return a steady-state monitor for each monkey that has ``steady_state`` probes, keyed by monkey name."""
    found = _steady_states(factory.reader.loaded.settings)
    return {monkey: factory.steady_state(sections, runner) for monkey, sections in found.items()}


def _steady_states(settings: Settings) -> dict[str, dict[str, SteadyStateSection]]:
    """Return each monkey's ``steady_state`` probe sections, omitting monkeys that have none."""
    return {
        monkey.name: keyed(f"monkeys[{number}].steady_state", monkey.steady_state)
        for number, monkey in enumerate(settings.monkeys)
        if monkey.steady_state
    }


def _login(section: ProbeSection) -> tuple[object, ...]:
    return section.bearer, section.headers, section.sigv4


def _signer(section: ProbeSection, loaded: LoadedConfig) -> Sign | None:
    if not section.sigv4:
        return None

    from simian_army.platforms.aws.signing import RequestSigner

    aws = loaded.settings.platforms.aws
    return RequestSigner(section.sigv4, "aps", aws.profile if aws else "").sign
