"""HTTP, HTTPS and SOCKS5 proxies on loopback, which tunnel every connection to one loopback port."""

import select
import socket
import ssl
import threading
from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, field
from socketserver import StreamRequestHandler, ThreadingTCPServer

from tests.stub_server import Answer, Reply, Request, serving
from tools.cluster.trust import Authority

LOGIN = "ann:p@ss"


@dataclass
class TestedProxy:
    """Who may use the proxy, and the addresses that tunnels were asked for."""

    __test__ = False

    url: str = ""
    tunnels: list[str] = field(default_factory=list)


def tls_of(authority: Authority, host: str) -> ssl.SSLContext:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*authority.issue("server", hosts=[host]))
    return tls


def relay(client: socket.socket, port: int) -> None:
    """Pass on what either side sends until one of them ends."""
    with socket.create_connection(("127.0.0.1", port)) as server, suppress(OSError):
        while True:
            is_buffered = isinstance(client, ssl.SSLSocket) and client.pending()
            for source in [client] if is_buffered else select.select([client, server], [], [])[0]:
                content = source.recv(1 << 16)
                if not content:
                    return
                (server if source is client else client).sendall(content)


@contextmanager
def http_proxy(port: int, tls: ssl.SSLContext | None = None) -> Iterator[TestedProxy]:
    proxy = TestedProxy()

    def answer(request: Request) -> Answer:
        login = b64decode(request.headers.get("proxy-authorization", "").removeprefix("Basic ")).decode()
        if (request.method, login) != ("CONNECT", LOGIN):
            return Reply(407, "who are you?")
        proxy.tunnels.append(request.url)

        def tunnel(client: socket.socket) -> None:
            client.sendall(b"HTTP/1.1 200 Connection established\r\n\r\n")
            relay(client, port)

        return tunnel

    with serving(answer, tls) as server:
        proxy.url = server.url.replace("//", "//ann:p%40ss@")
        yield proxy


@contextmanager
def socks_proxy(port: int, _: ssl.SSLContext | None = None) -> Iterator[TestedProxy]:
    proxy = TestedProxy()

    class Handler(StreamRequestHandler):
        rbufsize = 0

        def read_text(self) -> str:
            return self.rfile.read(self.rfile.read(1)[0]).decode()

        def handle(self) -> None:  # RFC 1928 and, for the login, RFC 1929
            _, count = self.rfile.read(2)
            assert 2 in self.rfile.read(count), "user and password are offered"
            self.wfile.write(b"\x05\x02")
            self.rfile.read(1)
            is_known = f"{self.read_text()}:{self.read_text()}" == LOGIN
            self.wfile.write(b"\x01\x00" if is_known else b"\x01\x01")
            if is_known:
                assert self.rfile.read(4) == b"\x05\x01\x00\x03", "connect to a name"
                proxy.tunnels.append(f"{self.read_text()}:{int.from_bytes(self.rfile.read(2), 'big')}")
                self.wfile.write(b"\x05\x00\x00\x01" + bytes(6))
                relay(self.connection, port)

    with ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
        thread.start()
        proxy.url = f"socks5://ann:p%40ss@127.0.0.1:{server.server_address[1]}"
        try:
            yield proxy
        finally:
            server.shutdown()
            thread.join()


PROXIES: dict[str, Callable[[int, ssl.SSLContext | None], AbstractContextManager[TestedProxy]]] = {
    "http": lambda port, _: http_proxy(port),
    "https": http_proxy,
    "socks5": socks_proxy,
}
