"""A kubeconfig yields the same credentials as in the official client, and several are merged as in kubectl."""

import json
import os
import ssl
import sys
import tempfile
from base64 import b64encode
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from kubernetes.client import Configuration
from kubernetes.config import load_kube_config

from simian_army.core.model.entities import Target
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.platforms.kubernetes.api.auth import (
    _read_access,
    context_access,
    official_access,
    service_account_access,
)
from simian_army.platforms.kubernetes.api.connections import Access, Pem, Tls, open_session
from simian_army.platforms.kubernetes.api.kubeconfig import Context, read_kubeconfig
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.testing import FakeClock
from tests.platforms.kubernetes.stub import status
from tests.stub_server import serving
from tools.cluster.trust import Authority

API = "client.authentication.k8s.io/v1"
WEB = Target("kubernetes", "pod", "uid-shop-web", "web", "shop", "", None, {})
SERVER = {"server": "https://api.example:6443/"}


def write(file: Path, cluster: dict[str, Any], user: dict[str, Any]) -> Context:
    """Write a kubeconfig with the context ``shop``, and read that."""
    config = {
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": user}],
        "contexts": [{"name": "shop", "context": {"cluster": "c", "user": "u"}}],
    }
    file.write_text(json.dumps(config))
    return read_kubeconfig([file]).read_context("shop")


def describe(access: Access) -> list[object]:
    """Return what the server sees and what is verified."""
    tls = access.tls
    pems = [content(pem) for pem in (tls.authority, tls.certificate, tls.key)]
    return [access.host, access.proxy, access.authorization(), tls.verify, tls.server_name, *pems]


def describe_official(config: Configuration) -> list[object]:
    pems = [content(pem) for pem in (config.ssl_ca_cert, config.cert_file, config.key_file)]
    authorization = config.api_key.get("BearerToken", "").strip()
    return [config.host, config.proxy or "", authorization, config.verify_ssl, config.tls_server_name or "", *pems]


def content(pem: Pem) -> bytes:
    return pem if isinstance(pem, bytes) else Path(pem).read_bytes() if pem else b""


def plugin(**credentials: str) -> dict[str, Any]:
    """An exec plugin that gives these credentials."""
    answer = json.dumps({"apiVersion": API, "kind": "ExecCredential", "status": credentials})
    return {"exec": {"apiVersion": API, "command": sys.executable, "args": ["-c", f"print({answer!r})"], "env": None}}


ID_TOKEN = ".".join(b64encode(part).decode().rstrip("=") for part in (b"{}", b'{"exp": 99999999999}', b"signature"))
FROM_ENVIRONMENT = {
    "apiVersion": f"{API}beta1",
    "command": sys.executable,
    "args": ["-c", "import os; print(os.environ['CREDENTIAL'])"],
    "env": [
        {
            "name": "CREDENTIAL",
            "value": json.dumps({"apiVersion": f"{API}beta1", "kind": "ExecCredential", "status": {"token": "t4"}}),
        }
    ],
}
CERTIFICATE_FILES = {"client-certificate": "me.pem", "client-key": "key.pem"}
CERTIFICATE_DATA = {"client-certificate-data": "REFUQQ==", "client-key-data": "S0VZMg=="}
KUBECONFIGS = {
    "anonymous": ({}, {}),
    "plain HTTP": ({"server": "http://api.example:8080/prefix/"}, {"token": "t1"}),
    "authority file": ({"certificate-authority": "ca.pem", "tls-server-name": "kubernetes"}, {"token": "t1\n"}),
    "authority data": ({"certificate-authority": "ca.pem", "certificate-authority-data": "Q0Ey"}, {}),
    "unverified": ({"insecure-skip-tls-verify": True}, {}),
    "proxy": ({"proxy-url": "http://proxy:3128"}, {}),
    "token file": ({}, {"tokenFile": "token"}),
    "token before its file": ({}, {"token": "t1", "tokenFile": "token"}),
    "token before a plugin": ({}, {"token": "t1", **plugin(token="t3")}),
    "certificate files": ({}, CERTIFICATE_FILES),
    "certificate data": ({}, CERTIFICATE_DATA),
    "certificate data before files": ({}, CERTIFICATE_FILES | CERTIFICATE_DATA),
    "certificate and token": ({}, {**CERTIFICATE_FILES, "token": "t1"}),
    "plugin token": ({}, plugin(token="t3", expirationTimestamp="2999-01-01T00:00:00Z")),
    "plugin certificate": ({}, plugin(clientCertificateData="ME", clientKeyData="KEY")),
    "beta plugin with environment": ({}, {"exec": FROM_ENVIRONMENT}),
    "password": ({}, {"username": "ann", "password": "secret"}),
    "oidc": ({}, {"auth-provider": {"name": "oidc", "config": {"id-token": ID_TOKEN}}}),
    "gcp": ({}, {"auth-provider": {"name": "gcp", "config": {"access-token": "t5"}}}),
}


