"""Connect to the configured platforms, starting any embedded (simulated) ones, and load their faults."""

import json
import os
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, ExitStack
from typing import TYPE_CHECKING, Any

from msgspec import field

from simian_army.app.cluster import cluster_settings
from simian_army.app.context import fleet_key
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.plugins.discovery import installed
from simian_army.core.plugins.protocols import FaultKind, Platform
from simian_army.core.util.errors import ConfigError, PluginError
from simian_army.core.util.log import warn
from simian_army.core.util.text import is_same_server
from simian_army.core.util.values import LazyMapping, Value, replace
from simian_army.engine.decisions.advice import CommandBuilder
from simian_army.platforms.toxiproxy.settings import ToxiproxySettings

if TYPE_CHECKING:
    from simian_army.config import platforms as sections
    from simian_army.config.load import LoadedConfig
    from simian_army.config.schema import Settings
    from simian_army.core.util.clock import Clock
    from simian_army.platforms.aws.platform import Aws
    from simian_army.platforms.kubernetes.platform import Kubernetes
    from simian_army.platforms.toxiproxy.platform import Toxiproxy

EMBEDDED_URLS = "SIMIAN_WORLD"
"""The environment variable that passes the URLs of the agent's embedded (simulated) servers to the watchdog.

The value is a JSON object that maps platform names to URLs.
"""


class ConnectedPlatforms(Value):
    """The connected platforms and any simulated servers running in this process. Both are keyed by platform name."""

    platforms: dict[str, Platform] = field(default_factory=dict)
    servers: dict[str, Any] = field(default_factory=dict)

    @property
    def server_urls(self) -> dict[str, str]:
        """The URL of each embedded (simulated) server, by platform name."""
        return {name: str(getattr(server, "url", "")) for name, server in self.servers.items()}


def connect(  # noqa: PLR0913 - each is passed on to the platforms
    loaded: LoadedConfig,
    clock: Clock,
    closing: ExitStack,
    time_left: Callable[[], float] = lambda: float("inf"),
    interruption: Callable[[], str] = lambda: "",
    *,
    snapshot: bool = False,
) -> ConnectedPlatforms:
    """Connect to every configured platform. The connections are closed when ``closing`` exits.

    ``time_left`` returns the number of seconds left on the leader lease, and ``interruption`` any other reason to
    stop. Long operations, such as evicting many pods, call both to decide whether to continue.

    Raises:
        ConfigError: a platform cannot be used as configured.
    """
    connector = _Connector(
        loaded, clock, closing, time_left, interruption, json.loads(os.environ.get(EMBEDDED_URLS, "{}"))
    )
    section = loaded.settings.platforms
    with loaded.locating():
        if section.kubernetes:
            connector.connected.platforms["kubernetes"] = connector.kubernetes(section.kubernetes, snapshot=snapshot)
        if section.aws:
            connector.connected.platforms["aws"] = connector.aws(section.aws)
        if section.toxiproxy:
            connector.connected.platforms["toxiproxy"] = connector.toxiproxy(section.toxiproxy)
    return connector.connected


def load_faults(platforms: Mapping[str, Platform]) -> FaultKinds:
    """Return the installed fault kinds that can run on these platforms.

    Each fault is loaded when it is first looked up. A fault that fails to load is logged and omitted, but a
    leftover test pod can always be removed.
    """
    plugins = installed("fault")

    def load(name: str) -> FaultKind | None:
        plugin = plugins[name]
        if name == TEST_POD and not plugin.make:
            from simian_army.faults.kubernetes.resilience_pod import ResiliencePod

            plugin = replace(plugin, make=ResiliencePod)
        platform = platforms.get(plugin.options.platform)
        if not plugin.make or not platform:
            return None
        try:
            return plugin.create_fault_kind(platform)
        except PluginError as error:
            warn("disabled", fault=name, why=str(error))
            return None

    built_in = LazyMapping(plugins, lambda name: plugins[name] if plugins[name].is_built_in else None)
    return FaultKinds(LazyMapping(plugins, load), platforms, built_in)


