"""The embedded Kubernetes API server, which serves HTTP on a free port at ``127.0.0.1``."""

import socket
import threading
from collections.abc import Sequence
from email.utils import format_datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random
from typing import Any
from urllib.parse import parse_qsl

from msgspec import json

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.embedded import EmbeddedServer, Write
from simian_army.embedded.kube import write
from simian_army.embedded.kube.cluster import Cluster
from simian_army.embedded.kube.controllers.manager import Manager
from simian_army.embedded.kube.discovery import discovered
from simian_army.embedded.kube.errors import ApiError, bad_request, method_not_allowed, unknown_path
from simian_army.embedded.kube.objects import Json, space_of
from simian_army.embedded.kube.read import form, listing, must_be_reached, shaped, version_asked
from simian_army.embedded.kube.request import DISCOVERY, LISTS, READS, Request, Route, route
from simian_army.embedded.kube.resources import POD, REVIEW, RULES_REVIEW
from simian_army.embedded.kube.watch import watch

RANDOM_SEED = 20261123  # the same seed generates the same names and uids
NEED_CONTAINERS = {
    "log": "pod logs are not available",
    "exec": "exec is not supported",
    "attach": "attach is not supported",
    "portforward": "port forwarding is not supported",
}


class KubeServer(EmbeddedServer):
    """An embedded Kubernetes API server with controllers. ``seed`` holds its initial objects.

    ``writes`` records every handled write request, except dry runs. ``startup`` is how many seconds a pod
    takes to become ready.
    """

    def __init__(self, seed: Sequence[Json] = (), *, startup: float = 0.2, clock: Clock | None = None) -> None:
        self.cluster = Cluster(clock or SystemClock(), Random(RANDOM_SEED))  # noqa: S311 - tests and demos must be repeatable
        self.manager = Manager(self.cluster, startup)
        self.writes: list[Write] = []
        self.stopping = threading.Event()
        self._http = _Http(("127.0.0.1", 0), _handler(self))
        self._thread = threading.Thread(target=self._http.serve_forever, args=(0.05,), name="kube-api", daemon=True)
        for name in ("default", "kube-system", "kube-public", "kube-node-lease"):
            self.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        for obj in seed:
            self.apply(obj)

    @property
    def url(self) -> str:
        """The server's URL."""
        return f"http://127.0.0.1:{self._http.server_address[1]}"

    def start(self) -> None:
        """Start the API and the controllers."""
        self.manager.start()
        self._thread.start()

    def stop(self) -> None:
        """Stop the API server and the controllers, and close all connections."""
        self.stopping.set()
        self._http.shutdown()
        self._thread.join()
        self._http.end_connections()
        self._http.server_close()
        self.manager.stop()

    def apply(self, obj: Json) -> Json:
        """Create an object directly in the store, including its status, and return it.

        Raises:
            ApiError: the object is invalid or already exists.
        """
        resource = self.cluster.kinds.of(obj["apiVersion"], obj["kind"])
        if resource is None:
            raise unknown_path()
        return self.cluster.create_with_status(
            resource, space_of(obj) or ("default" if resource.namespaced else ""), obj
        )

    def objects(self, kind: str, namespace: str | None = None) -> list[Json]:
        """Return all objects of the given kind in ``namespace``, or in all namespaces by default."""
        resource = self.cluster.kinds.named(kind)
        return self.cluster.store.rows(resource.id, namespace or "") if resource else []

    def settle(self, timeout: float) -> bool:
        """Wait until the controllers are idle. Return False if that takes longer than ``timeout`` seconds."""
        return self.manager.settle(timeout)

    def expire(self) -> None:
        """Drop the change history, so that requests with an existing continue token or resource version get a 410."""
        self.cluster.store.compact()

    def date(self) -> str:
        """Return the value of the Date header, using the server's clock."""
        return format_datetime(self.cluster.clock.now(), usegmt=True)

    def handle(self, request: Request) -> tuple[int, Json | str]:
        """Return the response to a client's request, and record the request if it is a write."""
        code, body = self.answer(request)
        if request.method != "GET" and "dryRun=" not in request.target:
            self.writes.append(Write(request.method, request.path, code, request.headers.get("user-agent", "")))
        return code, body

    def answer(self, request: Request) -> tuple[int, Json | str]:
        """Return the response to a request. Watches are handled separately."""
        try:
            return self._answer(request)
        except ApiError as problem:
            return problem.code, problem.status()

    def _answer(self, request: Request) -> tuple[int, Json | str]:
        found = discovered(request.path, self.cluster.kinds)
        if found is not None:
            request.query(DISCOVERY | READS)
            return 200, found
        where = route(request.path, self.cluster.kinds)
        kubelet = self.manager.kubelet
        if kubelet and (request.method, where.resource, where.sub) == ("GET", POD, "log"):
            query = dict(parse_qsl(request.target.partition("?")[2]))
            if (log := kubelet.log(self.cluster.get(POD, where.namespace, where.name), query)) is not None:
                return 200, log
        return self._serve(request, where)

    def _serve(self, request: Request, where: Route) -> tuple[int, Json]:
        if where.resource in (REVIEW, RULES_REVIEW) and request.method == "POST":
            return write.review(request, where.resource)
        if where.resource == POD and where.sub in NEED_CONTAINERS:
            raise bad_request(f"the embedded cluster does not run containers, so {NEED_CONTAINERS[where.sub]}")
        wanted = form(request.headers.get("accept", ""))
        if request.method == "GET":
            return 200, self._read(request, where, wanted)
        code, obj = self._write(request, where, wanted)
        if where.name and not where.sub and obj.get("kind") == where.resource.kind:
            obj = shaped(self.cluster, obj, wanted, where.resource)
        return code, obj

    def _read(self, request: Request, where: Route, wanted: str) -> Json:
        if not where.name:
            return listing(self.cluster, where, request.query(LISTS), wanted)
        query = request.query(READS | {"resourceVersion"})
        must_be_reached(self.cluster, version_asked(query))
        obj = self.cluster.get(where.resource, where.namespace, where.name)
        if where.sub == "scale" and where.resource.scale:
            return write.scale_of(where.resource, obj)
        if where.sub not in ("", "status"):
            raise unknown_path()
        found = shaped(self.cluster, obj, wanted, where.resource)
        if "rows" in found and query.get("includeObject") == "None":
            return {**found, "rows": [{**row, "object": None} for row in found["rows"]]}
        return found

    def _write(self, request: Request, where: Route, wanted: str) -> tuple[int, Json]:
        cluster = self.cluster
        method = request.method
        if method == "POST" and where.sub == "eviction":
            return write.evicted(cluster, where, request)
        if method == "POST" and not where.name:
            return write.create(cluster, where, request)
        if method == "PUT" and where.name:
            return write.replace(cluster, where, request)
        if method == "PATCH" and where.name:
            return write.patch(cluster, where, request)
        if method == "DELETE" and where.name and not where.sub:
            return write.delete(cluster, where, request)
        if method == "DELETE" and not where.name:
            return write.delete_all(cluster, where, request, wanted)
        raise method_not_allowed()


