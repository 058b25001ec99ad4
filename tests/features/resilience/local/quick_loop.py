"""Time retests, `--parallel` and failing runs, from the start of each command to its exit, with real Redis servers."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from simian_army.core.util.clock import SystemClock
from tools.cluster.process import free_port
from tools.figures import Figure

SERVICE = (sys.executable, str(Path(__file__).with_name("redis_service.py")), "{port}")
WORKER = (sys.executable, str(Path(__file__).with_name("redis_worker.py")))
LONGEST_RUN = 1200  # seconds


def retest() -> Iterator[Figure]:
    """Find a missing timeout in a whole test, set a timeout of 2 s, and run the command that was printed."""
    with _redis() as address:
        found, _ = _simian_test(["--verbose", *_arguments([address])], timeout="", exit_code=1)
        advice = found.replace("\\\n", "").partition("\nno-timeout (")[2]
        words = shlex.split(re.findall(r"simian(?:_army)? test (.+)", advice)[0])
        others = re.findall(r"`(--experiment [^`]+)`", advice)[0].split()
        print("printed: simian test", shlex.join(words))
        yield Figure("retest of a fixed timeout", _simian_test(words)[1], "s", limit=45, target=30)
        yield Figure(f"the same with {' '.join(others)}", _simian_test([*others, *words])[1], "s")


def parallel() -> Iterator[Figure]:
    """Test a sound service with two dependencies on one replica, and then on four."""
    with _redis() as first, _redis() as second:
        words = ["--json", *_arguments([first, second])]
        expected, sequential = _simian_test(words)
        actual, seconds = _simian_test(["--parallel", "4", *words])
    assert json.loads(expected)["complete"], expected
    differences = _verdicts(expected) ^ _verdicts(actual)
    print(f"compared {len(_verdicts(expected))} verdicts", *sorted(differences), sep="\n")
    yield Figure("two dependencies on one replica", sequential, "s")
    yield Figure("two dependencies on four replicas", seconds, "s")
    yield Figure("--parallel 4", seconds / sequential, "x the sequential time", limit=0.5, target=0.4)
    yield Figure("changed by --parallel 4", len(differences), "verdicts", limit=0)


def dead_connections() -> Iterator[Figure]:
    """Run the whole test on a service without timeouts, which keeps dead connections."""
    yield Figure("dead connections on one replica", _time_dead_connections(replicas=1), "s", target=9 * 60)


def dead_connections_in_parallel() -> Iterator[Figure]:
    """Run the same test on four replicas."""
    yield Figure("dead connections on four replicas", _time_dead_connections(replicas=4), "s", target=5 * 60)


def stuck_worker() -> Iterator[Figure]:
    """Test a worker that stops consuming after a failover, with `--fail-fast` and jobs of 12 s."""
    with _redis() as address:
        job = shlex.join([*WORKER, "submit", address])
        words = ["--json", "--fail-fast", "--job", job, "--dependency", address, "--", *WORKER, "work", address]
        document, seconds = _simian_test(words, exit_code=1)
    assert _weaknesses(document) == {"stops-consuming"}, document
    yield Figure("a worker that stops consuming, with --fail-fast", seconds, "s", target=10 * 60)


def _time_dead_connections(replicas: int) -> float:
    with _redis() as address:
        words = ["--json", "--parallel", str(replicas), *_arguments([address])]
        document, seconds = _simian_test(words, timeout="", exit_code=1, pool_size="5")
    assert _weaknesses(document) == {"no-timeout", "keeps-dead-connections"}, document
    return seconds


def _weaknesses(document: str) -> set[str]:
    return {weakness["id"] for weakness in json.loads(document)["weaknesses"]}


def _arguments(addresses: Sequence[str]) -> list[str]:
    return ["--request", "/products", *(f"--dependency={each}" for each in addresses), "--", *SERVICE, *addresses]


def _simian_test(
    words: Sequence[str], timeout: str = "2", exit_code: int = 0, pool_size: str = ""
) -> tuple[str, float]:
    """Return the command's output and its duration. ``timeout`` is the service's."""
    with TemporaryDirectory() as folder:
        began = SystemClock().monotonic()
        done = subprocess.run(
            [sys.executable, "-m", "simian_army", "test", *words],
            cwd=folder,
            env={**os.environ, "TIMEOUT": timeout, "POOL_SIZE": pool_size, "TMPDIR": folder},
            stdout=subprocess.PIPE,
            text=True,
            timeout=LONGEST_RUN,
            check=False,
        )
        assert done.returncode == exit_code, done.stdout
        return done.stdout, SystemClock().monotonic() - began


def _verdicts(document: str) -> set[tuple[str, ...]]:
    """Return the result of each check, and what each experiment has ruled out."""
    verdicts: set[tuple[str, ...]] = set()
    for test in json.loads(document)["tests"]:
        title = f"{test['name']} {test['dependency']}"
        verdicts |= {(title, check["id"], check["result"]) for check in test["checks"]}
        verdicts |= {(title, each["event"], name) for each in test["experiments"] for name in each["ruled_out"]}
    return verdicts


@contextmanager
def _redis() -> Iterator[str]:
    program = shutil.which("redis-server") or sys.exit("redis-server was not found; install it first")
    port = str(free_port())
    command = [program, "--bind", "127.0.0.1", "--port", port, "--save", ""]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert any("Ready to accept connections" in line for line in server.stdout or ())
            yield f"127.0.0.1:{port}"
        finally:
            server.terminate()
