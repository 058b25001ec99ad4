"""`simian test --job` with real processes."""

import json
import shlex
from contextlib import closing

import psutil
import pytest

from simian_army.core.util.clock import SystemClock, wait_until
from simian_army.features.resilience.actions.worker import read_jobs
from simian_army.features.resilience.planning.command_line import format_command
from simian_army.features.resilience.planning.options import TestOptions
from tests.capabilities import needs_process_table
from tools.command import run_simian

WORKER = ("--", "sleep", "600")


@pytest.fixture
def simian(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    return lambda *words, **env: run_simian("test", *words, cwd=tmp_path, **env)


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (("--job", " "), "is empty"),
        (("--job", "./missing hunter2"), "was not found"),
        (("--job", "echo 'hunter2"), "unclosed quote"),
        (("--job", "KEY=hunter2 true"), "sh -c"),
        (("--job", "true && true"), "sh -c"),
        (("--job", "true", "--request", "/"), "--request does not apply"),
        (("--job", "true", "--only", "startup"), "no startup test"),
        (("--job", "true", "--experiment", "hang"), "is unknown"),
        (("--job", "true", "--job-timeout", "0"), "from 1 to"),
        (("--job", "true", "--job-timeout", "soon"), "is not valid"),
        (("--job-timeout", "60"), "add --job"),
    ],
)
def test_mistake_is_a_usage_error(simian, words, error):
    done = simian(*words, *WORKER)
    assert done.returncode == 2
    assert error in " ".join(done.stderr.split())
    assert "hunter2" not in done.stderr


@pytest.mark.slow
def test_warning_about_lost_jobs_comes_first(simian):
    document = json.loads(simian("--job", "true", "--dry-run", "--json", *WORKER).stdout)
    assert "may be lost" in document["notes"][0]
    assert [test["name"] for test in document["tests"]] == ["shutdown"]


def test_printed_command_hides_the_job_commands_password():
    line = format_command(TestOptions(job="./submit --password hunter2 'a b'", command=["worker"]))
    assert shlex.split(shlex.split(line)[3]) == ["./submit", "--password", "PASSWORD", "a b"]


@pytest.mark.slow
def test_command_that_does_not_wait_is_not_tested(simian):
    done = simian("--job", "true", "--json", *WORKER)
    assert done.returncode == 3
    assert "does not wait" in json.loads(done.stdout)["tests"][0]["evidence"]


@pytest.mark.slow
def test_failing_commands_output_is_shown_but_not_stored(simian, tmp_path):
    job = "sh -c 'echo $GREETING; exit 7'"
    done = simian("--job", job, "--json", "--report", "report.html", *WORKER, GREETING="hello-broker")
    assert done.returncode == 3
    assert "hello-broker" in done.stderr
    assert "hello-broker" not in done.stdout + "".join(file.read_text() for file in tmp_path.iterdir())


@needs_process_table
def test_descendants_end_with_the_job_command():
    clock = SystemClock()
    options = TestOptions(job="sh -c 'sleep 600 & echo $!; wait'")
    with closing(read_jobs(options, clock, print)) as jobs:
        process = jobs.submit().process
        assert wait_until(clock, process.last_lines, 60)
        child = psutil.Process(int(process.last_lines()[0]))
    assert not child.is_running()
