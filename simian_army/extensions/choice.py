"""Choose a fault's extension by the options that its kind declares."""

from msgspec import field

from simian_army.core.util.values import Value
from simian_army.engine.extension import Extension
from simian_army.engine.hold import FaultHolder
from simian_army.engine.in_flight import InFlight
from simian_army.engine.open_fault import OpenFault
from simian_army.extensions.packet_watch import PacketWatch
from simian_army.extensions.proxy_clients import ProxyClients
from simian_army.extensions.resilience.runs import PoolLocks, ResilienceExtension
from simian_army.extensions.restarts.extension import RestartedClients


class Extensions(Value):
    """Creates the extensions, and has the state that they share."""

    in_flight: InFlight
    pool_locks: PoolLocks = field(default_factory=PoolLocks)

    def find(self, holder: FaultHolder, open_fault: OpenFault) -> Extension | None:
        """Return the extension that a fault needs, if any."""
        fault = open_fault.held.fault
        options = holder.context.kinds.options[fault.kind]
        if fault.is_test:
            return ResilienceExtension(holder, open_fault, self.pool_locks)
        if options.read_counters:
            return PacketWatch(holder, open_fault)
        if not options.uses_proxy_pods:
            return None
        redirected = holder.context.clock.now()
        if fault.restart_limit:
            return RestartedClients(holder, open_fault, redirected, in_flight=self.in_flight)
        return ProxyClients(holder, open_fault, redirected)
