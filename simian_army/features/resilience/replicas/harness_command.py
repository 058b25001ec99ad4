"""The command that runs the harness on a stock Python image. Anyone who audits the pod can read its source."""

from importlib.resources import files

PYTHON = ("python3", "-I", "-S", "-c")

_PACKAGE = "simian_army.features.resilience.harness"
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

COMPOSE_MODULES = (
    "databases.session",
    "databases.sql",
    "databases.postgresql",
    "databases.mysql",
    "databases.redis",
    "databases.tap",
    "prober",
    "attached",
)
"""The further modules of a Compose sidecar, which also runs the probes and can demote a database."""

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
        source = files(_PACKAGE).joinpath(f"{name.replace('.', '/')}.py")
        command += [name, source.read_text("utf-8")]
    return command
