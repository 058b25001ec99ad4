"""Compile and evaluate CEL (Common Expression Language) expressions, as used in a ValidatingAdmissionPolicy.

The work is done by the official CEL library.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any

from cel_expr_python import cel
from cel_expr_python.ext import ext_lists, ext_optional, ext_strings

from simian_army import Json
from simian_army.core.model.kubernetes.workload_facts import OBJECT
from simian_army.core.util.errors import ParameterError
from simian_army.core.util.text import suggest
from simian_army.monkeys.conformity.expression_functions import FUNCTIONS

NAMES = (
    *(function.name for function in FUNCTIONS),
    *("all", "exists", "exists_one", "filter", "has", "map"),
    *("bool", "bytes", "double", "duration", "dyn", "int", "string", "timestamp", "type", "uint"),
    *("contains", "endsWith", "matches", "size", "startsWith"),
    *("charAt", "format", "indexOf", "join", "lastIndexOf", "lowerAscii", "replace", "reverse", "split", "substring"),
    *("trim", "upperAscii"),
    *("distinct", "first", "flatten", "last", "slice", "sort", "sortBy"),
    *("hasValue", "optFlatMap", "optMap", "orValue"),
)
"""The known function names, used to suggest corrections for a misspelled one."""

ONLY_THE_OBJECT = f"the only available variable is `{OBJECT}`, which holds the manifest"
WITH_TWO_VARIABLES = ("all", "exists", "existsOne", "transformList", "transformMap", "transformMapEntry")
LIMITS = {
    "variables": f"to bind a value to a name, use [VALUE].all(NAME, EXPRESSION); {ONLY_THE_OBJECT}",
    **dict.fromkeys(WITH_TWO_VARIABLES, "use the one-variable form, as in list.all(item, ...) or map.all(key, ...)"),
    **dict.fromkeys(("find", "findAll"), "use matches()"),
    **dict.fromkeys(
        ("url", "isURL", "ip", "isIP", "cidr", "isCIDR", "semver", "isSemver"),
        "the only supported Kubernetes CEL libraries are `list` and `quantity`",
    ),
}
"""Hints to show when a custom rule uses a CEL feature that works in admission policies but is not supported here."""

IN_A_LIST = "contains() supports only strings; for a list, use `VALUE in LIST`"

_MISTAKE = re.compile(
    r"^(?:INVALID_ARGUMENT: )?ERROR: <input>:(\d+):(\d+): (.*?)(?: \[INVALID_ARGUMENT\])?$", re.MULTILINE
)
"""Matches a compiler error, capturing its line, column and message."""

_IN_FAMILY = re.compile(r"(base64|math|sets)\.\w+")
_UNDECLARED = re.compile(r"undeclared reference to '([^']+)'")
_COMPARED_NUMBERS = re.compile(
    r"found no matching overload for '_(?:[<>]=?|[!=]=)_' applied to '\((?:int|uint|double), (?:int|uint|double)\)'"
)
"""Matches the CEL compiler's error for a comparison of different numeric types, such as 2 > 1.5.

