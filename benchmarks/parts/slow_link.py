"""A proxy in front of an API server that delays each response, and counts the requests and bytes."""

import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import urllib3

from tools.cluster.plane import Cluster
from tools.cluster.waiting import pause

_FORWARDED = ("Accept", "Accept-Encoding", "Content-Type", "Content-Encoding")


@dataclass(frozen=True, slots=True)
class SlowLink:
    """The proxy's URL, and the size of each response body so far, as the server sent it."""

    url: str
    sizes: list[int] = field(default_factory=list)


@contextmanager
def slow_link(cluster: Cluster, delay: float) -> Iterator[SlowLink]:
    """Serve the cluster's API on loopback, as its administrator, with ``delay`` more seconds for each response."""
    pool = urllib3.PoolManager(ssl_context=ssl.create_default_context(cafile=cluster.ca), maxsize=32, retries=False)

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True  # it would add a delay of its own

        def forward(self) -> None:
            headers = {name: self.headers[name] for name in _FORWARDED if name in self.headers}
            headers["Authorization"] = f"Bearer {cluster.admin.token}"
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            url = cluster.server + self.path
            response = pool.request(self.command, url, body=body, headers=headers, decode_content=False, timeout=120)
            link.sizes.append(len(response.data))
            pause(delay)
            self.send_response_only(response.status)
            for name in (*_FORWARDED, "Date"):
                if name in response.headers:
                    self.send_header(name, response.headers[name])
            self.send_header("Content-Length", str(len(response.data)))
            self.end_headers()
            self.wfile.write(response.data)

        do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = forward  # noqa: N815 - http.server's names

    with pool, ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        link = SlowLink(f"http://127.0.0.1:{server.server_port}")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield link
        finally:
            server.shutdown()
