"""The `--login` command and its related options."""

import shlex
import sys
from types import SimpleNamespace

import pytest

from simian_army.core.util.errors import UsageError
from simian_army.features.resilience.actions.helper_commands import check_login
from simian_army.features.resilience.harness.messages import Spec
from simian_army.features.resilience.harness.outgoing import Outgoing
from simian_army.features.resilience.planning.command_line import format_command
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.replica import NotTested
from simian_army.features.resilience.replicas.local.login_command import run_login
from tests.features.resilience.compose.recorded import Shop
from tools.cluster.waiting import until


def wait_for(_subject, condition, *_):
    until("the command's end", condition, 60, every=0.01)
    return True


def log_in(script, wait=wait_for):
    return run_login(shlex.join(["sh", "-c", script]), "http://127.0.0.1:8000", SimpleNamespace(wait_for=wait))


def test_the_command_gets_the_address_and_prints_headers():
    headers = log_in(r'printf "Origin: $SIMIAN_URL\r\n\nCookie:a=1; b=2"')
    assert headers == [("Origin", "http://127.0.0.1:8000"), ("Cookie", "a=1; b=2")]


@pytest.mark.parametrize(
    ("script", "problem"),
    [
        ("echo 'A: hunter2'; echo hunter2 >&2; exit 3", "code 3"),
        ("echo 'A: 1'; echo hunter2", "line 2"),
        (r"printf 'A: hunter2\rB: 1'", "line 1"),
        ("echo 'content-length: 0'", "line 1"),
        ("true", "no header"),
        ("yes 'A: hunter2'", "64 KiB"),
    ],
)
def test_errors_never_quote_the_output(script, problem, capfd):
    with pytest.raises(NotTested, match=problem) as error:
        log_in(script)
    assert "hunter2" not in f"{error.value}{capfd.readouterr()}"


def test_a_command_that_takes_too_long_is_ended():
    with pytest.raises(NotTested, match="30 s"):
        log_in("sleep 3600", wait=lambda *_: False)


def test_a_login_replaces_headers_of_the_same_name():
    outgoing = Outgoing(Spec(80, ["GET / HTTP/1.1\r\nCookie: typed\r\nAccept: */*\r\n\r\n"]))
    outgoing.set_headers([("cookie", "first")])
    outgoing.set_headers([("cookie", "second")])
    assert outgoing.take(0) == b"GET / HTTP/1.1\r\nAccept: */*\r\ncookie: second\r\n\r\n"


@pytest.mark.parametrize(
    "options", [{"login": "no-such-login"}, {"login": "sh a | b"}, {"login": "sh", "remote_engine": "build"}]
)
def test_unusable_commands_are_refused(options):
    with pytest.raises(UsageError, match="login"):
        check_login(TestOptions(**options))


def test_a_printed_command_shows_only_arguments_that_are_files():
    assert sys.executable in format_command(TestOptions(login=f"sh {sys.executable}"))
    assert "hunter2" not in format_command(TestOptions(login="curl -u ann:hunter2"))


def test_compose_publishes_the_port_only_for_a_login():
    sidecar, container = Shop().files(login="sh")
    assert sidecar["ports"] == ["127.0.0.1::8000"]
    assert "ports" not in container
    assert "ports" not in Shop().files()[0]
