"""Forward connections from loopback to a server in the network of a real node: ``port_forward.py FD HOST PORT``.

FD is a listening socket, opened beforehand in the host's network namespace.
"""

import contextlib
import socket
import sys
import threading

CHUNK = 1 << 16


def _pump(source: socket.socket, sink: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while chunk := source.recv(CHUNK):
            sink.sendall(chunk)
    for one, how in ((sink, socket.SHUT_WR), (source, socket.SHUT_RD)):
        with contextlib.suppress(OSError):
            one.shutdown(how)


def _serve(came: socket.socket, address: tuple[str, int]) -> None:
    with came, contextlib.suppress(OSError), socket.create_connection(address, 5) as goes:
        goes.settimeout(None)
        back = threading.Thread(target=_pump, args=(goes, came), daemon=True)
        back.start()
        _pump(came, goes)
        back.join()


def main(listener: socket.socket, address: tuple[str, int]) -> None:
    """Forward connections forever."""
    while True:
        came, _ = listener.accept()
        threading.Thread(target=_serve, args=(came, address), daemon=True).start()


if __name__ == "__main__":
    main(socket.socket(fileno=int(sys.argv[1])), (sys.argv[2], int(sys.argv[3])))
