"""TLS clients trust an intermediate CA without its root, and a CA without a key usage, but no other CA or host."""

import socket
import ssl
from types import ModuleType
from urllib.request import urlopen

import pytest

from simian_army.core.events.event import EventFactory
from simian_army.core.plugins.protocols import Notice
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.http_client import HttpClient, HttpError
from simian_army.core.util.threads import in_background
from simian_army.core.util.tls import patch_context_factory
from simian_army.monitoring.notifications.apprise import AppriseNotifier
from simian_army.monitoring.notifications.message import trial_notice
from simian_army.monitoring.notifications.webhook import WebhookNotifier
from simian_army.platforms.aws.signing import RequestSigner
from simian_army.testing import FakeClock
from tests.platforms.aws.stub import HOME, answer, caller
from tests.platforms.aws.world import connected
from tests.platforms.kubernetes.proxies import tls_of
from tests.stub_server import Reply, serving
from tools.cluster.trust import Authority
from tools.cluster.waiting import BUSY

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
NOTICE = Notice("title", "body", "info", {})


@pytest.fixture
def root(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("root"))


@pytest.fixture
def intermediate(root, tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("intermediate"), root)


@pytest.fixture
def sibling(root, tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("sibling"), root)


@pytest.fixture
def tls(intermediate):
    return tls_of(intermediate, "127.0.0.1")


@pytest.fixture
def plain_ca(tmp_path):
    return Authority(tmp_path, has_key_usage=False)


def strict_context(cafile, create=ssl.create_default_context):
    """Create a context in strict mode, whatever the library would choose."""
    context = create(cafile=cafile)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context


def test_ca_without_key_usage_is_trusted_for_its_hosts_only(plain_ca, monkeypatch):
    monkeypatch.setattr(ssl, "create_default_context", strict_context)

    def get(certified_host):
        with serving(lambda _: Reply(200), tls_of(plain_ca, certified_host)) as server:
            client = HttpClient(server.url, ca=str(plain_ca.file))
            try:
                return client.request("GET", "/", timeout=BUSY, limit=100).status
            finally:
                client.close()

    assert get("127.0.0.1") == 200
    with pytest.raises(HttpError) as raised:
        get("other.example")
    assert raised.value.code == "untrusted"


def test_library_context_trusts_ca_without_key_usage(plain_ca):
    library = ModuleType("library")
    library.create_context = strict_context

    with serving(lambda _: Reply(200), tls_of(plain_ca, "127.0.0.1")) as server:

        def get():
            with urlopen(server.url, context=library.create_context(plain_ca.file), timeout=BUSY) as response:
                return response.status

        with pytest.raises(OSError, match="key usage"):
            get()
        patch_context_factory(library, "create_context")
        assert get() == 200


def test_aws_login_for_signed_requests(tls, intermediate, tmp_path, monkeypatch):
    (tmp_path / "token").write_text("token")
    (tmp_path / "config").write_text(
        f"[profile pod]\nca_bundle = {intermediate.file}\n"
        f"role_arn = arn:aws:iam::{HOME}:role/agent\nweb_identity_token_file = {tmp_path}/token\n"
    )
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
    credentials = (
        "<Credentials><AccessKeyId>ASIAX</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"
        "<SessionToken>t</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials>"
    )
    with serving(lambda _: answer("AssumeRoleWithWebIdentity", credentials), tls) as server:
        monkeypatch.setenv("AWS_ENDPOINT_URL_STS", server.url)
        headers = RequestSigner("eu-west-1", "aps", "pod").sign("GET", server.url, b"", {})
    assert "ASIAX" in headers["Authorization"]


def test_aws_requests(tls, intermediate, sibling, monkeypatch):
    with serving(lambda _: caller(HOME), tls) as server:
        monkeypatch.setenv("AWS_CA_BUNDLE", str(intermediate.file))
        with connected(server.url, embedded=False) as aws:
            assert aws.identities()[0].id == HOME
        monkeypatch.setenv("AWS_CA_BUNDLE", str(sibling.file))
        with connected(server.url, embedded=False) as aws, pytest.raises(PlatformError, match="certificate"):
            aws.identities()


def test_webhook_trusts_the_same_ca_as_apprise_unless_it_has_its_own(tls, intermediate, sibling, monkeypatch):
    notice = trial_notice("shop-eu", EventFactory(FakeClock(), "ann@laptop"))
    with serving(lambda _: Reply(200), tls) as server:
        monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(intermediate.file))
        WebhookNotifier(server.url).send(notice)
        with pytest.raises(PlatformError, match="not trusted"):
            WebhookNotifier(server.url, ca=str(sibling.file)).send(notice)


@pytest.mark.slow
def test_webhook_notifications(tls, intermediate, sibling, monkeypatch):
    with serving(lambda _: Reply(200), tls) as server:
        urls = [server.url.replace("https", "jsons")]
        monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(intermediate.file))
        AppriseNotifier(urls).send(NOTICE)
        monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(sibling.file))
        with pytest.raises(PlatformError):
            AppriseNotifier(urls).send(NOTICE)
    assert len(server.requests) == 1


def test_email_notifications(tls, intermediate, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(intermediate.file))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        email = in_background(lambda: receive_email(listener, tls))
        port = listener.getsockname()[1]
        AppriseNotifier([f"mailtos://127.0.0.1:{port}?mode=ssl&from=a@example.com&to=b@example.com"]).send(NOTICE)
        assert b"Subject:" in email.result()


def receive_email(listener: socket.socket, tls: ssl.SSLContext) -> bytes:
    """Send all replies of a successful SMTP session in advance, and return the client's side of the session."""
    with tls.wrap_socket(listener.accept()[0], server_side=True) as connection, connection.makefile("rb") as session:
        connection.sendall(b"220 \r\n250 \r\n250 \r\n250 \r\n354 \r\n250 \r\n221 \r\n")
        return session.read()
