"""Deny a fault that is meant to make a Service fail, unless something can see what that does to its users.

Such a fault tests the Service's callers. The target's own recovery shows nothing about them.
"""

from collections.abc import Collection

from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Decision, Fault, Fix
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.engine.context import CheckContext
from simian_army.engine.model import denial
from simian_army.results.base.advice import TO_SEE_HARM

CHECK = "measurement"
"""The name under which a lack of measurements is reported, like a guard's."""


def needs_witness(kinds: FaultKinds, fault: Fault) -> bool:
    """Return True if requests to the target's own Service are meant to fail, so that they cannot show harm."""
    options = kinds.options.get(fault.kind)
    if options is None:
        return False
    return kinds.criteria(fault).stays_in_service or options.stops_service(fault.kind, fault.params)


def check_witnesses(
    context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, responding: Collection[str] | None = None
) -> Decision | None:
    """Return a denial if nothing could see a fault's harm, although measuring is on. The fault needs its ``others``.

    After the baseline, ``responding`` names the callers whose routes succeeded.
    """
    measures = monkey.measures
    if measures.has_probe or not measures.includes_callers or not needs_witness(context.kinds, fault):
        return None
    if context.kinds.options[fault.kind].needs_journey:  # the `outage` guard requires one, and never allows less
        return None
    obstacle = context.find_blind_spot(monkey, fault, responding)
    if not obstacle:
        return None
    reason = f"{fault.kind} is meant to make requests to {fault.target} fail, and nothing could see the harm"
    if not monkey.only_in:  # tenants read a GameDay object's result, and an obstacle may name other namespaces
        reason += f": {obstacle}"
    off = "`--no-measure`, or a step's `traffic: false`" if monkey.by_hand else "`callers: false`"
    return denial(CHECK, reason, fix=Fix("other", f"{TO_SEE_HARM}. With {off}, the fault runs, but cannot pass"))