class _Http(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, address: tuple[str, int], handler: type[BaseHTTPRequestHandler]) -> None:
        super().__init__(address, handler)
        self.live: set[Any] = set()

    def end_connections(self) -> None:
        """Close the connections that clients keep open."""
        for connection in list(self.live):
            try:
                connection.shutdown(socket.SHUT_RDWR)
            except OSError:
                continue

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore errors while handling a request, such as a client closing its connection."""


def _handler(server: KubeServer) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def setup(self) -> None:
            super().setup()
            server._http.live.add(self.connection)  # noqa: SLF001 - the handler is part of the server

        def finish(self) -> None:
            server._http.live.discard(self.connection)  # noqa: SLF001 - the handler is part of the server
            super().finish()

        def date_time_string(self, timestamp: float | None = None) -> str:
            del timestamp
            return server.date()

        def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 - the base class names it
            """Suppress request logging."""

        def _any(self) -> None:
            length = int(self.headers.get("Content-Length") or 0)
            headers = {key.lower(): value for key, value in self.headers.items()}
            request = Request(self.command, self.path, self.rfile.read(length), headers)
            if self.command == "GET" and "watch=" in self.path and self._answer_watch(request):
                return
            self._send(*server.handle(request))

        def _answer_watch(self, request: Request) -> bool:
            try:
                where = route(request.path, server.cluster.kinds)
                query = request.query(LISTS)
                if query.get("watch", "").lower() not in ("1", "true"):
                    return False
                events = watch(server.cluster, where, query, form(request.headers.get("accept", "")), server.stopping)
            except ApiError as problem:
                self._send(problem.code, problem.status())
                return True
            self._stream(events)
            return True

        def _stream(self, events: Any) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Transfer-Encoding", "chunked")
            self.end_headers()
            try:
                for event in events:
                    self._chunk(event)
                self.wfile.write(b"0\r\n\r\n")
            except OSError:
                self.close_connection = True
            finally:
                events.close()

        def _chunk(self, event: Json) -> None:
            line = json.encode(event) + b"\n"
            self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
            self.wfile.flush()

        def _send(self, code: int, body: Json | str) -> None:
            text = body.encode() if isinstance(body, str) else json.encode(body)
            self.send_response(code)
            self.send_header("Content-Type", "text/plain" if isinstance(body, str) else "application/json")
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = _any  # noqa: N815 - the base class names them

    return Handler
