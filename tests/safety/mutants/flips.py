"""Find the comparisons in a module, and invert each one."""

import ast
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

OPERATORS: dict[str, Any] = {
    "<": ast.Lt, "<=": ast.LtE, ">": ast.Gt, ">=": ast.GtE, "==": ast.Eq, "!=": ast.NotEq,
    "in": ast.In, "not in": ast.NotIn, "is": ast.Is, "is not": ast.IsNot, "and": ast.And, "or": ast.Or,
}  # fmt: skip
SIGNS = {operator: sign for sign, operator in OPERATORS.items()}
FLIPS = {
    "<": ("<=", ">="), "<=": ("<", ">"), ">": (">=", "<="), ">=": (">", "<"), "==": ("!=",), "!=": ("==",),
    "in": ("not in",), "not in": ("in",), "is": ("is not",), "is not": ("is",), "and": ("or",), "or": ("and",),
}  # fmt: skip
"""A comparison with an order is flipped at its limit and as a whole."""


@dataclass(frozen=True)
class Flip:
    """One comparison of a module the other way round: in which function, from what to what, and the module so changed.

    ``text`` is the expression as it stands; the same one twice in a function is told apart by ``number``.
    """

    module: str
    where: str
    text: str
    change: str
    number: int
    make_tree: Callable[[], ast.Module]

    def __str__(self) -> str:
        """Its first columns in survivors.md, whatever line it moves to."""
        number = f" ({self.number})" if self.number > 1 else ""
        text = self.text.replace("|", "\\|")
        return f"| {self.module} | {self.where or '(module)'} | `{text}`{number} | {self.change} |"


def flips(module: str, source: str) -> Iterator[Flip]:
    """Yield every flip of a module, in order."""
    tree = ast.parse(source)
    seen = Counter[tuple[str, str, str]]()
    for number, (where, node) in enumerate(_comparisons(tree)):
        text = " ".join(ast.unparse(node).split())
        for index, sign, change in _changes(node):
            seen[where, text, change] += 1
            make_tree = partial(_flipped, source, number, index, sign)
            yield Flip(module, where, text, change, seen[where, text, change], make_tree)


def _flipped(source: str, number: int, index: int, sign: str) -> ast.Module:
    tree = ast.parse(source)
    _flip(list(_comparisons(tree))[number][1], index, sign)
    return ast.fix_missing_locations(tree)


def _comparisons(node: ast.AST, where: str = "") -> Iterator[tuple[str, Any]]:
    """Yield each comparison with the name of its function."""
    for child in ast.iter_child_nodes(node):
        is_negation = isinstance(child, ast.UnaryOp) and isinstance(child.op, ast.Not)
        if is_negation or isinstance(child, ast.Compare | ast.BoolOp):
            yield where, child
        is_named = isinstance(child, ast.FunctionDef | ast.ClassDef)
        yield from _comparisons(child, f"{where}.{child.name}".lstrip(".") if is_named else where)


def _changes(node: Any) -> Iterator[tuple[int, str, str]]:
    """Yield which operator of a comparison becomes what, and that in words."""
    if isinstance(node, ast.UnaryOp):
        yield 0, "", "not → (nothing)"
        return
    operators = node.ops if isinstance(node, ast.Compare) else [node.op]
    for index, old in enumerate(SIGNS[type(operator)] for operator in operators):
        for new in FLIPS[old]:
            yield index, new, f"{old} → {new}" + (f" (the {index + 1}.)" if len(operators) > 1 else "")


def _flip(node: Any, index: int, sign: str) -> None:
    if isinstance(node, ast.UnaryOp):
        node.operand = ast.UnaryOp(ast.Not(), node.operand)  # twice is as good as never, and stays a bool
    elif isinstance(node, ast.Compare):
        node.ops[index] = OPERATORS[sign]()
    else:
        node.op = OPERATORS[sign]()
