"""An HTTP server that stops in the way that its argument names. As `store`, it is the dependency of the others."""

import os
import signal
import socket
import sys
import threading
import urllib.request
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer, ThreadingHTTPServer

BEHAVIOUR = sys.argv[1]
idle_connections: set[socket.socket] = set()


class Handler(BaseHTTPRequestHandler):
    """Calls the store for /products, and takes a second for /export and /orders, before it reads the body."""

    def handle(self) -> None:
        idle_connections.add(self.connection)
        with suppress(OSError):
            super().handle()
        idle_connections.discard(self.connection)

    def do_GET(self) -> None:
        idle_connections.discard(self.connection)
        status = 200
        if self.path == "/products":
            try:
                urllib.request.urlopen(os.environ["STORE_URL"], timeout=2).close()
            except OSError:
                status = 503
        elif self.path in ("/export", "/orders"):
            threading.Event().wait(1)
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: object) -> None:
        pass


class Server(ThreadingHTTPServer):
    """Handles each connection in a thread."""

    daemon_threads = False  # closing the server waits for the requests in flight
    request_queue_size = 128


class SerialServer(HTTPServer):
    """Leaves further connections in the listen backlog, like a synchronous Gunicorn worker."""

    request_queue_size = 128


def stop(*_: object) -> None:
    """Handle SIGTERM."""
    if BEHAVIOUR == "exits-on-a-timer":
        threading.Timer(1, os._exit, [0]).start()
    elif BEHAVIOUR in ("exits-immediately", "exits-with-unread-body", "store"):
        os._exit(0)
    else:
        threading.Thread(target=server.shutdown).start()
    if BEHAVIOUR == "closes-idle-connections":  # as Puma does
        for connection in list(idle_connections):
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RD)


server_class = SerialServer if BEHAVIOUR == "one-at-a-time" else Server
with server_class((os.environ["HOST"], int(os.environ["PORT"])), Handler) as server:
    signal.signal(signal.SIGTERM, stop)
    server.serve_forever(0.05)
