"""Inject one fault from a workload's page, as `simian inject` does: first a preview, then a confirmation."""

from collections.abc import Collection, Iterator, Mapping
from datetime import timedelta
from urllib.parse import urlencode

from simian_army.actions.inject import FaultPreview, parse_param, preview_fault
from simian_army.actions.lead_fleet import take_over_abandoned_faults
from simian_army.actions.runs.request import RunRequest
from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.retest import check_operators_retest, open_failures
from simian_army.app.cluster import KUBERNETES
from simian_army.console.model import MAY_NOT_START, Answer, Confirmation, Console, Visit
from simian_army.console.monkeys import RunButton, read_hold, read_target
from simian_army.console.runs import NAMED_FAULTS
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Json
from simian_army.core.model.params import Param, admin_params, code_params, declared_params, find_admin_values, show
from simian_army.core.model.restricted_operators import parameter_refusal
from simian_army.core.model.unmet_needs import Need
from simian_army.core.model.waivers import needed_waivers
from simian_army.core.plugins.discovery import installed, pick
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first, quoted, span
from simian_army.core.util.values import Value
from simian_army.engine.decisions.guards import denials
from simian_army.results.base.phrases import describe_measuring_gap
from simian_army.results.base.result import sentence
from simian_army.results.runs.pending_runs import describe_fault_params

HELPERS = {"show": show}
"""The names that ``templates/inject.html`` uses to describe a fault's fields."""


class OfferedFault(Value):
    """A fault's form. ``hold`` is the default, if it has one.

    If there is a ``refusal``, it is shown instead of the form, with any ``command`` that does work.
    """

    params: Mapping[str, Param]
    hold: timedelta | None
    refusal: str = ""
    command: str = ""


def unrecorded_state(button: RunButton, workload: str) -> Answer | None:
    """Return the state of a run that this console started, if the ledger cannot show it: its start, or an error."""
    started = button.latest.get(workload)
    if started and (not started.id or (started.is_over and started.ended.exception())):
        return started.state
    return None


def offered_faults(console: Console, platform: str, workload: str) -> Mapping[str, OfferedFault]:
    """Return the faults that users may inject into a workload on this platform."""
    settings = console.context.loaded.settings
    limits = settings.safety.by_hand_limits
    kind = workload.partition("/")[2].partition("/")[0]
    offered = dict[str, OfferedFault]()
    for name in settings.console.faults:
        options = installed("fault")[name].options
        if options.platform != platform or not limits.allows(name):
            continue
        reserved = _reserved_params(console, options)
        params = {key: param for key, param in declared_params(options.params).items() if key not in reserved}
        if platform == KUBERNETES and {kind.lower(), "pod", "service"}.isdisjoint(options.target_kinds):
            kinds = " or a ".join(options.target_kinds)
            offered[name] = OfferedFault({}, None, f"This fault needs a {kinds}, so it cannot target this {kind}.")
        elif any(param.required for param in reserved.values()):
            refusal = "This fault runs code that you choose, so the console cannot start it. Use this command:"
            offered[name] = OfferedFault({}, None, refusal, _inject_command(name, workload, ()))
        elif not console.may_start:
            refusal = f"{sentence(MAY_NOT_START)} Or use this command:"
            offered[name] = OfferedFault({}, None, refusal, _inject_command(name, workload, ()))
        else:
            offered[name] = OfferedFault(params, limits.default_hold(options) if options.has_hold else None)
    return offered


def preview(visit: Visit) -> Answer:
    """Return the guards' decisions on the requested fault, with a button that injects it if they all allow it."""
    request = _read_request(visit)
    with visit.open_context() as context:
        take_over_abandoned_faults(context)
        found = preview_fault(context, request)
    checked = found.checked
    what = f"{checked.fault.kind} on {join_first(found.targets, NAMED_FAULTS)}"
    if not checked.taken:
        lines = [f"{decision.guard}: {decision.reason}" for decision in denials(checked.decisions)]
        if checked.needs:
            lines = list(map(_describe_need, checked.needs))
        if names := needed_waivers(checked.decisions):
            lines.append(f"To inject it now, waive {' and '.join(names)}, and enter a reason.")
        return Answer("Denied:", f"{what}.", "skipped", lines)

    # The button repeats the previewed values, so that later edits to the form cannot change what it confirms.
    values = {name: value for name, value in visit.values.items() if name not in ("name", "reason")}
    values["waiver-reason"] = visit.reason  # the confirmation adds whatever is in the header by then
    fault = checked.fault
    facts = list[str]()
    if not request.retest:  # a workload's name would let the run choose another of its pods
        values["previewed"] = str(fault.target)
    if params := describe_fault_params(fault.kind, fault.params):
        facts.append(f"Parameters: {params}")
    if fault.hold and pick("fault", fault.kind).options.has_hold:
        facts.append(f"Hold: {span(fault.hold)}")
        values["hold"] = values.get("hold", "").strip() or f"{fault.hold.total_seconds():.0f}s"
    label = "Start the retest" if request.retest else f"Inject {request.fault}"
    button = Confirmation(label, f"/inject?{urlencode(values)}")
    text = f"{what} passed {counted(len(checked.decisions), 'check')}. It has not been injected yet."
    return Answer("Allowed:", text, "skipped", [*facts, *_notes(visit.console, request, found)], confirmation=button)


