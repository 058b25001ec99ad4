"""What `simian test -- COMMAND` does before it starts anything."""

import json
import os
import socket
import sys

import pytest

from tests.capabilities import needs_process_table
from tools.cluster.process import free_port
from tools.command import run_simian

COMMAND = ("--", sys.executable, "-c", "open('started', 'w')")


@pytest.fixture
def simian(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))

    def run(*words, **env):
        done = run_simian("test", "--port", str(free_port()), *words, cwd=tmp_path, **env)
        assert not (tmp_path / "started").exists()
        return done

    return run


@needs_process_table
def test_dry_run_names_what_is_replaced_without_credentials(simian):
    env = {"A_CACHE_URL": "redis://:hunter2@localhost:6379", "A_TUNNEL_URL": "postgres://ann:hunter2@localhost:15432"}
    done = simian("--dependency", "localhost:6379", "--dry-run", "--json", *COMMAND, **env)
    document = json.loads(done.stdout)
    assert done.returncode == 0
    assert [test["dependency"] for test in document["tests"]] == ["", "", "localhost:6379"]
    assert any("localhost:6379 is replaced" in note and "A_CACHE_URL" in note for note in document["notes"])
    assert any(note.startswith("Also found") for note in document["notes"])
    assert "hunter2" not in done.stdout + done.stderr


@pytest.mark.slow
def test_an_address_that_is_not_found_is_not_tested(simian):
    done = simian("--dependency", "cache.invalid:6379", "--only", "dependency", *COMMAND)
    assert done.returncode == 3
    assert "pass it to the service in a variable or an argument" in done.stdout


@pytest.mark.slow
def test_dry_run_fails_a_strict_run(simian):
    assert simian("--dry-run", "--fail-on", "not-tested", *COMMAND).returncode == 1


@pytest.mark.slow
def test_two_ports_of_one_host_can_be_declared_differently(simian):
    done = simian("--optional", "localhost:6379", "--required", "localhost:5432", "--dry-run", *COMMAND)
    assert done.returncode == 0, done.stderr


@needs_process_table
def test_a_port_in_use_is_refused(simian):
    with socket.create_server(("127.0.0.1", 0)) as other:
        done = simian("--port", str(other.getsockname()[1]), *COMMAND)
    assert (done.returncode, f"(PID {os.getpid()})" in done.stderr) == (2, True)


@pytest.mark.parametrize(
    ("words", "error"),
    [
        pytest.param(
            ("--port", "", "--", "sh", "-c", "false && docker compose up"), "--compose", marks=needs_process_table
        ),
        (("--port", "http", *COMMAND), "from 1 to 65535"),
        (("--context", "staging", *COMMAND), "--context applies to a workload"),
        (("--secret-header", "Token=login/token", *COMMAND), "--secret-header applies to a workload"),
        (("--request", "products", *COMMAND), "--request /products"),
        (("--liveness", "healthz", *COMMAND), "--liveness /healthz"),
        (("--dependency", "localhost", *COMMAND), "needs a port"),
        (("--port", "6379", "--dependency", "localhost:6379", *COMMAND), "own port"),
        (("--optional", "localhost:1", "--required", "127.0.0.1:1", *COMMAND), "both optional and required"),
        (("--stop-signal", "KILL", *COMMAND), "--stop-signal"),
        (("--exempt", "no-timeout=slow", *COMMAND), "no expiry date"),
        (("--exempt", "no-timeot=slow, until 2099-01-01", *COMMAND), "did you mean no-timeout"),
        (("-c", "missing.yaml", *COMMAND), "missing.yaml"),
        (("-n", "shop", *COMMAND), "--namespace applies to a workload"),
        (("--liveness", "/healthz", "shop/web"), "--liveness applies to a command"),
        (("--", "./missing"), "was not found"),
        (("touch", "started"), "after `--`"),
    ],
)
def test_bad_input_is_a_usage_error(simian, words, error):
    done = simian(*words)
    assert (done.returncode, error in done.stderr) == (2, True), done.stderr


@pytest.mark.slow
def test_only_the_resilience_section_of_a_configuration_is_read(simian, tmp_path):
    config = tmp_path / "simian.yaml"
    config.write_text("key: ${env:NOT_SET_IN_THIS_JOB}\nresilience: {hang: 5s}\n")
    assert simian("--dry-run", *COMMAND).returncode == 0
    config.write_text("key: ${env:NOT_SET_IN_THIS_JOB}\nresilience: {hnag: 5s}\n")
    assert "simian.yaml:2 resilience.hnag" in simian("--dry-run", *COMMAND).stderr
