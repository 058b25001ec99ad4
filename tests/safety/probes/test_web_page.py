"""An HTTP probe is healthy only after a complete, small and timely response from the configured host."""

import resource
import socket
import ssl
import threading
from pathlib import Path

import pytest

from simian_army.core.util.errors import PlatformError
from simian_army.safety.probes.probe import ProbeRequest
from simian_army.safety.probes.web_page import WebPageProbe
from tests.safety.probes.probing import pod, run_probe, server
from tests.stub_server import Answer, Reply, close, hang, reset_within, serving
from tools.cluster.trust import Authority
from tools.cluster.waiting import BUSY

WELL = Reply(200, "all is well")


def drip(connection: socket.socket) -> None:
    """Send a byte of a header every tenth of a second, without end."""
    connection.sendall(b"HTTP/1.1 200 OK\r\n")
    for _ in range(300):
        connection.sendall(b"X")
        threading.Event().wait(0.1)


def flood(connection: socket.socket) -> None:
    """Send a gigabyte."""
    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 1073741824\r\n\r\n")
    for _ in range(16384):
        connection.sendall(bytes(65536))


def raw(data: bytes) -> Answer:
    """Send these bytes and close the connection."""
    return lambda connection: connection.sendall(data)


def test_a_page_that_answers_as_expected_is_fine() -> None:
    with serving(lambda _: Reply(204)) as page:
        result = run_probe(WebPageProbe(server(f"{page.url}/health"), (200, 204)))
    assert result.fine
    assert result.words == f"health page {page.url[7:]}: returned 204"
    assert page.lines() == ["GET /health"]


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        (Reply(500, "all is well"), "returned 500; expected 200"),
        (Reply(200, "degraded"), "the response body (HTTP 200) does not contain 'is well'"),
        (reset_within(WELL), "no complete response"),
        (raw(b"SSH-2.0-OpenSSH_9.2\r\n"), "no complete response"),
        (raw(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nall is well"), "no complete response"),
        (raw(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nb\r\nall is well\r\n"), "no complete response"),
        (Reply(302, "", {"Location": "/other?token=s"}), "the server redirects to 127.0.0.1:"),
        (Reply(302, "", {"Location": "http://[other?token=s"}), "no complete response: Invalid IPv6 URL"),
    ],
)
def test_every_other_answer_is_a_problem(answer: Answer, expected: str) -> None:
    with serving(lambda _: answer) as page:
        result = run_probe(WebPageProbe(server(page.url), contains="is well"))
    assert not result.fine
    assert result.words.startswith(f"health page {page.url[7:]}: ")
    assert expected in result.words
    assert "token" not in result.words
    assert len(page.requests) == 1, "it is neither asked again nor followed"


@pytest.mark.parametrize("answer", [hang, drip])
def test_late_response_is_a_problem(answer: Answer) -> None:
    for timeout in (0.2, 2, 20):  # on a busy machine, a short timeout expires before the request is sent
        with serving(lambda _: answer) as page:
            result = run_probe(WebPageProbe(server(page.url, timeout), contains="is well"))
        assert not result.fine
        assert result.words == f"health page {page.url[7:]}: no response within {timeout} s"
        if page.requests:
            break
    assert len(page.requests) == 1, "the request is not retried"


@pytest.mark.parametrize(("milliseconds", "fine"), [(BUSY * 1000, True), (0.001, False)])
def test_a_page_may_have_to_answer_within_some_time(milliseconds: float, *, fine: bool) -> None:
    with serving(lambda _: Reply(200)) as page:
        result = run_probe(WebPageProbe(server(page.url), within=milliseconds))
    assert (result.fine, result.doubt) == (fine, False), result.words
    assert result.value, "how long it took"


@pytest.mark.parametrize("is_bad", [True, False])
def test_a_page_that_does_not_answer_is_down_for_a_steady_state_and_unknown_otherwise(*, is_bad: bool) -> None:
    with serving(lambda _: close) as page:
        result = run_probe(WebPageProbe(server(page.url), silence_is_bad=is_bad))
    assert (result.fine, result.doubt) == (False, not is_bad)


def test_a_request_that_takes_too_long_ends_by_itself() -> None:
    with serving(lambda _: drip) as page:
        request = WebPageProbe(server(page.url, 0.5)).check_for(pod())
        assert isinstance(request, ProbeRequest)
        with pytest.raises(PlatformError, match=r"^no response within 0\.5 s$"):
            request.ask()


def test_a_large_answer_is_not_read() -> None:
    with serving(lambda _: flood) as page:
        memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        result = run_probe(WebPageProbe(server(page.url)))
    assert "larger than 1 MiB" in result.words
    assert resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - memory < 20_000, "KiB"


def test_the_password_of_a_url_is_sent_and_never_shown() -> None:
    with serving(lambda _: Reply(401, "no: ann:open-sesame")) as page:
        url = page.url.replace("//", "//ann:open%2Dsesame@")
        result = run_probe(WebPageProbe(server(f"{url}/health/hook-4711")))
    assert page.requests[0].headers["authorization"] == "Basic YW5uOm9wZW4tc2VzYW1l"
    assert "sesame" not in result.words and "4711" not in result.words
    with_token = server(page.url, bearer="open-sesame")
    assert with_token.said("you sent\r\nBearer open-sesame\x1b[2J") == "you sent Bearer *** [2J"
    assert "sesame" not in repr(with_token)


def test_a_certificate_must_be_from_a_trusted_authority_and_for_that_host(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*authority.issue("page", hosts=["127.0.0.1"]))
    ca = str(authority.file)
    with serving(lambda _: WELL, tls) as page:
        assert run_probe(WebPageProbe(server(page.url, ca=ca))).fine
        other_host = page.url.replace("127.0.0.1", "localhost")
        for untrusted in (server(page.url), server(other_host, ca=ca)):
            assert "the server's certificate is not trusted" in run_probe(WebPageProbe(untrusted)).words
        missing = run_probe(WebPageProbe(server(page.url, ca=f"{ca}x")))
        assert "(set by `ca`) cannot be read: No such file" in missing.words
