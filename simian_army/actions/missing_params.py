"""List what else a `simian inject` lacks when it cannot even start, because a required parameter is missing."""

from collections.abc import Sequence
from datetime import timedelta

from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.requested_fault import find_monkey
from simian_army.app.context import Context
from simian_army.app.fleet import build_fleet
from simian_army.core.model.entities import Fault
from simian_army.core.model.params import declared_params
from simian_army.core.model.unmet_needs import Need
from simian_army.core.plugins.discovery import pick
from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import replace
from simian_army.engine.find import find_candidates
from simian_army.forecast.needs import find_needs


def needs_without_params(context: Context, request: FaultRequest) -> Sequence[Need]:
    """Return all needs of a request that lacks required parameters. Return none for any other error."""
    params = declared_params(pick("fault", request.fault).options.params)
    stand_ins = {name: param.example or name for name, param in params.items() if param.required}
    if stand_ins.keys() <= request.params.keys():
        return ()
    complete = replace(request, params={**stand_ins, **request.params})
    try:
        complete.check(context.loaded.settings.platforms.given)  # before anything connects
        with build_fleet(context, dry_run=True) as fleet:
            monkey, name = find_monkey(fleet.engine_context, fleet.monkeys, complete)
            found = find_candidates(fleet.engine_context, monkey, named=name)
            target = found.candidates.found[0]
            hold = monkey.hold if fleet.kinds[request.fault].reversible else timedelta(0)
            fault = Fault(request.fault, monkey.platform.read(target) or target, request.params, hold=hold)
            return find_needs(fleet.engine_context, monkey, found.neighbours, fault)
    except SimianError:
        return ()
