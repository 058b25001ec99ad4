"""The components of a fleet. `fleet.py` builds them, including some checks that need the whole fleet."""

import threading
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from simian_army.app.context import Context
from simian_army.app.platforms import ConnectedPlatforms
from simian_army.core.fault_options import FaultKinds
from simian_army.core.plugins.protocols import ConfiguredMonkey, Platform
from simian_army.core.util.values import Value
from simian_army.engine.context import EngineContext
from simian_army.scheduler.monkeys import Monkeys

if TYPE_CHECKING:
    from simian_army.app.real_work import Counters
    from simian_army.platforms.kubernetes.callers.callers import CallerSearch


class Fleet(Value):
    """The components of one Simian Army installation (a fleet), built from its configuration.

    - ``context``: configuration, ledger, lease and clock.
    - ``connected``: the platforms.
    - ``monkeys``: the configured monkeys, and when they run.
    - ``engine_context``: the dependencies of the engine's steps, such as the guards.
    - ``caller_search``: returns the guards' search for callers on Kubernetes. Its copies share its results.
    - ``counters``: returns the server in the ``counters`` section, so that all its users share one discovery.
    """

    context: Context
    connected: ConnectedPlatforms
    monkeys: Monkeys
    engine_context: EngineContext
    caller_search: Callable[[], CallerSearch]
    counters: Callable[[], Counters]

    @property
    def stopping(self) -> threading.Event:
        """An event that is set when the process is shutting down. No new work starts after that."""
        return self.engine_context.stopping

    @property
    def platforms(self) -> Mapping[str, Platform]:
        """The connected platforms by name."""
        return self.connected.platforms

    @property
    def kinds(self) -> FaultKinds:
        """The loaded fault kinds, keyed by name."""
        return self.engine_context.kinds

    @property
    def monkeys_by_name(self) -> Mapping[str, ConfiguredMonkey]:
        """The monkeys that were loaded successfully, by name."""
        return self.monkeys.by_name
