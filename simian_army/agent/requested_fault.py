"""Find the monkey and the target for a ``FaultRequest``, in the agent or in a command's own process."""

from functools import partial
from typing import TYPE_CHECKING, cast

from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.temporary_monkeys import monkey_for_injection
from simian_army.core.model.entities import Selector
from simian_army.core.model.reasons import Reason
from simian_army.core.model.targets import is_called
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import Forbidden
from simian_army.core.util.printed_commands import how_to_grant
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import replace
from simian_army.engine.confinement import search_around
from simian_army.engine.context import EngineContext
from simian_army.scheduler.monkeys import Monkeys

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.platform import Kubernetes


def find_monkey(context: EngineContext, monkeys: Monkeys, request: FaultRequest) -> tuple[ConfiguredMonkey, str]:
    """Return the monkey for a request, and the name of its target. The name is empty for a retest, which has its own.

    Raises:
        SimianError: the request is invalid, no targets could be read, or a retest could not close the failure.
    """
    if not request.retest:
        return _aim(replace(monkey_for_injection(monkeys, request), is_attended=True), request)
    from simian_army.agent.retest import plan_retest

    retest = plan_retest(context, monkeys, request.retest, request.target)
    # Any pass closes an inherited failure.
    return replace(retest.monkey, waiver=request.waiver, is_attended=True), ""


def _aim(monkey: ConfiguredMonkey, request: FaultRequest) -> tuple[ConfiguredMonkey, str]:
    """Search for the fault's targets. Return the monkey with that search's result, and the name to look up in it.

    For a fault on a Service, the name of a workload stands for the Service in front of it.

    Raises:
        PlatformError: no targets could be read.
    """
    search = in_background(partial(search_around, monkey, request.target))
    try:
        targets, _ = search.result()
    except Forbidden as error:
        grant = how_to_grant(request.fault, monkey.platform.name)
        opt_in = f"The target and the workloads that the fault affects must also have simian-army/{monkey.use}=enabled"
        raise Forbidden(f"{error}\nTo allow it, {grant}\n{opt_in}") from error
    name = request.target
    needs_service = monkey.platform.name == "kubernetes" and monkey.selectors[0].kind == "service"
    if needs_service and not any(is_called(name, target) for target in targets):
        name = _service_of(monkey, name) or name
    return replace(monkey, begun=search), name


def _service_of(monkey: ConfiguredMonkey, workload: str) -> str:
    """Return the name of the Service in front of a workload; empty unless the name matches one that has a Service."""
    from simian_army.platforms.kubernetes.service_address import find_address

    found, _ = search_around(replace(monkey, selectors=(Selector("pod"),)), workload)
    pods = {pod.group: pod for pod in found if is_called(workload, pod)}
    if len(pods) != 1:
        return ""
    address = find_address(cast("Kubernetes", monkey.platform), *pods.values())
    return "" if isinstance(address, Reason) else f"service {address.name}"
