"""Repeat the shutdown test locally and in Compose, while the cores are busy and `simian` is paused again and again.

No run may pass a weak service or accuse a sound one, and at least 90 % must give a verdict. This needs root.
"""

import argparse
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from tools.cluster.docker import Engine, running_engine
from tools.cluster.fleet import SIMIAN
from tools.cluster.process import Part
from tools.cluster.waiting import until
from tools.weaknesses.catalogue import IMAGES
from tools.weaknesses.images import PROGRAMS, QUICK_SIDECAR, image_name, write_image
from tools.weaknesses.local import in_own_network, is_listening
from tools.weaknesses.score import Figure

REPEATS = 10
BUSY_PROCESSES = 8
CORES = 2
LONGEST_PAUSE = 0.25
"""In seconds. As much time passes between pauses, on average, as during them."""

MIN_VERDICTS = 0.9
PLACES = ("local", "compose")
WEAKNESS = "cuts-requests-in-flight"

_PROGRAM = PROGRAMS / "stopping.py"
_PORT = 8080
_STORE_PORT = 8081
_RUN_LIMIT = 900
"""The seconds after which a run is interrupted, and has no verdict. One usually takes a minute or two."""

_LARGE_ORDER = json.dumps({"note": "x" * 30_000})
"""Larger than the server's read buffer, so that its exit resets the connection."""


@dataclass(frozen=True)
class Service:
    """A behaviour of ``programs/stopping.py``, and the request with which it is tested."""

    name: str
    request: str
    is_weak: bool


SERVICES = (
    Service("drains", "/products", is_weak=False),
    Service("one-at-a-time", "/products", is_weak=False),
    Service("closes-idle-connections", "/export", is_weak=False),
    Service("exits-immediately", "/export", is_weak=True),
    Service("exits-on-a-timer", "/products", is_weak=True),
    Service("exits-with-unread-body", "POST /orders @order.json", is_weak=True),
)


@dataclass(frozen=True)
class Result:
    """The outcome of one ``simian test``."""

    service: Service
    place: str
    exit_code: int
    weaknesses: Sequence[str] = ()
    evidence: str = ""

    @property
    def has_verdict(self) -> bool:
        """True if the run passed, or named a weakness. For a weak service, only its real weakness counts."""
        if self.exit_code == 0:
            return True
        return WEAKNESS in self.weaknesses if self.service.is_weak else bool(self.weaknesses)

    def __str__(self) -> str:
        return f"{self.service.name} ({self.place}): exit code {self.exit_code}; {self.evidence}"


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark. Return 1 if a criterion is missed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--repeats", type=int, default=REPEATS, help="how often each service is tested in each place")
    parser.add_argument("--busy", type=int, default=BUSY_PROCESSES, help="how many busy processes share the cores")
    parser.add_argument("--places", nargs="+", default=PLACES, choices=PLACES)
    parser.add_argument("--parallel", type=int, default=3, help="the most runs at a time")
    options = parser.parse_args(arguments)
    if min(options.repeats, options.parallel) < 1 or options.busy < 0:
        parser.error("--repeats and --parallel must be at least 1, and --busy at least 0")

    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:CORES])
    results: list[Result] = []
    for place in options.places:
        results += _run_all(place, options.repeats, options.busy, options.parallel)
    figures = score(results)
    print(*figures, sep="\n")
    if options.repeats < REPEATS or options.busy < BUSY_PROCESSES or set(options.places) != set(PLACES):
        print(
            f"Partial run: the targets apply to {REPEATS} repeats in both places, with {BUSY_PROCESSES} busy processes."
        )
    return int(not all(figure.met for figure in figures))


def score(results: Sequence[Result]) -> list[Figure]:
    """Compare the results with the criteria."""
    weak = [result for result in results if result.service.is_weak]
    sound = [result for result in results if not result.service.is_weak]
    passed = [str(result) for result in weak if result.exit_code == 0]
    accused = [str(result) for result in sound if result.weaknesses]
    undecided = [str(result) for result in results if not result.has_verdict]
    verdicts = len(results) - len(undecided)
    return [
        Figure(f"shutdown tests that passed a weak service: {len(passed)} of {len(weak)}", not passed, passed),
        Figure(f"shutdown tests that accused a sound service: {len(accused)} of {len(sound)}", not accused, accused),
        Figure(
            f"shutdown tests with a verdict: {verdicts} of {len(results)} (target {MIN_VERDICTS:.0%})",
            verdicts / len(results) >= MIN_VERDICTS,
            undecided,
        ),
    ]


