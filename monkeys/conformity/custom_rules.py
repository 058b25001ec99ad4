"""User-defined rules: CEL expressions in the configuration, and functions from installed packages."""

import re
from collections.abc import Callable, Collection, Iterator, Mapping
from importlib.util import find_spec
from typing import Any

from simian_army import Json, Target
from simian_army.core.model.kubernetes.workload_facts import OBJECT
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.errors import ParameterError
from simian_army.core.util.log import warn
from simian_army.core.util.text import suggest_or_list
from simian_army.monkeys.conformity.rule import WORKLOADS, Problem, Rule

KEYS = ("name", "expression", "message", "severity", "kinds")
SEVERITIES = ("info", "warning", "error")
NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")


def rules_of_configuration(validations: object, taken: Collection[str] = ()) -> tuple[Rule, ...]:
    """Build a rule from each expression in the ``with.validations`` setting. ``taken`` lists the names already in use.

    Raises:
        ParameterError: an entry is invalid.
    """
    if not isinstance(validations, list | tuple):
        raise ParameterError("validations", "must be a list", "use [{name: ..., expression: ..., message: ...}]")
    rules = tuple(_rule(f"validations[{number}]", validation) for number, validation in enumerate(validations))
    names = set(taken)
    for number, rule in enumerate(rules):
        if rule.name in names:
            raise ParameterError(f"validations[{number}].name", f"duplicate rule name {rule.name}", "use a unique name")
        names.add(rule.name)
    return rules


def installed_rules() -> Iterator[Rule]:
    """Yield a rule for each function registered by an installed package, logging any that fail to load."""
    for name, plugin in installed("rule").items():
        if plugin.make is None:
            warn("disabled", rule=name, why=plugin.error)
            continue
        first_paragraph = (plugin.make.__doc__ or name).partition("\n\n")[0]
        reason = " ".join(first_paragraph.split())
        yield Rule(name, "warning", reason, _call(plugin.make), (OBJECT,))


def _call(function: Callable[..., Any]) -> Callable[[Target], Problem | None]:
    def check(target: Target) -> Problem | None:
        manifest = target.facts.get(OBJECT)
        if not isinstance(manifest, Mapping):
            return None
        try:
            problem = function(manifest)
        except Exception as error:  # noqa: BLE001 - a third-party function may raise anything
            return Problem(f"the rule raised {type(error).__name__}: {error}; fix the rule, or uninstall its package")
        return Problem(str(problem)) if problem else None

    return check


def _rule(key: str, validation: object) -> Rule:
    if not isinstance(validation, Mapping):
        raise ParameterError(key, f"{validation!r} is not a mapping", "use {name: ..., expression: ..., message: ...}")
    if unknown := next((name for name in validation if name not in KEYS), None):
        raise ParameterError(f"{key}.{unknown}", "unknown key", suggest_or_list(str(unknown), KEYS))
    name = validation.get("name")
    severity = validation.get("severity", "warning")
    if not isinstance(name, str) or not NAME.fullmatch(name):
        raise ParameterError(f"{key}.name", f"{name!r} is not a valid rule name", "use a name such as team-label")
    if severity not in SEVERITIES:
        raise ParameterError(
            f"{key}.severity", f"{severity!r} is not a valid severity", f"use one of {', '.join(SEVERITIES)}"
        )
    kinds = validation.get("kinds", WORKLOADS)
    if not isinstance(kinds, list | tuple) or not kinds or not all(isinstance(kind, str) for kind in kinds):
        raise ParameterError(
            f"{key}.kinds", f"{kinds!r} is not a list of kinds", "use a list such as [deployment, service]"
        )

    if find_spec("cel_expr_python") is None:
        problem = "CEL expressions need the package cel-expr-python, which has no build for Python 3.15 yet"
        raise ParameterError(f"{key}.expression", problem, "use Python 3.14, or remove the rule")

    from simian_army.monkeys.conformity.expressions import compile_expression

    expression = validation.get("expression")
    message = str(validation.get("message") or f"failed expression: {expression}")
    check = _evaluate(compile_expression(f"{key}.expression", expression), message)
    return Rule(name, severity, message, check, (OBJECT,), tuple(kind.lower() for kind in kinds))


def _evaluate(expression: Callable[[Json], str | None], message: str) -> Callable[[Target], Problem | None]:
    """Turn a compiled expression into a rule's check, which reports ``message`` unless the expression is true."""

    def check(target: Target) -> Problem | None:
        manifest = target.facts.get(OBJECT)
        if not isinstance(manifest, Mapping):
            return None
        error = expression(manifest)  # None if the expression is true, and empty if it is false
        if error is None:
            return None
        return Problem(f"{message} ({error})" if error else message)

    return check
