"""The adapter logs in as kubectl does with the same kubeconfig, and only to the cluster in simian.yaml."""

import json
import os
import socket
import ssl
import sys
from base64 import b64encode
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from simian_army.core.model.entities import Target
from simian_army.core.util.errors import ConfigError, Forbidden, PlatformError
from simian_army.core.util.http_client import HttpClient
from simian_army.core.util.threads import TimeLimited
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.auth import limit_time, login
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.connections import Session
from simian_army.platforms.kubernetes.api.kinds import POD
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.testing import FakeClock
from tests.platforms.kubernetes.proxies import tls_of
from tests.platforms.kubernetes.stub import connected, namespace, pod, status
from tests.stub_server import Reply, Request, serving
from tools.cluster.trust import Authority

Use = Callable[..., Kubernetes]
ANSWER = Reply(200, namespace("kube-system"))
WEB = Target("kubernetes", "pod", "uid-shop-web", "web", "shop", "", None, {})
API = "client.authentication.k8s.io/v1"


@pytest.fixture
def use(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Use:
    """Connect to a URL as the given user of the context ``shop``."""

    def connect(url: str, user: object, user_name: str = "u", **cluster: object) -> Kubernetes:
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "c", "cluster": {"server": url, **cluster}}],
            "users": [] if user is None else [{"name": "u", "user": user}],
            "contexts": [{"name": "shop", "context": {"cluster": "c", "user": user_name}}],
        }
        (tmp_path / "config").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
        return Kubernetes.connect(ClusterSettings(context="shop", exec=True), FakeClock())

    return connect


def test_the_token_is_that_of_the_user(use: Use, tmp_path: Path) -> None:
    (tmp_path / "token").write_text("t2\n")
    credential = {"apiVersion": API, "kind": "ExecCredential", "status": {"token": "t3"}}
    (tmp_path / "plugin.py").write_text(f"print({json.dumps(credential)!r})")
    plugin = {"apiVersion": API, "interactiveMode": "Never", "command": sys.executable}
    with serving(lambda _: ANSWER) as server:
        for user, token in (
            ({"token": "t1"}, "t1"),
            ({"tokenFile": "token"}, "t2"),  # without the newline at the end of the file
            ({"exec": {**plugin, "args": [str(tmp_path / "plugin.py")]}}, "t3"),
        ):
            with closing(use(server.url, user)) as cluster:
                cluster.identities()
            assert server.requests[-1].headers["authorization"] == f"Bearer {token}"
        with pytest.raises(
            PlatformError, match=r"context 'shop': .* \(exec\) returned no credentials .*; log in again"
        ):
            use(server.url, {"exec": {**plugin, "args": ["-c", "exit(1)"]}})  # it does not go on as anonymous


def test_passwords_and_auth_providers_are_left_to_the_official_client(use: Use) -> None:
    with serving(lambda _: ANSWER) as server:
        with closing(use(server.url, {"username": "ann", "password": "secret"})) as cluster:
            cluster.identities()
        assert server.requests[0].headers["authorization"] == "Basic YW5uOnNlY3JldA=="
        with pytest.raises(
            PlatformError, match=r"context 'shop': oidc \(auth-provider\) returned no credentials; log in"
        ):
            use(server.url, {"auth-provider": {"name": "oidc", "config": {"id-token": "expired"}}})


def test_impersonation_is_sent_with_every_request(use: Use) -> None:
    agent = "system:serviceaccount:chaos:agent"
    extra = {"as-uid": "7", "as-groups": ["a,b", "c"], "as-user-extra": {"my/key": ["x", "ü"]}}
    with serving(lambda _: ANSWER) as server, closing(use(server.url, {"token": "t", "as": agent, **extra})) as cluster:
        cluster.identities()
        sent = server.requests[0].all_headers
    assert [(name, value.encode("latin-1").decode()) for name, value in sent if name.startswith("Impersonate-")] == [
        ("Impersonate-User", agent),
        ("Impersonate-Uid", "7"),
        ("Impersonate-Group", "a,b"),
        ("Impersonate-Group", "c"),
        ("Impersonate-Extra-my%2Fkey", "x"),
        ("Impersonate-Extra-my%2Fkey", "ü"),
    ]


def test_a_token_that_no_header_can_hold_is_never_shown(use: Use) -> None:
    with serving(lambda _: ANSWER) as server, closing(use(server.url, {"token": "secret\nvalue"})) as cluster:
        with pytest.raises(PlatformError, match="this context's credentials contain invalid HTTP header") as caught:
            cluster.identities()
    assert "secret" not in str(caught.value)
    assert caught.value.__suppress_context__, "a traceback would show the token"
    assert "hidden" not in repr(ClusterSettings(url=server.url, key=b"hidden"))


def test_no_permission_is_advised_for_anonymous(use: Use) -> None:
    refusal = 'namespaces "kube-system" is forbidden: User "system:anonymous" cannot get resource "namespaces"'
    with serving(lambda _: status(403, refusal)) as server, closing(use(server.url, {})) as cluster:
        with pytest.raises(Forbidden, match="this context has no credentials") as caught:
            cluster.identities()
    assert "ClusterRole" not in str(caught.value)


def test_commands_in_containers_take_the_proxy_of_the_cluster(use: Use) -> None:
    with socket.create_server(("127.0.0.1", 0)) as api, serving(lambda _: Reply(502)) as proxy:
        address = f"127.0.0.1:{api.getsockname()[1]}"
        with closing(use(f"http://{address}", {}, **{"proxy-url": proxy.url})) as cluster:
            with pytest.raises(PlatformError):
                cluster.run(WEB, "app", ["sync"], 5)
        assert [(request.method, request.url) for request in proxy.requests] == [("CONNECT", address)]


