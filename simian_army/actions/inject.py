"""Preview one fault that a person requests, and list the faults that a fleet may inject."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from random import Random
from typing import Any, cast, get_origin

from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.requested_fault import find_monkey
from simian_army.app.build import App, build_app
from simian_army.app.cluster import KUBERNETES, kubernetes_of
from simian_army.app.context import Context
from simian_army.app.fleet import Fleet
from simian_army.config.yaml_text import parse
from simian_army.core.model.entities import Fault
from simian_army.core.model.params import Param, is_blank
from simian_army.core.model.reasons import Reason
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import ConfigError, PlatformError
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value
from simian_army.engine.find import find_candidates
from simian_army.engine.model import CheckedFault

NOT_BY_HAND = "not listed in safety.by_hand.faults"


class FaultPreview(Value):
    """The predicted result of a request.

    - ``checked``: the fault with its actual target, the guards' ``decisions`` and any ``warnings``. ``taken`` is True
      if it is allowed.
    - ``unmeasured``: the reasons why an allowed fault's target or callers would get no test requests.
    - ``reads_counters``: True if the fault is also judged by counters of real requests.
    - ``targets``: the targets' names. If a retest has several, ``checked`` is a denied fault if there is one.
    """

    checked: CheckedFault
    unmeasured: Sequence[str]
    reads_counters: bool
    targets: Sequence[str]
    needs_approval: bool


def parse_param(text: str, param: Param) -> Any:
    """Read a parameter's value as YAML, except that a string needs no quotes, and a list needs no brackets."""
    if param.type is str or (param.narrows and is_blank(text)):  # blank text must not become a valid `[]`
        return text
    is_bare_list = get_origin(param.type) is list and not text.startswith("[")
    with suppress(ConfigError):  # validating the text gives a better message
        return parse(Path("--set"), f"[{text}]" if is_bare_list else text)[0]
    return text


def preview_fault(context: Context, request: FaultRequest) -> FaultPreview:
    """Run the guards on a request, and find out what could be measured. Nothing is changed, recorded or sent.

    Raises:
        UsageError, PluginError: the request is invalid, or its target is unknown.
        PlatformError, LedgerError: the targets or the ledger cannot be read.
    """
    with build_app(context, dry_run=True) as app:
        monkey, name = find_monkey(app.engine_context, app.monkeys, request)
        found = find_candidates(app.engine.context, monkey, named=name)
        targets = found.candidates.found if request.retest else found.candidates.found[:1]
        faults = cast("Iterable[Fault]", monkey.plugin.propose(targets, Random("")))  # noqa: S311 - only their order
        checks = [app.engine.check(monkey, found.neighbours, fault) for fault in faults]
        if not checks:
            raise PlatformError("the targets changed while they were being checked; try again")
        checked = app.engine.list_needs(monkey, found.neighbours, min(checks, key=lambda each: each.taken))
        unmeasured = list(find_unmeasured(app, monkey, checked.fault)) if checked.taken else []
        names = list(map(str, targets))
        return FaultPreview(
            checked, unmeasured, app.engine_context.reads_counters(checked.fault), names, bool(monkey.approval)
        )


def find_unmeasured(app: App, monkey: ConfiguredMonkey, fault: Fault) -> Iterator[str]:
    """Yield the reasons why a prepared fault's target or callers would get no test requests, without sending any."""
    run = app.engine.new_run(monkey, app.context.clock.now())
    routes = app.fault_holder.evidence.measurements.find_routes(run, fault)
    yield from (route.text for route in routes if isinstance(route, Reason))
    if not (routes or monkey.name in app.engine.context.steady_states or app.engine_context.reads_counters(fault)):
        yield "this run sends no test requests"


def find_obstacles(fleet: Fleet) -> Mapping[str, str]:
    """Return each fault of the fleet's platforms, with the settings and permissions that it lacks; empty if none.

    Only Kubernetes can be queried for permissions.
    """
    kinds = fleet.kinds
    names = sorted(name for name in kinds if not kinds.is_test(name))
    cluster = kubernetes_of(fleet.platforms)
    forbidden = [name for name in names if not fleet.context.loaded.settings.safety.by_hand_limits.allows(name)]
    checks = {
        name: in_background(partial(cluster.find_obstacle, kinds[name], is_brief=name in forbidden))
        for name in names
        if cluster and kinds[name].platform == KUBERNETES
    }
    obstacles = {name: checks[name].result() if name in checks else "" for name in names}
    for name in forbidden:
        obstacles[name] = "; ".join(filter(None, [NOT_BY_HAND, obstacles[name]]))
    return obstacles
