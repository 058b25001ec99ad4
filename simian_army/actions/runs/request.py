"""A person's request for one run, which either the agent or this process carries out."""

from datetime import timedelta
from typing import TYPE_CHECKING

from simian_army.agent.client import INJECT, ONCE, TEST
from simian_army.agent.once_options import for_one_fault, with_shorter_hold
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.util.values import Value, replace

if TYPE_CHECKING:
    from simian_army.agent.fault_request import FaultRequest
    from simian_army.app.fleet import Fleet
    from simian_army.core.plugins.protocols import ConfiguredMonkey


class RunRequest(Value):
    """One run of the monkey named ``monkey``. ``payload`` is the request as the ledger stores it."""

    monkey: str
    payload: RequestData

    @classmethod
    def once(cls, monkey: str, details: RequestData, hold: timedelta | None = None) -> RunRequest:
        """Return a request to run a monkey once, with a shorter ``hold`` if one is given."""
        if hold is not None:
            details |= RequestData(hold=hold.total_seconds())
        return cls(monkey, RequestData(verb=ONCE) | details)

    @classmethod
    def inject(cls, fault: FaultRequest) -> RunRequest:
        """Return a request for one fault or a retest."""
        return cls(fault.monkey, RequestData(verb=INJECT) | fault.as_data())

    @property
    def is_test(self) -> bool:
        """True if the request is from `simian test`."""
        return self.payload.verb == TEST

    @property
    def is_injection(self) -> bool:
        """True for one fault or a retest, which lasts only as long as its sender waits for it."""
        return self.payload.verb == INJECT

    def find_monkey(self, fleet: Fleet) -> tuple[ConfiguredMonkey, str]:
        """Return the monkey that runs the request in this process, and its target's name, which may be empty.

        Raises:
            SimianError: the request is invalid, or its target cannot be read.
        """
        data = self.payload
        target = data.only
        # The imports are delayed so that `simian once` sends its first request sooner.
        if self.is_injection:
            from simian_army.agent.fault_request import FaultRequest
            from simian_army.agent.requested_fault import find_monkey

            monkey, target = find_monkey(fleet.engine_context, fleet.monkeys, FaultRequest.of(data))
        elif self.is_test:
            from simian_army.agent.resilience import monkey_for_test

            monkey = monkey_for_test(fleet.kinds, target, data.params, data.seconds)
        else:
            monkey = for_one_fault(fleet.monkeys.get(self.monkey), data.fault, fleet.kinds)
            hold = None if data.hold is None else timedelta(seconds=data.hold)
            monkey = with_shorter_hold(monkey, hold, fleet.kinds)
        return replace(monkey, waiver=data.waiver, reason=data.reason), target
