"""`simian test -- COMMAND` on real processes and sockets, in real time. The tests mostly wait."""

import json
import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.pipelines.runners import HOME, GitHub, gitlab
from tests.real.e2e.processes import no_process_stays, processes
from tests.stub_server import Reply, serving
from tools.cluster.process import free_port
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow
FLAWED, FIXED = ([sys.executable, "-B", str(HOME / "examples/catalog" / name)] for name in ("service.py", "fixed.py"))
STEP = yaml.safe_load((HOME / "examples/pipelines/local-github.yaml").read_text())
JOB = yaml.safe_load((HOME / "examples/pipelines/local-gitlab.yaml").read_text())
CUTS = "cuts-requests-in-flight"

# A server without a signal handler. Its child records any signal that it can handle.
WITH_CHILD = """
import http.server, os, signal, sys
if not os.fork():
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGUSR1):
        signal.signal(number, lambda *_: open("signalled", "w"))
    open("forked", "w")
    while True:
        signal.pause()
signal.signal(signal.SIGUSR1, lambda *_: os._exit(7))
http.server.test(http.server.SimpleHTTPRequestHandler, port=int(os.environ["PORT"]), bind="127.0.0.1")
"""


class Laptop:
    """Runs `simian test` as a process, in a folder of its own."""

    def __init__(self, folder):
        self.folder = folder
        self.port = str(free_port())
        self.env = {"PORT": self.port, "TMPDIR": str(folder), "no_proxy": "*"}

    def start(self, *words, **env):
        return subprocess.Popen(
            [sys.executable, "-m", "simian_army", "test", "--port", self.port, *words],
            cwd=self.folder,
            env={**os.environ, **self.env, **env},
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def run(self, *words, **env):
        """Return the JSON document, and what was printed to stderr."""
        with self.start("--json", *words, **env) as process:
            try:
                out, err = process.communicate()
            finally:
                process.terminate()
        assert out, err
        document = json.loads(out)
        assert process.returncode == document["verdict"]["exit_code"]
        return document, err

    def script(self, text):
        (self.folder / "app.py").write_text(text)
        return [sys.executable, str(self.folder / "app.py")]


@pytest.fixture
def laptop(tmp_path):
    with no_process_stays(tmp_path):
        yield Laptop(tmp_path)


def checks(document):
    return {check["id"]: check for test in document["tests"] for check in test["checks"]}


def having(document, result):
    return {name for name, check in checks(document).items() if check["result"] == result}


def test_the_example_cuts_requests_in_flight(laptop):
    reports = [word for name in ("r.xml", "r.md", "r.html", "r.json") for word in ("--report", name)]
    document, _ = laptop.run("--request", "/export", *reports, "--", *FLAWED)
    assert (document["verdict"]["exit_code"], having(document, "failed")) == (1, {CUTS}), document
    for name in ("drops-requests-on-shutdown", "prestop-hook-fails", "ready-too-early", "killed-while-starting"):
        assert checks(document)[name]["result"] == "not tested"
    assert document["weaknesses"][0]["exempt_command"].startswith(f"--exempt '{CUTS}=")
    for report in map(Path.read_text, laptop.folder.glob("r.*")):
        assert CUTS in report and "ledger" not in report
    (log,) = laptop.folder.glob("simian-test-*.log")
    assert "GET /export" in log.read_text()
    assert len(list(laptop.folder.iterdir())) == 5, "four reports and the output, but no ledger"


def test_the_fixed_example_passes_on_github(laptop):
    assert STEP[0]["with"]["command"].startswith("test --port ")
    github = GitHub(laptop.folder, **laptop.env)
    installed = github.temp / "simian-army/venv/bin"
    installed.mkdir(parents=True)
    (installed / "python").symlink_to("/bin/false")  # the service must run on the job's Python, not on this one
    command = shlex.join(["test", "--port", laptop.port, "--request", "/export", "--", "python", *FIXED[1:]])
    done = github.use(command, {"fail-on-not-tested": "true"})
    assert (done.code, done.outputs) == (0, {"exit-code": "0"}), done.log
    assert "finished its requests in flight" in done.log
    assert "**Passed.**" in done.summary and "test pod" not in done.summary


def test_an_exempt_weakness_passes_on_gitlab(laptop):
    exempt = ("--exempt", f"{CUTS}=exports are retried, until 2099-01-01")
    arguments = shlex.join(["--port", laptop.port, "--request", "/export", *exempt, "--", *FLAWED])
    done = gitlab(JOB["resilience"], laptop.folder, **laptop.env, SIMIAN_ARGUMENTS=arguments)
    assert done.code == 0, done.log
    assert f"{CUTS} is exempt until 2099-01-01" in done.log
    assert 'failures="0"' in (laptop.folder / "resilience.xml").read_text()


@pytest.mark.parametrize(
    ("option", "result", "evidence"), [((), "not tested", "PID 1"), (("--stop-signal", "usr1"), "passed", "code 7")]
)
def test_only_the_started_process_is_signalled_and_its_group_is_killed(laptop, option, result, evidence):
    document, _ = laptop.run("--request", "/", "--only", "shutdown", *option, "--", *laptop.script(WITH_CHILD))
    check = checks(document)["ignores-sigterm"]
    assert (check["result"], evidence in check["evidence"]) == (result, True), document
    assert document["verdict"]["exit_code"] == (0 if result == "passed" else 3)
    assert (laptop.folder / "forked").exists() and not (laptop.folder / "signalled").exists()
    until("the child to be killed", lambda: not processes(laptop.folder))


def test_ctrl_c_kills_the_group(laptop):
    with laptop.start("--readiness", "/never", "--", *laptop.script(WITH_CHILD)) as simian:
        try:
            until("the service to start", (laptop.folder / "forked").exists, 200)
        finally:
            simian.send_signal(signal.SIGINT)
        out, _ = simian.communicate()
    assert (simian.returncode, "interrupted" in out) == (4, True), out
    until("the group to be killed", lambda: not processes(laptop.folder))


def test_without_a_path_the_root_is_requested(laptop):
    server = [sys.executable, "-m", "http.server", "--bind", "127.0.0.1", laptop.port]
    document, _ = laptop.run("--only", "startup", "--readiness", "/?ready", "--", *server)
    assert document["discovery"]["paths"] == [{"method": "GET", "path": "/", "source": {"kind": "default", "name": ""}}]
    assert "ready-too-early" in having(document, "passed")


def test_a_named_dependency_that_is_not_tested_fails_a_strict_run(laptop):
    server = [sys.executable, "-m", "http.server", "--bind", "127.0.0.1", laptop.port]
    words = ("--request", "/", "--only", "startup", "--only", "dependency", "--dependency", "cache.invalid:6379")
    with laptop.start(*words, "--readiness", "/", "--fail-on", "not-tested", "--json", "--", *server) as simian:
        out, err = simian.communicate()
    assert (json.loads(out)["verdict"]["exit_code"], simian.returncode, "cache.invalid" in err) == (4, 1, True), err


def test_an_unexpected_exit_shows_the_last_lines(laptop):
    document, err = laptop.run("--", *laptop.script("print(*range(100), sep='!\\n'); exit(5)"))
    assert document["verdict"]["exit_code"] == 3
    assert "exited with code 5" in document["tests"][0]["evidence"]
    assert "98!" in err and "50!" not in err


def test_requests_that_fail_through_the_healthy_proxy_are_not_tested(laptop):
    (laptop.folder / "simian.yaml").write_text("resilience: {hang: 2s}\n")  # this shortens the wait for a baseline
    seen = []
    with serving(lambda request: seen.append(request) or Reply(421, {})) as prices:
        address = prices.url.removeprefix("http://")
        words = ("--request", "/products", "--dependency", address, "--only", "dependency", "--", *FIXED)
        document, _ = laptop.run(*words, PRICES_URL=prices.url)
    assert seen
    assert (document["verdict"]["exit_code"], document["weaknesses"]) == (3, [])
    assert "--compose" in document["tests"][0]["evidence"]


@pytest.mark.real  # it takes five minutes
@pytest.mark.parametrize(("command", "weaknesses"), [(FLAWED, {"no-timeout"}), (FIXED, set())], ids=["flawed", "fixed"])
def test_the_example_waits_forever_for_its_dependency(laptop, command, weaknesses):
    (laptop.folder / "simian.yaml").write_text("resilience: {hang: 15s}\n")
    with serving(lambda _: Reply(200, {"banana": 1})) as prices:
        words = ("--request", "/products", "--dependency", prices.url.removeprefix("http://"), "--only", "dependency")
        probes = ("--liveness", "/healthz", "--readiness", "/healthz")
        document, _ = laptop.run(*words, *probes, "--", *command, PRICES_URL=prices.url)
    assert having(document, "failed") == weaknesses, document
    assert {"no-reconnect", "liveness-starved", "readiness-follows-dependency"} <= having(document, "passed"), document
    assert document["dependencies"][0]["attempts_per_second"] is None
