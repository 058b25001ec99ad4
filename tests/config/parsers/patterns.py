"""Find every regular expression in the source, and generate inputs that would cause excessive backtracking."""

import ast
import pkgutil
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from importlib import import_module
from itertools import product
from pathlib import Path
from re import _constants as codes  # type: ignore[attr-defined]
from re import _parser as parser  # type: ignore[attr-defined]
from types import ModuleType
from typing import Any, NamedTuple

import simian_army

TEXT_AT = {"match": 1, "fullmatch": 1, "search": 1, "split": 1, "findall": 1, "finditer": 1, "sub": 2, "subn": 2}
"""The functions of ``re``, and which of their arguments is the text. Flags come after it."""

REPEATS = (codes.MAX_REPEAT, codes.MIN_REPEAT, codes.POSSESSIVE_REPEAT)
SAMPLES = {
    codes.CATEGORY_DIGIT: "1",
    codes.CATEGORY_SPACE: " ",
    codes.CATEGORY_WORD: "a",
    codes.CATEGORY_NOT_SPACE: "a",
    codes.CATEGORY_NOT_WORD: "-",
    codes.CATEGORY_NOT_DIGIT: "a",
}


class Use(NamedTuple):
    """A pattern, and a function of ``re`` that the source calls with it."""

    place: str
    pattern: re.Pattern[Any]
    function: str


def find_uses() -> tuple[list[Use], list[str]]:
    """Return all patterns in the source, and the places of those that are put together while the program runs."""
    trees = {module: ast.parse(Path(str(module.__file__)).read_text()) for module in _modules()}
    calls = [(module, node) for module, tree in trees.items() for node in ast.walk(tree) if isinstance(node, ast.Call)]
    functions: defaultdict[str, set[str]] = defaultdict(
        set
    )  # by what they are called on: a name, or the pattern itself
    for _, call in calls:
        if isinstance(call.func, ast.Attribute) and call.func.attr in TEXT_AT:
            functions[ast.unparse(call.func.value)].add(call.func.attr)
    names = {
        id(node.value): ast.unparse(target)
        for tree in trees.values()
        for node in ast.walk(tree)
        if isinstance(node, ast.Assign | ast.AnnAssign) and node.value
        for target in (node.targets if isinstance(node, ast.Assign) else [node.target])
    }
    uses: list[Use] = []
    unknown: list[str] = []
    for module, call in calls:
        for pattern, flags, used in _patterns_in(call, functions[names.get(id(call), ast.unparse(call))]):
            place = f"{module.__name__}:{call.lineno}"
            try:
                compiled = re.compile(_evaluate(pattern, module), sum(_evaluate(flag, module) for flag in flags))
            except NameError:
                unknown.append(place)
                continue
            uses += [Use(place, compiled, function) for function in used or {"search"}]
    return uses, unknown


def slow_texts(pattern: re.Pattern[Any], length: int) -> Iterator[str]:
    """Yield texts of this length that repeat what the pattern looks for, and end as it does not expect."""
    tree = parser.parse(pattern.pattern, pattern.flags)
    before = list(dict.fromkeys(_before_repeats(tree, "")))
    characters = list(dict.fromkeys(_characters(tree)))[:12]
    pairs = [first + second for first, second in product(characters[:6], repeat=2) if first != second]
    for start, repeated, end in product(
        ["", *filter(None, before)] if before else [], [*characters, *pairs], ("", "\0")
    ):
        yield start + repeated * (length // len(repeated)) + end


def _modules() -> Iterator[ModuleType]:
    for found in pkgutil.walk_packages(simian_army.__path__, "simian_army."):
        if not found.name.endswith("__main__"):
            yield import_module(found.name)


def _patterns_in(call: ast.Call, functions: set[str]) -> Iterator[tuple[ast.expr, list[ast.expr], set[str]]]:
    """Yield the pattern of a call with its flags, and the functions that it is used with."""
    name = ast.unparse(call.func)
    given = {keyword.arg: keyword.value for keyword in call.keywords}
    function = name.removeprefix("re.")
    if name == "re.compile":
        yield call.args[0], [*call.args[1:], *filter(None, [given.get("flags")])], functions
    elif function != name and function in TEXT_AT:
        flags = (
            call.args[TEXT_AT[function] + 1 :]
            if function in ("match", "fullmatch", "search", "findall", "finditer")
            else []
        )
        yield call.args[0], [*flags, *filter(None, [given.get("flags")])], {function}
    elif "pattern" in given:  # of a field in the configuration, or in an answer
        yield given["pattern"], [], {"fullmatch"}


def _evaluate(expression: ast.expr, module: ModuleType) -> Any:
    return eval(ast.unparse(expression), vars(module))


def _inner(code: Any, value: Any) -> Iterable[Any]:
    """Return the parts of a pattern within one of its parts."""
    if code in REPEATS:
        return [value[2]]
    if code is codes.SUBPATTERN:
        return [value[3]]
    if code is codes.BRANCH:
        return list(value[1])
    if code in (codes.ASSERT, codes.ASSERT_NOT):
        return [value[1]]
    return [value] if code in (codes.IN, codes.ATOMIC_GROUP) else []


def _characters(tree: Any) -> Iterator[str]:
    """Yield characters that the pattern names, or that are among those that it names."""
    for code, value in tree:
        if code in (codes.LITERAL, codes.RANGE):
            yield chr(value if code is codes.LITERAL else value[0])
        elif code in (codes.NOT_LITERAL, codes.ANY):
            yield "a"
        elif code is codes.CATEGORY:
            yield SAMPLES[value]
        for part in _inner(code, value):
            yield from _characters(part)


def _sample(tree: Any) -> str:
    """Return a short text that the pattern, or a part of it, matches as a rule."""
    text = ""
    for code, value in tree:
        if code is codes.IN and value[0][0] is codes.NEGATE:
            text += next(character for character in "ab1 " if character not in _characters(value))
        elif code in (codes.ASSERT, codes.ASSERT_NOT):
            continue
        elif code in REPEATS:
            text += _sample(value[2]) * min(value[0] or value[1], max(value[0], 1))
        elif code in (codes.SUBPATTERN, codes.ATOMIC_GROUP, codes.BRANCH):
            text += _sample(next(iter(_inner(code, value))))
        else:
            text += next(_characters([(code, value)]), "")
    return text


def _before_repeats(tree: Any, before: str) -> Iterator[str]:
    """Yield a text for each place where the pattern repeats something, which leads there."""
    for code, value in tree:
        if code in REPEATS and value[1] > 100:
            yield before
        if code is not codes.IN:
            for part in _inner(code, value):
                yield from _before_repeats(part, before)
        before += _sample([(code, value)])
