"""Credential plug-ins run as they do in kubectl, but with a time limit."""

import fcntl
import json
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from simian_army.core.util.errors import PlatformError
from simian_army.platforms.kubernetes.api.auth import context_access
from simian_army.platforms.kubernetes.api.exec_plugin import Credentials, PluginToken, run_plugin
from simian_army.platforms.kubernetes.api.kubeconfig import ClusterEntry, Context, ExecPlugin, User, Variable
from simian_army.testing import FakeClock

API = "client.authentication.k8s.io/v1"
ANSWER = '{"apiVersion": "%s", "status": {"token": "t"}}'


def run(folder: Path, script: str, seconds: float = 30, **options: Any) -> Credentials:
    """Run a shell script as the plugin of the context ``shop``."""
    extensions = ({"name": "client.authentication.k8s.io/exec", "extension": {"audience": "army"}},)
    cluster = ClusterEntry(str(folder), "https://api.example", certificate_authority="ca.pem", extensions=extensions)
    plugin = ExecPlugin(**{"command": "sh", "api_version": API, "args": ("-c", script), **options})
    return run_plugin(plugin, Context("shop", cluster, User(str(folder))), seconds)


def test_a_plugin_is_told_about_the_cluster(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_text("CA")
    script = (
        f"""pwd > folder; echo "$KUBERNETES_EXEC_INFO" > info; echo '{ANSWER % API}' | sed "s/\\"t\\"/\\"$TOKEN\\"/" """
    )
    credentials = run(tmp_path, script, env=(Variable("TOKEN", "secret"),), provide_cluster_info=True)
    assert credentials.token == "secret" not in repr(credentials)
    assert (tmp_path / "folder").read_text().strip() == str(tmp_path)
    cluster = {"server": "https://api.example", "certificate-authority-data": "Q0E=", "config": {"audience": "army"}}
    info = {"apiVersion": API, "kind": "ExecCredential", "spec": {"interactive": False, "cluster": cluster}}
    assert json.loads((tmp_path / "info").read_text()) == info


@pytest.mark.parametrize(
    ("script", "options", "words"),
    [
        (
            "echo first >&2; echo 'token has expired' >&2; exit 3",
            {},
            r"\(the plugin exited with code 3: token has expired\); log in again",
        ),
        ("echo secret", {}, r"\(cannot parse the plugin's output: .*\); log in again"),
        (f"echo '{ANSWER % 'v2'}'", {}, "the plugin returned apiVersion v2 instead of client.authentication.k8s.io/v1"),
        (f"echo '{ANSWER % API}' | sed s/token/user/", {}, "must contain a token or a certificate"),
        ("", {"command": "no-such-program", "install_hint": "Get it from us."}, "is not installed. Get it from us."),
        ("", {"interactive_mode": "Always"}, "needs an interactive terminal, but none is available"),
    ],
)
def test_a_plugin_that_fails_says_why(script: str, options: dict[str, Any], words: str, tmp_path: Path) -> None:
    with pytest.raises(PlatformError, match=f"context 'shop': .* \\(exec\\) .*{words}") as caught:
        run(tmp_path, script, **options)
    assert "secret" not in str(caught.value)


def test_a_plugin_that_hangs_is_ended_with_its_own_programs(tmp_path: Path) -> None:
    with pytest.raises(PlatformError, match=r"no credentials within 0\.5 s; .*kubectl --context shop version"):
        run(tmp_path, "exec 9> lock; flock 9; sleep 100 & wait", 0.5)
    with (tmp_path / "lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # waits until nobody has it


@pytest.mark.parametrize("mode", ["IfAvailable", "Never"])
def test_person_in_a_terminal_sees_the_code_and_has_time_to_log_in(mode, tmp_path, monkeypatch, capfd) -> None:
    script = f"echo type QX7 >&2; sleep 0.05; echo '{ANSWER % API}'"
    plugin = ExecPlugin(command="sh", api_version=API, args=("-c", script), interactive_mode=mode)
    context = Context("shop", ClusterEntry(str(tmp_path), "https://api.example"), User(str(tmp_path), exec=plugin))
    monkeypatch.delenv("CI", raising=False)
    with pytest.raises(PlatformError, match="no credentials within"):
        context_access(context, FakeClock(), timeout=0.001)

    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: True))
    assert context_access(context, FakeClock(), timeout=0.001).authorization() == "Bearer t"
    assert "type QX7" in capfd.readouterr().err


def test_a_token_is_renewed_before_it_expires() -> None:
    clock = FakeClock()
    failure = PlatformError("the plugin fails")
    answers = iter([("b", 20), failure, ("c", 4), ("d", 20)])

    def run_plugin() -> Credentials:
        answer = next(answers)
        if isinstance(answer, PlatformError):
            raise answer
        return Credentials(answer[0], expiration_timestamp=clock.now() + timedelta(minutes=answer[1]))

    first = Credentials("a", expiration_timestamp=clock.now() + timedelta(minutes=20))
    token = PluginToken(run_plugin, clock, first)
    sent = {}
    for minute in range(34):
        sent[minute] = token.authorization().removeprefix("Bearer ")
        clock.advance(60)
    # five minutes before its end; after a failure, a minute later; in the middle of a life of four minutes
    assert [minute for minute in sent if sent[minute] != sent.get(minute - 1)] == [0, 15, 31, 33]
