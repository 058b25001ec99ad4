"""Reject lines that assign several values at once, such as ``a, b = x, y``. Ruff has no rule for this.

Unpacking a single value, as in ``host, port = address``, is fine.
"""

import ast
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path


def main(arguments: Sequence[str]) -> int:
    """Check the named files, or all Python files that Git does not ignore. Return 1 if any line must be split."""
    exit_code = 0
    for path in map(Path, arguments) if arguments else _python_files():
        for line in multiple_assignments(path.read_text(encoding="utf-8")):
            print(f"{path}:{line}: several values are assigned at once; give each its own line")
            exit_code = 1
    return exit_code


def multiple_assignments(source: str) -> Iterator[int]:
    """Yield the number of each line that assigns a list of values to a list of names."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Assign) and _is_list(node.value) and any(map(_is_list, node.targets)):
            yield node.lineno


def _is_list(node: ast.expr) -> bool:
    return isinstance(node, ast.Tuple | ast.List)


def _python_files() -> Iterator[Path]:
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.py"]
    names = subprocess.check_output(command, text=True, timeout=60).split("\0")
    for name in names:
        if Path(name).is_file():
            yield Path(name)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