class _Connector(Value):
    """Connects to each platform in turn. Each method imports its SDK lazily, because the imports are slow."""

    loaded: LoadedConfig
    clock: Clock
    closing: ExitStack
    time_left: Callable[[], float]
    interruption: Callable[[], str]
    embedded_urls: Mapping[str, str]
    connected: ConnectedPlatforms = field(default_factory=ConnectedPlatforms)

    def kubernetes(self, section: sections.Kubernetes, *, snapshot: bool) -> Kubernetes:
        from simian_army.platforms.kubernetes.platform import Kubernetes

        url = self.embedded_urls.get("kubernetes", "")
        if section.embedded and not url:
            from simian_army.embedded.demo_cluster import demo_cluster

            url = self._start_embedded("kubernetes", demo_cluster())
        settings = cluster_settings(self.loaded, url)
        platform = Kubernetes.connect(settings, self.clock, self.time_left, self.interruption, snapshot=snapshot)
        self.closing.callback(platform.close)
        if section.server and not is_same_server(platform.client.host, section.server):
            problem = f"context {section.context} points to {platform.client.host}, not to {section.server}"
            hint = "switch to a context for the expected server, or update this setting if the server has changed"
            raise ConfigError([self.loaded.mistake("platforms.kubernetes.server", problem, hint)])
        return platform

    def aws(self, section: sections.Aws) -> Aws:
        from simian_army.app.aws import connect_aws

        url = self.embedded_urls.get("aws", "")
        if section.embedded and not url:
            from simian_army.embedded.demo_cloud import demo_cloud_server

            url = self._start_embedded("aws", demo_cloud_server())
        platform = connect_aws(self.loaded, section, self.clock, url, self.connected.platforms.get("kubernetes"))
        self.closing.callback(platform.close)
        return platform

    def toxiproxy(self, section: sections.Toxiproxy) -> Toxiproxy:
        from simian_army.platforms.toxiproxy.platform import Toxiproxy

        url = self.embedded_urls.get("toxiproxy", "")
        endpoints = (url,) if url else section.endpoints
        if section.embedded and not endpoints:
            from simian_army.embedded.demo_proxies import demo_proxies

            endpoints = (self._start_embedded("toxiproxy", demo_proxies()),)
        toxiproxy_settings = ToxiproxySettings(
            endpoints=endpoints,
            embedded=section.embedded,
            timeout=section.timeout.total_seconds(),
            fleet=self.loaded.settings.fleet,
            key=fleet_key(self.loaded),
        )
        platform = Toxiproxy.connect(toxiproxy_settings, self.clock)
        self.closing.callback(platform.close)
        return platform

    def _start_embedded(self, name: str, server: AbstractContextManager[Any]) -> str:
        """Start a platform's embedded server, and return its URL."""
        self.connected.servers[name] = self.closing.enter_context(server)
        return self.connected.server_urls[name]


def command_builder(settings: Settings) -> CommandBuilder:
    """Return the builder for the shell commands that are suggested when a guard denies a fault."""
    toxiproxy = settings.platforms.toxiproxy
    return CommandBuilder(toxiproxy.opt_in if toxiproxy else ())


def describe_unsearched(settings: Settings) -> str:
    """Describe which platforms and namespaces are not searched, to explain why a target was not found."""
    platforms = settings.platforms
    used = {monkey.on for monkey in settings.monkeys}
    reasons = [f"no monkey is configured for the {name} platform" for name in platforms.given if name not in used]
    if "kubernetes" in used:
        namespaces = tuple(platforms.kubernetes.namespaces) if platforms.kubernetes else ("*",)
        if namespaces != ("*",):
            reasons.append(
                f"only these namespaces are searched (platforms.kubernetes.namespaces): {', '.join(namespaces)}"
            )
        reasons.append("only running pods and their workloads are searched")
    return "; ".join(reasons)
