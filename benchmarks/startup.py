"""Measure the time until commands send their first request or exit, compared with bare Python and its imports.

Nothing is sent. On a busy machine, compare CPU time. `BESIDE=FOLDER` adds the commands of another
checkout with a .venv. `python -m benchmarks.startup late` shows how much time each lazy import saves.
"""

import os
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from subprocess import DEVNULL, Popen, run
from tempfile import TemporaryDirectory

from benchmarks.parts.first_request import COMMANDS, LATE, until_first_request, write_config
from tools.figures import Figure, report_figures

RUNS = 15
LIBRARIES = "import msgspec, sqlite3, typer, yaml"
WITH_CLIENT = f"{LIBRARIES}, kubernetes"
TARGETS = {"--help": 0.15, "audit": 0.45}
"""Seconds on an idle core, for the commands that reach no cluster."""
LIMITS = {"--help": 2, "audit": 5}
"""The regression limits of those commands' CPU time, relative to importing ``LIBRARIES``."""
CLUSTER_LIMIT = 2
"""The same for all other commands, relative to importing ``WITH_CLIENT``. They have no target."""


def measure(command: Sequence[str], folder: str, environment: dict[str, str]) -> tuple[float, float]:
    """Run a command, and return its wall-clock and CPU time in seconds."""
    start = time.perf_counter()
    with Popen(command, cwd=folder, env=environment, stdout=DEVNULL, stderr=DEVNULL) as child:
        _, status, usage = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)
    return time.perf_counter() - start, usage.ru_utime + usage.ru_stime


def main() -> int:
    commands = {
        "python -c pass": [sys.executable, "-c", "pass"],
        "libraries only": [sys.executable, "-c", LIBRARIES],
        "with the client": [sys.executable, "-c", WITH_CLIENT],
        **{f"simian {name}": until_first_request(arguments) for name, arguments in COMMANDS.items()},
    }
    if beside := os.environ.get("BESIDE"):
        for name, arguments in COMMANDS.items():
            commands[f"simian {name} (other)"] = [f"{beside}/.venv/bin/python", *until_first_request(arguments)[1:]]
    times: dict[str, list[tuple[float, float]]] = {name: [] for name in commands}
    with TemporaryDirectory(prefix="simian-bench-") as folder:
        environment = {**os.environ, **write_config(Path(folder))}
        for _ in range(RUNS + 1):  # alternate, so that a busy machine slows all of them; the first run is a warm-up
            for name, command in commands.items():
                times[name].append(measure(command, folder, environment))
    print(f"time to first request, best of {RUNS} runs: wall-clock and CPU seconds")
    best = {name: [min(column) for column in zip(*taken[1:], strict=True)] for name, taken in times.items()}
    for name, (seconds, processor) in sorted(best.items()):
        print(f"  {name:24} {seconds:6.3f} {processor:6.3f}")
    figures = [Figure(name, best[f"simian {name}"][0], "s", target=target) for name, target in TARGETS.items()]
    for name in COMMANDS:
        cpu_seconds = best[f"simian {name}"][1]
        if name in LIMITS:
            ratio = cpu_seconds / best["libraries only"][1]
            figures.append(Figure(f"{name}, CPU", ratio, "x the libraries", limit=LIMITS[name]))
        else:
            ratio = cpu_seconds / best["with the client"][1]
            figures.append(Figure(f"{name}, CPU", ratio, "x the libraries with the client", limit=CLUSTER_LIMIT))
    return report_figures(figures)


def late_imports() -> None:
    print("CPU milliseconds that each import would add to a command, best of 3 runs")
    with TemporaryDirectory(prefix="simian-bench-") as folder:
        environment = {**os.environ, **write_config(Path(folder))}
        for module, words in LATE.items():
            command = until_first_request(words.split())
            variables = {**environment, "IMPORT_AT_THE_END": module}
            runs = (run(command, cwd=folder, env=variables, capture_output=True, text=True, check=True) for _ in "123")
            least = min(float(ended.stdout.rpartition("seconds:")[2].split()[0]) for ended in runs)
            print(f"  {least * 1000:5.0f}  {module}, for simian {words}")


if __name__ == "__main__":
    sys.exit(late_imports() if sys.argv[1:] == ["late"] else main())
