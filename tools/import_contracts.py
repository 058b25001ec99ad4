"""A contract type for `.importlinter`. The built-in ones forbid whole modules, and not single names."""

import ast
from collections.abc import Iterator
from pathlib import Path
from typing import cast

from grimp import ImportGraph
from importlinter import Contract, ContractCheck, fields, output


class ForbiddenNames(Contract):
    """Forbids the ``source_modules`` and their descendants to import or use any of the ``forbidden_names``."""

    source_modules = fields.ListField(subfield=fields.StringField())
    forbidden_names = fields.ListField(subfield=fields.StringField())

    def check(self, graph: ImportGraph, verbose: bool, **_options: object) -> ContractCheck:  # noqa: ARG002, FBT001
        """Search the modules that import from a forbidden name's module."""
        sources = tuple(f"{module}." for module in cast("list[str]", self.source_modules))
        uses = list[str]()
        for forbidden in cast("list[str]", self.forbidden_names):
            module, _, name = forbidden.rpartition(".")
            for importer in sorted(graph.find_modules_that_directly_import(module)):
                if f"{importer}.".startswith(sources) and name in _read_names(importer):
                    uses.append(f"{importer} uses {forbidden}")
        return ContractCheck(kept=not uses, metadata={"uses": uses})

    def render_broken_contract(self, check: ContractCheck) -> None:
        """Print each forbidden use."""
        for use in check.metadata["uses"]:
            output.print_error(use)


def _read_names(module: str) -> Iterator[str]:
    """Yield the names that a module imports, and the attributes that it reads."""
    path = Path(*module.split("."))
    file = path / "__init__.py" if path.is_dir() else path.with_suffix(".py")
    for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
        if isinstance(node, ast.alias):
            yield node.name
        elif isinstance(node, ast.Attribute):
            yield node.attr