Kubernetes allows such comparisons, so an expression with no other errors is recompiled without type checking.
"""

_STATUS = re.compile(r"^[A-Z_]+: ")
"""Matches the status code at the start of an evaluation error."""


def compile_expression(key: str, expression: object) -> Callable[[Json], str | None]:
    """Compile an expression into a function that checks a manifest.

    The function returns None if the expression is true, an empty string if it is false, and an error message if it
    cannot be evaluated. ``key`` is the expression's location in the configuration.

    Raises:
        ParameterError: the expression is invalid; the message gives the position.
    """
    if not isinstance(expression, str) or not expression.strip():
        raise ParameterError(key, "the expression is missing", "use an expression such as object.spec.replicas >= 2")
    try:
        program = _ENVIRONMENT.compile(expression)
    except RuntimeError as error:
        mistakes = [(int(line), int(column), text) for line, column, text in _MISTAKE.findall(str(error))]
        if not mistakes:
            raise ParameterError(key, f"invalid expression: {str(error).splitlines()[0]}") from error
        if not all(_COMPARED_NUMBERS.search(text) for _, _, text in mistakes):
            raise _explain(key, expression, mistakes) from error
        program = _ENVIRONMENT.compile(expression, disable_check=True)
    result = program.return_type().name()
    if result not in {"BOOL", "DYN"}:
        raise ParameterError(key, f"the expression must evaluate to a bool, not {result.lower()}", "add a comparison")
    return lambda manifest: _evaluate(program, manifest)


def _evaluate(program: Any, manifest: Json) -> str | None:
    try:
        result = program.eval(data={OBJECT: manifest})
        kind = result.type().name()
        value = result.value()
    except (RuntimeError, TypeError, ValueError) as error:  # too expensive to evaluate, or invalid text
        kind = "ERROR"
        value = str(error)
    if kind == "BOOL":
        return None if value else ""
    if kind != "ERROR":
        return f"the expression must evaluate to a bool, not {kind.lower()}"
    problem = _STATUS.sub("", str(value).splitlines()[0], count=1)
    missing = problem.partition('Key not found in map : "')[2]  # the CEL library's exact wording
    if missing:  # an admission policy also rejects the object in this case
        return f"the object has no field {missing[:-1]}; guard optional fields with has()"
    hint = f"; {IN_A_LIST}" if "(list).contains(" in problem else ""
    return f"cannot be evaluated: {problem}{hint}"


def _explain(key: str, expression: str, mistakes: Sequence[tuple[int, int, str]]) -> ParameterError:
    """Convert the CEL compiler's first error to a ``ParameterError``.

    ``mistakes`` holds the line, column and message of each error. If an unsupported macro caused the first one, the
    message names that macro.
    """
    undeclared = []  # the line, column and name of each undeclared reference
    for line, column, message in mistakes:
        if match := _UNDECLARED.search(message):
            undeclared.append((line, column, match[1]))

    line, column, message = mistakes[0]
    starts_with_undeclared = bool(undeclared) and undeclared[0][:2] == (line, column)
    if not starts_with_undeclared:
        problem = message.partition(" expecting ")[0]  # omit the list of expected tokens
        hint = IN_A_LIST if "'contains'" in message else ""
        return ParameterError(key, f"{_place(expression, line, column)}: {problem}", hint)

    # An unsupported macro also leaves its variables undeclared, so report the macro first.
    macros = [(line, column, name) for line, column, name in undeclared if name in WITH_TWO_VARIABLES]
    line, column, name = macros[0] if macros else undeclared[0]
    return _explain_undeclared(key, expression, line, column, name)


def _explain_undeclared(key: str, expression: str, line: int, column: int, reference: str) -> ParameterError:
    """Return the error for an unknown variable or function, which the compiler reported at ``line`` and ``column``."""
    name = reference.partition(".")[0]
    text = expression.splitlines()[line - 1]
    start = text.rfind(name, 0, column + len(name) - 1)  # the column points at the "(" or "." after the name
    place = _place(expression, line, start + 1)

    if name in LIMITS:
        hint = LIMITS[name]
    elif diagnosis := _wrong_call(text, start, name):
        problem, hint = diagnosis
        return ParameterError(key, f"{place}: {problem}", hint)
    else:
        is_function = text[column - 1 : column] == "("
        hint = suggest(name, NAMES) if is_function else ONLY_THE_OBJECT

    form = " with two variables" if name in WITH_TWO_VARIABLES else ""
    return ParameterError(key, f"{place}: `{name}`{form} is not defined", hint)


def _wrong_call(text: str, start: int, name: str) -> tuple[str, str] | None:
    """Diagnose a bad function call at offset ``start`` of a CEL expression. Return (problem, suggestion), or None.

    This recognises a known function that is called incorrectly, and an unknown function in a namespace such as
    ``math``.
    """
    if match := _IN_FAMILY.match(text, start):
        function = match[0]  # such as math.abs
        namespace = match[1]
        available = sorted({known for known in NAMES if known.startswith(f"{namespace}.")})
        if function in available:
            hint = "check the argument types; to compare more than two numbers, pass them as one list"
            return f"{function} does not accept these arguments", hint
        return f"unknown function {function}", f"available: {', '.join(available)}"

    is_called = text.startswith("(", start + len(name))
    if name in NAMES and is_called:
        is_called_as_method = text.endswith(".", 0, start)
        hint = f"use {name}(VALUE)" if is_called_as_method else f"use VALUE.{name}()"
        return f"{name} is called incorrectly", hint
    return None


def _place(expression: str, line: int, column: int) -> str:
    return f"line {line}, column {column}" if "\n" in expression.strip() else f"column {column}"


def _environment() -> Any:
    overloads = defaultdict[str, list[Any]](list)
    for number, (name, arguments, result, call, method) in enumerate(FUNCTIONS):
        types = [getattr(cel.Type, argument) for argument in arguments]
        overload = cel.Overload(f"{name}_{number}", getattr(cel.Type, result), types, is_member=method, impl=call)
        overloads[name].append(overload)
    return cel.NewEnv(
        variables={OBJECT: cel.Type.DYN},
        functions=[cel.FunctionDecl(name, overloads[name]) for name in overloads],
        extensions=[ext_lists.ExtLists(), ext_optional.ExtOptional(), ext_strings.ExtStrings()],
    )


_ENVIRONMENT = _environment()
"""The CEL environment in which all expressions are compiled."""