def test_a_cluster_that_is_not_named_exactly_is_a_mistake(use: Use) -> None:
    use("http://127.0.0.1", {}).close()
    for settings, words in (
        (ClusterSettings(context="nope"), r"context 'nope' not found in .*config; available contexts: shop"),
        (ClusterSettings(context="in-cluster"), r"`in-cluster` context cannot be used.*outside a pod"),
        (ClusterSettings(), "context is required"),
        (ClusterSettings(url="http://127.0.0.1", context="shop"), "context is required"),
    ):
        with pytest.raises(ConfigError, match=words):
            login(settings)
    with pytest.raises(ConfigError, match="the user entry sets `as-groups`, which requires `as`"):
        use("http://127.0.0.1", {"as-groups": ["admins"]})
    with pytest.raises(
        ConfigError, match="is not valid base64"
    ):  # otherwise, the system's authorities would be trusted
        use("https://127.0.0.1", {}, **{"certificate-authority-data": "!!"})
    kubeconfig = Path(os.environ["KUBECONFIG"])
    for text in ("", "[]", "{", "clusters: 7"):
        kubeconfig.write_text(text)
        with pytest.raises(ConfigError, match="cannot be used"):
            login(ClusterSettings(context="shop"))
    kubeconfig.unlink()
    with pytest.raises(ConfigError, match="no kubeconfig"):
        login(ClusterSettings(context="shop"))


def test_a_login_that_hangs_ends_in_time_and_one_that_fails_raises() -> None:
    read, write = os.pipe()
    try:
        with pytest.raises(PlatformError, match=r"could not log in within 0\.1 s"):
            limit_time(TimeLimited(0.1), "log in", lambda: os.read(read, 1))
    finally:
        os.write(write, b"x")
        os.close(write)
    with pytest.raises(ZeroDivisionError):
        limit_time(TimeLimited(30.0), "divide", lambda: 1 // 0)


def test_expired_credentials_are_renewed_once_and_others_reused_for_a_second() -> None:
    tokens = iter(["old", "new", "newer"])
    clock = FakeClock()

    def answer(request: Request) -> Reply:
        return Reply(401 if request.headers["authorization"] == "old" else 200, pod("web", "shop"))

    with serving(answer) as server:

        def log_in() -> Session:
            return replace(login(ClusterSettings(url=server.url)), authorize=lambda: (("Authorization", next(tokens)),))

        client = KubernetesClient(log_in, 2.0, clock)
        client.act(Call("delete", POD, "shop", "web"))
        for seconds in (0.5, 0.5):
            clock.advance(seconds)
            client.read(Call("get", POD, "shop", "web"))
        client.close()
    assert [request.headers["authorization"] for request in server.requests] == ["old", "new", "new", "newer"]
    with serving(lambda _: status(401, "Unauthorized")) as server, connected(server.url) as cluster:
        with pytest.raises(Forbidden, match="renew"):
            cluster.evict(WEB)


def test_undefined_user_connects_anonymously(use):
    with serving(lambda _: ANSWER) as server, closing(use(server.url, None)) as cluster:
        assert cluster.identity(WEB).id


@pytest.mark.parametrize("code", [401, 403])
@pytest.mark.parametrize(("name", "cause"), [("u", "user 'u' is not defined"), ("", "has no user")])
def test_refusal_names_the_undefined_user(use, code, name, cause):
    with (
        serving(lambda _: Reply(code, {})) as server,
        closing(use(server.url, None, name)) as cluster,
        pytest.raises(Forbidden, match=cause),
    ):
        cluster.identity(WEB)


def test_intermediate_authority_is_trusted_without_its_root(use, tmp_path_factory):
    root = Authority(tmp_path_factory.mktemp("root"))
    trusted = Authority(tmp_path_factory.mktemp("trusted"), root)
    sibling = Authority(tmp_path_factory.mktemp("sibling"), root)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*trusted.issue("server", hosts=["127.0.0.1"]))
    with serving(lambda _: ANSWER, tls) as server:
        with closing(use(server.url, {}, **{"certificate-authority": str(trusted.file)})) as cluster:
            assert cluster.identity(WEB).id
        with closing(HttpClient(server.url, ca=str(trusted.file))) as probe:
            assert probe.request("GET", "/", timeout=30, limit=10_000).status == 200
        with pytest.raises(PlatformError, match="certificate"):
            use(server.url, {}, **{"certificate-authority": str(sibling.file)}).identity(WEB)


def test_oidc_provider_may_have_an_intermediate_authority(use, tmp_path_factory):
    trusted = Authority(tmp_path_factory.mktemp("trusted"), Authority(tmp_path_factory.mktemp("root")))
    tls = tls_of(trusted, "127.0.0.1")
    expired = "e30.eyJleHAiOjF9.e30"
    renewed = "e30.eyJleHAiOjk5OTk5OTk5OTl9.e30"
    tokens = {"access_token": "a", "id_token": renewed, "refresh_token": "r"}
    with (
        serving(lambda _: Reply(200, {"token_endpoint": provider.url, **tokens}), tls) as provider,
        serving(lambda _: ANSWER) as server,
    ):
        config = {
            "idp-issuer-url": provider.url,
            "idp-certificate-authority-data": b64encode(trusted.file.read_bytes()).decode(),
            "id-token": expired,
            **dict.fromkeys(("client-id", "client-secret", "refresh-token"), "x"),
        }
        with closing(use(server.url, {"auth-provider": {"name": "oidc", "config": config}})) as cluster:
            cluster.identity(WEB)
    assert server.requests[0].headers["authorization"] == f"Bearer {renewed}"
