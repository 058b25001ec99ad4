"""Collect the notes that a run's result shows about its inputs: ignored annotations, and a dry run's parameters."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from simian_army.core.model.entities import Fault
from simian_army.core.model.params import describe_params
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import span
from simian_army.core.util.values import replace
from simian_army.engine.context import CheckContext
from simian_army.engine.model import CheckedFault
from simian_army.results.base.phrases import short_names

MOST_WORKLOADS = 20
"""How many workloads' annotations are read for one fault. Each takes a request, and a zone has hundreds."""

MOST_NOTES = 5
"""How many ignored annotations a fault names, so that they do not bury the result. `simian check` lists them all."""


def add_notes(context: CheckContext, monkey: ConfiguredMonkey, checked: CheckedFault) -> CheckedFault:
    """Return a prepared fault with its notes. Resilience tests and restarts of callers get none."""
    fault = checked.fault
    if not checked.taken or fault.is_test or fault.restart_for:
        return checked
    notes = list(_describe_settings(context, fault)) if context.is_dry_run(monkey) else []
    if fault.target.platform == "kubernetes":
        notes += _describe_problems(context.find_annotation_problems(_judged_workloads(context, monkey, fault)))
    return replace(checked, notes=notes)


def _describe_problems(problems: Mapping[str, Sequence[str]]) -> list[str]:
    """Return a sentence for each ignored annotation of these workloads."""
    notes = [f"{short_names(workload)}: {problem}." for workload, found in problems.items() for problem in found]
    if len(notes) > MOST_NOTES:
        notes[MOST_NOTES:] = [f"`simian check` lists the other ignored annotations ({len(notes) - MOST_NOTES})."]
    return notes


def _describe_settings(context: CheckContext, fault: Fault) -> Iterator[str]:
    options = context.kinds.options[fault.kind]
    applied = options.applied_params(fault) if options.applied_params else {}
    params = describe_params(options.params, {**fault.params, **applied})
    settings = [f"with {params}"] if params else []
    if fault.hold and not options.ends_with_effect:
        settings.insert(0, f"for {span(fault.hold)}")
    if settings:
        yield f"{fault.kind} would run {', '.join(settings)}."


def _judged_workloads(context: CheckContext, monkey: ConfiguredMonkey, fault: Fault) -> list[str]:
    """Return the workloads whose annotations apply to a fault, starting with its target's."""
    target = fault.target
    groups = [target.group, *(other.group for other in fault.others)]
    if monkey.measures.includes_callers:
        with suppress(PlatformError):  # the measurement reports this
            groups += sorted(
                context.find_callers([target] if target.kind == "service" else [target, *fault.others]).groups
            )
    if monkey.only_in:  # tenants read a GameDay object's result
        groups = [group for group in groups if group.startswith(f"{monkey.only_in}/")]
    return list(dict.fromkeys(filter(None, groups)))[:MOST_WORKLOADS]