def confirm(button: RunButton, visit: Visit) -> Answer:
    """Inject the requested fault, and return once it has been injected or denied. The guards check it again."""
    request = _read_request(visit)
    workload = read_target(visit)
    return button.start(visit, workload, f"a fault on {workload}", RunRequest.inject(request))


def _read_request(visit: Visit) -> FaultRequest:
    """Return the request that the form describes.

    Raises:
        Refused: `console.faults` does not list the fault.
        UsageError: a field is invalid.
    """
    if run := visit.values.get("retest"):
        workload = read_target(visit)
        failures = open_failures(visit.context.ledger, run, workload)
        for failure in failures:
            _require_listed(visit, OutcomeData.of(failure.judged).fault)
        settings = visit.context.loaded.settings
        if settings.operators.restricted:
            check_operators_retest(visit.context.ledger, run, {monkey.name for monkey in settings.monkeys})
        monkey = failures[0].judged.entry
        return FaultRequest("", workload, reason=visit.reason, waiver=visit.waiver(), retest=run, monkey=monkey)

    fault = visit.values.get("fault", "")
    _require_listed(visit, fault)
    options = pick("fault", fault).options
    params = _read_params(visit, options)
    _require_permitted(visit, fault, options, params)
    for problem in options.find_param_problems(fault, params):
        raise UsageError(f"{problem.text}; {problem.hint}")
    for typo in options.find_likely_typos(fault, params):
        raise UsageError(f"{typo.text}; {typo.hint}")
    target = visit.values.get("previewed") or read_target(visit)
    request = FaultRequest(fault, target, params, read_hold(visit), reason=visit.reason, waiver=visit.waiver())
    request.check_hold(options, "the hold")
    return request


def _require_permitted(visit: Visit, fault: str, options: FaultOptions, params: Json) -> None:
    """Raise ``Refused`` if the fault needs, or the form sets, a parameter that is for administrators."""
    for name, param in _reserved_params(visit.console, options).items():
        if param.required or name in params:
            command = _inject_command(fault, read_target(visit), [name])
            why = "is for administrators" if param.admin_only else "runs code"
            raise Refused(
                f"the console does not accept `{name}`, because it {why}; "
                f"configure a monkey, or have an administrator run `{command}`"
            )
    if visit.context.loaded.settings.operators.restricted:
        for name in find_admin_values(options.params, params):
            raise parameter_refusal(fault, name)


def _read_params(visit: Visit, options: FaultOptions) -> dict[str, object]:
    """Return the parameters whose fields were filled in."""
    params = dict[str, object]()
    for name, param in declared_params(options.params).items():
        text = visit.values.get(f"set-{name}", "")  # leaving a field empty is the only way to omit its parameter
        if text.strip() or (text and param.narrows):
            params[name] = parse_param(text.strip(), param)
    return params


def _describe_need(need: Need) -> str:
    """Describe a need for a user of the form, which has the fault's parameters but not all of the command's options."""
    if need.kind == "parameter":
        name, is_set, value = need.option.removeprefix("--set ").partition("=")
        return f"{need.text}. To allow it, " + (f"set `{name}` to {value}" if is_set else f"use `simian inject {name}`")
    return f"{need.text}: `{need.command}`" if need.command else need.text


def _reserved_params(console: Console, options: FaultOptions) -> Mapping[str, Param]:
    """Return the parameters that the console neither offers nor accepts, because it cannot tell an administrator."""
    is_restricted = console.context.loaded.settings.operators.restricted
    return admin_params(options.params) if is_restricted else code_params(options.params)


def _inject_command(fault: str, workload: str, wanted: Collection[str]) -> str:
    """Return the command that injects a fault, with its required parameters and the ``wanted`` ones."""
    params = declared_params(pick("fault", fault).options.params)
    settings = [f"{name}=VALUE" for name, param in params.items() if param.required or name in wanted]
    return simian("inject {} {}" + " --set {}" * len(settings), fault, workload, *settings)


def _require_listed(visit: Visit, fault: str) -> None:
    if fault not in visit.context.loaded.settings.console.faults:
        raise Refused(f"the console may not inject {quoted(fault)}; the platform team can add it to `console.faults`")


def _notes(console: Console, request: FaultRequest, found: FaultPreview) -> Iterator[str]:
    """Yield what a user should know before confirming an allowed fault."""
    if console.context.loaded.settings.is_dry_run(request.monkey):
        yield "This will be a dry run, because of the configuration's `dry_run`."
    if found.needs_approval:
        yield "The fault will wait for approval."
    if request.waiver:
        yield request.waiver.note
    yield from (f"Warning: {warning}" for warning in found.checked.warnings)
    for reason in found.unmeasured:
        yield sentence(describe_measuring_gap(reason, has_counters=found.reads_counters))
    if found.reads_counters:
        yield "Real requests will be counted after the fault."
    elif not found.unmeasured:
        yield "Test requests or probes will measure the effect."
