"""The command that runs the harness on a stock Python image. Anyone who audits the pod can read its source."""

from __future__ import annotations

from importlib.resources import files

PYTHON = ("python3", "-I", "-S", "-c")

_PACKAGE = "simian_army.resilience.harness"
_MODULES = (
    "clock",
    "messages",
    "dead_host",
    "connection",
    "proxy",
    "response",
    "outgoing",
    "kernel_tables",
    "client",
    "burst",
    "harness",
    "main",
)
"""Each module comes after those that it imports."""

_LOADER = f"""import sys, types
package = sys.modules["{_PACKAGE}"] = types.ModuleType("{_PACKAGE}")
for name, source in zip(sys.argv[1::2], sys.argv[2::2]):
    module = types.ModuleType("{_PACKAGE}." + name)
    sys.modules[module.__name__] = vars(package)[name] = module
    exec(compile(source, name + ".py", "exec"), vars(module))
module.main()
"""


def harness_command(*more: str) -> list[str]:
    """Return the command: a loader, followed by the name and the source of each module.

    It runs ``main`` of the last module, so ``more`` modules can provide another entry point.
    """
    command = [*PYTHON, _LOADER]
    for name in (*_MODULES, *more):
        command += [name, files(_PACKAGE).joinpath(f"{name}.py").read_text("utf-8")]
    return command
