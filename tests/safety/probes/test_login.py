"""Probe authentication with headers, AWS signatures and secrets that are rotated at run time."""

import hashlib
import hmac
from pathlib import Path

import pytest

from simian_army.app.platforms import ConnectedPlatforms
from simian_army.app.probes import ProbeFactory, probes_guard
from simian_army.config.changes import SecretReader
from simian_army.config.load import load
from simian_army.platforms.aws.signing import RequestSigner
from simian_army.safety.probes.runner import ProbeRunner
from simian_army.safety.probes_guard import ProbesGuard
from tests.safety.probes.probing import CLOCK, run_probe
from tests.stub_server import Reply, Request, serving

CONFIG = """\
fleet: trial
key: only-for-this-trial-0123456789
platforms: {{kubernetes: {{embedded: true}}}}
monkeys:
  - {{name: pods, use: chaos, on: kubernetes, schedule: {{every: 2h}}, with: {{fault: pod-evict}}}}
safety:
  probes: [{probes}]
"""
SECRET_KEY = "wJalrXUtnFEMI"


def guard_with(folder: Path, *probes: str) -> ProbesGuard:
    """Return the guard for these probes of a configuration."""
    file = folder / "simian.yaml"
    file.write_text(CONFIG.format(probes=", ".join(probes)))
    factory = ProbeFactory(SecretReader(load(file)), CLOCK, ConnectedPlatforms())
    return probes_guard(factory, ProbeRunner(CLOCK))


def up(request: Request) -> Reply:
    """Answer as Prometheus with the value 1, or as Alertmanager without alerts."""
    result = {"resultType": "scalar", "result": [CLOCK.now().timestamp(), "1"]}
    return Reply(200, {"status": "success", "data": result} if request.method == "POST" else [])


def test_two_tenants_of_one_server_are_asked_by_themselves(tmp_path: Path) -> None:
    with serving(up) as mimir:
        probe = f"{{prometheus: '{mimir.url}', query: up, min: 1, headers: {{X-Scope-OrgID: %s}}}}"
        guard = guard_with(tmp_path, probe % "shop", probe % "bank", probe % "shop")
        assert [result.fine for _, result in guard.survey()] == [True] * 3
    assert sorted(request.headers["x-scope-orgid"] for request in mimir.requests) == ["bank", "shop"]


def test_a_changed_token_is_sent_with_the_next_request(tmp_path: Path) -> None:
    token = tmp_path / "token"
    token.write_text("first-token\n")
    with serving(lambda _: Reply(200)) as page:
        probe = f"{{http: '{page.url}', bearer: '${{file:token}}', headers: {{X-Key: '${{file:token}}'}}}}"
        (configured,) = guard_with(tmp_path, probe).probes
        run_probe(configured.probe)
        token.write_text("second-token\n")
        run_probe(configured.probe)
        token.unlink()  # somebody is replacing it
        run_probe(configured.probe)
    sent = [(request.headers["authorization"], request.headers["x-key"]) for request in page.requests]
    assert sent == [("Bearer first-token", "first-token"), *[("Bearer second-token", "second-token")] * 2]


def test_a_request_to_a_managed_prometheus_is_signed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"ACCESS_KEY_ID": "AKID", "SECRET_ACCESS_KEY": SECRET_KEY, "SESSION_TOKEN": "a-session"}.items():
        monkeypatch.setenv(f"AWS_{name}", value)
    with serving(up) as server:
        guard = guard_with(
            tmp_path,
            f"{{prometheus: '{server.url}/workspaces/ws-1', query: 'sum(up)', min: 1, sigv4: eu-west-1}}",
            f"{{alertmanager: '{server.url}/am', matchers: ['a=\"b c\"'], sigv4: eu-west-1, headers: {{X-Team: a b}}}}",
        )
        assert [result.words for _, result in guard.survey() if not result.fine] == []
    assert sorted(server.lines()) == ["GET /am/api/v2/alerts", "POST /workspaces/ws-1/api/v1/query"]
    for request in server.requests:
        verify_signature(request)


def test_keys_in_a_file_are_read_again_for_each_signature(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN", "PROFILE"):
        monkeypatch.delenv(f"AWS_{name}", raising=False)
    for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"):
        monkeypatch.setenv(name, str(tmp_path / "credentials"))
    signer = RequestSigner("eu-west-1", "aps")
    for key in ("AKIAOLD", "AKIANEW"):
        (tmp_path / "credentials").write_text(f"[default]\naws_access_key_id = {key}\naws_secret_access_key = s\n")
        headers = signer.sign("GET", "https://aps.example/", b"", {"Host": "aps.example"})
        assert f"Credential={key}/" in headers["Authorization"]


def verify_signature(request: Request) -> None:
    """Compute the signature as AWS describes it, from what came in."""
    headers = request.headers
    assert headers["x-amz-security-token"] == "a-session"
    kind, _, fields = headers["authorization"].partition(" ")
    parts = dict(part.split("=", 1) for part in fields.split(", "))
    _, *scope = parts["Credential"].split("/")
    assert (kind, *scope[1:]) == ("AWS4-HMAC-SHA256", "eu-west-1", "aps", "aws4_request")
    names = parts["SignedHeaders"].split(";")
    assert {"host", "x-amz-date"} <= {*names}
    signed = "".join(f"{name}:{headers[name]}\n" for name in names)
    path, _, query = request.url.partition("?")
    body = hashlib.sha256(request.content).hexdigest()
    canonical = "\n".join([request.method, path, "&".join(sorted(query.split("&"))), signed, ";".join(names), body])
    digest = hashlib.sha256(canonical.encode()).hexdigest()
    key = f"AWS4{SECRET_KEY}".encode()
    for part in (*scope, "\n".join([kind, headers["x-amz-date"], "/".join(scope), digest])):
        key = hmac.digest(key, part.encode(), "sha256")
    assert parts["Signature"] == key.hex()
