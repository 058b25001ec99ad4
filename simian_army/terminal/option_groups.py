"""Declare a command's options in classes, which ``--help`` shows as sections. Typer has sections only with Rich."""

from collections.abc import Callable, Iterable
from inspect import Parameter, Signature, signature
from typing import Any, get_type_hints


def with_option_groups[Function: Callable[..., object]](groups: Iterable[type]) -> Callable[[Function], Function]:
    """Make each annotated attribute of the ``groups`` an option, which the function receives by keyword."""

    def decorate(function: Function) -> Function:
        *parameters, _keywords = signature(function).parameters.values()
        headings = {}
        for group in groups:
            for name, annotation in get_type_hints(group, include_extras=True).items():
                parameters.append(
                    Parameter(name, Parameter.KEYWORD_ONLY, default=getattr(group, name), annotation=annotation)
                )
                headings[name] = (group.__doc__ or group.__name__).removesuffix(".")
        vars(function).update(__signature__=Signature(parameters), headings=headings)
        return function

    return decorate


def write_sections(context: Any, formatter: Any) -> None:
    """Write the help of a command's arguments and options, each under its group's heading."""
    headings = getattr(context.command.callback, "headings", {})
    ungrouped = "Other options" if headings else "Options"
    sections: dict[str, list[tuple[str, str]]] = {"Arguments": []}
    for parameter in context.command.get_params(context):
        if record := parameter.get_help_record(context):
            heading = (
                "Arguments" if parameter.param_type_name == "argument" else headings.get(parameter.name, ungrouped)
            )
            sections.setdefault(heading, []).append(record)
    for heading, records in sections.items():
        if records:
            with formatter.section(heading):
                formatter.write_dl(records)