@pytest.mark.parametrize("split", [False, True], ids=["one file", "two folders"])
@pytest.mark.parametrize("kind", KUBECONFIGS)
def test_login_matches_the_official_client(kind, split, tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    cluster, user = KUBECONFIGS[kind]
    files = [tmp_path / "a" / "config", tmp_path / "b" / "config"]
    for file in files:
        file.parent.mkdir()
        for name in ("ca.pem", "token"):
            file.with_name(name).write_text(f"{file.parent.name}-{name}\n")
        for name in ("me.pem", "key.pem"):  # the official client looks next to the cluster's file, kubectl the user's
            file.with_name(name).write_text(name)
        write(file, {**SERVER, **cluster}, user)
    if split:  # the cluster comes from the first file, the user from the second
        files[0].write_text(json.dumps(json.loads(files[0].read_text()) | {"users": []}))
    files = files if split else files[:1]
    path = os.pathsep.join(map(str, files))
    official = Configuration()

    ours = _read_access(read_kubeconfig(files), path, ClusterSettings(context="shop"))
    load_kube_config(path, "shop", official)

    assert describe(ours) == describe_official(official)


@pytest.mark.parametrize(
    ("no_proxy", "host", "direct"),
    [
        ("", "api.example", False),
        ("other,example", "api.example", True),
        (" .example", "api.example", True),
        ("pi.example", "api.example", False),
        ("api.example:6443", "api.example", True),
        ("10.0.0.0/8", "10.1.2.3", True),
        ("10.0.0.0/8", "11.1.2.3", False),
        ("other,*", "11.1.2.3", True),
        ("fd00::/8", "[fd00::1]", True),
        ("*.example", "api.example", True),
        ("", "localhost", True),
        ("", "127.0.0.1", True),
        ("", "[::1]", True),
    ],
)
def test_no_proxy_names_the_servers_that_are_reached_directly(
    no_proxy: str, host: str, direct: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "http://proxy:3128")
    monkeypatch.setenv("NO_PROXY", no_proxy)
    context = write(tmp_path / "config", {"server": f"https://{host}:6443"}, {})
    ours = context_access(context, FakeClock(), 10)
    assert (
        ours.proxy
        == official_access(str(tmp_path / "config"), context, 10).proxy
        == ("" if direct else "http://proxy:3128")
    )


def test_of_several_files_the_first_counts_and_paths_start_from_its_folder(tmp_path: Path) -> None:
    files = [tmp_path / "a" / "config", tmp_path / "b" / "config"]
    for file in files:
        file.parent.mkdir()
        write(file, SERVER, {"client-certificate": "me.pem"})
    other = {"users": [{"name": "u", "user": {"client-key": "key.pem"}}], "clusters": None, "contexts": []}
    (tmp_path / "config").write_text(json.dumps(other))
    context = read_kubeconfig([tmp_path / "config", *files]).read_context("shop")
    tls = context_access(context, FakeClock(), 10).tls
    assert (tls.certificate, tls.key) == ("", str(tmp_path / "key.pem"))


def test_a_certificate_is_shown_and_its_key_left_in_no_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    authority = Authority(tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*authority.issue("api", hosts=["kubernetes"]))
    tls.load_verify_locations(authority.file)
    tls.verify_mode = ssl.CERT_REQUIRED
    certificate, key = (b64encode(file.read_bytes()).decode() for file in authority.issue("ann"))
    temporary = tmp_path / "temporary"
    temporary.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(temporary))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    with serving(lambda _: status(403, "no"), tls) as server:
        cluster = {"server": server.url, "certificate-authority": "authority.crt", "tls-server-name": "kubernetes"}
        write(tmp_path / "config", cluster, {"client-certificate-data": certificate, "client-key-data": key})
        with closing(Kubernetes.connect(ClusterSettings(context="shop", exec=True), FakeClock())) as cluster:
            for request in (cluster.identities, lambda: cluster.run(WEB, "app", ["sync"], 5)):
                with pytest.raises(Forbidden):  # with another certificate, there would be no answer
                    request()
    assert not list(temporary.iterdir())


def test_the_token_of_a_service_account_is_read_again(tmp_path: Path) -> None:
    (tmp_path / "ca.crt").write_text("CA")
    (tmp_path / "token").write_text("old\n")
    pod = {"KUBERNETES_SERVICE_HOST": "fd00::1", "KUBERNETES_SERVICE_PORT": "443"}
    access = service_account_access(tmp_path, pod)
    assert describe(access)[:3] == ["https://[fd00::1]:443", "", "Bearer old"]
    (tmp_path / "token").write_text("new\n")
    assert access.authorization() == "Bearer new"
    (tmp_path / "token").write_text("")
    with pytest.raises(PlatformError, match="token is empty"):
        access.authorization()


def test_a_session_knows_its_ca_by_content(tmp_path: Path) -> None:
    def fingerprint(authority: Pem) -> str:
        return open_session(Access("https://api.example", tls=Tls(authority=authority))).authority

    for name in ("eu", "us"):
        (tmp_path / name).mkdir()
    eu = Authority(tmp_path / "eu").file
    us = Authority(tmp_path / "us").file
    assert fingerprint(str(eu)) == fingerprint(b"\n" + eu.read_bytes()) != fingerprint(str(us))
    assert fingerprint("") == ""