def _run_all(place: str, repeats: int, busy: int, parallel: int) -> Iterator[Result]:
    with ExitStack() as stack:
        test = _test_locally
        if place == "compose":
            engine = stack.enter_context(running_engine())
            engine.load(write_image(IMAGES[QUICK_SIDECAR]))
            test = partial(_test_in_compose, engine)
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="simian-busy-")))
        for _ in range(busy):
            stack.callback(Part([sys.executable, "-c", "while True: pass"], folder / "busy.log").kill)
        pool = ThreadPoolExecutor(parallel)
        stack.callback(pool.shutdown, cancel_futures=True)
        for result in pool.map(test, SERVICES * repeats):
            print(result, flush=True)
            yield result


def _test_locally(service: Service) -> Result:
    def test() -> Result:
        store_address = f"127.0.0.1:{_STORE_PORT}"
        settings = {"HOST": "127.0.0.1", "PORT": str(_PORT), "STORE_URL": f"http://{store_address}/", "no_proxy": "*"}
        program = [sys.executable, str(_PROGRAM)]
        with tempfile.TemporaryDirectory(prefix="simian-busy-") as name:
            folder = Path(name)
            store = Part(["/usr/bin/env", "HOST=127.0.0.1", f"PORT={_STORE_PORT}", *program, "store"], folder / "log")
            try:
                until("the store to listen", lambda: is_listening(_STORE_PORT), 120)
                options = ["--port", str(_PORT), "--dependency", store_address, "--", *program, service.name]
                return _run_paused(service, "local", options, settings, folder)
            finally:
                store.kill()

    return in_own_network(test)


def _test_in_compose(engine: Engine, service: Service) -> Result:
    image = image_name(QUICK_SIDECAR)

    def describe(behaviour: str, port: int) -> dict[str, object]:
        return {
            "image": image,
            "command": ["python3", "/stopping.py", behaviour],
            "volumes": ["./stopping.py:/stopping.py:ro"],
            "environment": {"HOST": "0.0.0.0", "PORT": str(port), "STORE_URL": f"http://store:{_STORE_PORT}/"},
            "expose": [port],
        }

    folder = Path(tempfile.mkdtemp(prefix="shop", suffix="0", dir=engine.folder))  # this names the project
    shutil.copy(_PROGRAM, folder)
    web = describe(service.name, _PORT) | {"depends_on": ["store"]}
    services = {"web": web, "store": describe("store", _STORE_PORT)}
    (folder / "compose.yaml").write_text(json.dumps({"services": services}))
    try:
        engine.docker("compose", "up", "--detach", "store", cwd=folder)
        return _run_paused(service, "compose", ["--compose", "web", "--image", image], engine.environment, folder)
    finally:
        engine.docker("compose", "down", cwd=folder)


def _run_paused(
    service: Service, place: str, options: Sequence[str], settings: Mapping[str, str], folder: Path
) -> Result:
    (folder / "order.json").write_text(_LARGE_ORDER)
    command = [str(SIMIAN), "test", "--json", "--only", "shutdown", "--request", service.request, *options]
    environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "TMPDIR": str(folder), **settings}
    with subprocess.Popen(
        command, env=environment, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as process:
        try:
            with _pausing(process):
                output, errors = process.communicate(timeout=_RUN_LIMIT)
        except subprocess.TimeoutExpired:
            process.terminate()
            output, errors = process.communicate()
    if not output:
        return Result(service, place, process.returncode, evidence=errors.strip())
    document = json.loads(output)
    weaknesses = [weakness["id"] for weakness in document["weaknesses"]]
    evidence = "; ".join(test["evidence"] for test in document["tests"])
    return Result(service, place, process.returncode, weaknesses, evidence)


@contextmanager
def _pausing(process: subprocess.Popen[str]) -> Iterator[None]:
    """Keep pausing a process, but not its children, as a CPU limit or an overloaded machine would."""
    is_over = threading.Event()
    chance = random.Random()

    def pause_repeatedly() -> None:
        while not is_over.wait(chance.uniform(0, LONGEST_PAUSE)):
            process.send_signal(signal.SIGSTOP)
            is_over.wait(chance.uniform(0, LONGEST_PAUSE))
            process.send_signal(signal.SIGCONT)

    thread = threading.Thread(target=pause_repeatedly)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up as after Ctrl-C
    sys.exit(main())
