"""Attach the restarts of a latency fault's callers to the engine."""

from functools import partial

from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.restart_problems import RestartProblem
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.values import replace
from simian_army.engine.extension import Collected
from simian_army.engine.in_flight import InFlight
from simian_army.engine.model import CheckedFault
from simian_army.extensions.proxy_clients import ProxyClients
from simian_army.extensions.restarts.plan import RestartPlan
from simian_army.extensions.restarts.state import RestartState
from simian_army.measuring.run_measurements import Measured


class RestartedClients(ProxyClients, kw_only=True):
    """Follows the clients of a fault's proxy pods, and restarts its callers before and after the delay."""

    in_flight: InFlight
    _state: RestartState | None = None
    _problems: tuple[RestartProblem, ...] = ()

    def take_over_observing(self, checked: CheckedFault) -> bool:
        from simian_army.extensions.restarts.steps import CallerRestarts  # an eviction must not wait for this import

        if not isinstance(checked.plan, RestartPlan):
            return False
        holder = self.holder
        holder.active.expect_effect(self.held)
        routes = partial(holder.evidence.routes, self.held)
        state = RestartState(self.context, self.open_fault, routes)
        if holder.active.split_revert(self.open_fault, state.revert):
            self._state = state
            CallerRestarts(self.context, holder, self.in_flight, state, checked.plan, self.note_delay).start()
        return True

    def note_unrecorded(self, error: Exception) -> None:
        """End the fault. Otherwise the Service would stay redirected, with no delay to come."""
        why = Reason(Code.RESTART_FAILED, f"the callers cannot be restarted: {error}")
        self.holder.end(self.held.run.id, why, self.held.fault.target.id)

    def note_violation(self, why: Reason) -> None:
        if self._state and self.open_fault.unreleased_steps:
            self._state.note_violation(why)

    def add_evidence(self, collected: Collected) -> Collected:
        collected = super().add_evidence(collected)
        self._problems = tuple(self._state.evidence()) if self._state else ()
        return replace(collected, evidence=replace(collected.evidence, restart_problems=self._problems))

    def add_details(self, data: OutcomeData, measured: Measured) -> OutcomeData:
        return super().add_details(data, measured) | OutcomeData(restart_problems=self._problems)
