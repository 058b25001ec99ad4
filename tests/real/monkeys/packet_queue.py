"""A stand-in for netem, which the test nodes' kernel lacks. It runs inside the injector pods of `make monkeys`.

The injector's own rules still select and count the packets. One more rule sends those to a netfilter queue, from which
a thread releases them after the delay. `make packets` tests netem itself.

Never ship this. If the injector freezes, its queue keeps the packets, and connections hang although the lease has
expired. netem releases them without our help.
"""

import select
import socket
import struct
import threading
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager

from simian_army.core.util.clock import Clock
from simian_army.injector.messages import InjectorError
from simian_army.injector.qdisc import DELAYED_CLASS, QUEUE_LIMIT, Qdisc

QUEUE = 7
TABLE = "simian_army_queue"
CHAIN = "outbound"
AFTER_INJECTOR = 201
"""The priority of our chain. The injector's has 200."""

# These come from linux/netlink.h, and from nfnetlink.h, nfnetlink_queue.h and nf_tables.h in linux/netfilter/.
NETLINK_NETFILTER = 12
REQUEST = 0x1
ACKNOWLEDGE = 0x4
CREATE = 0x400
NESTED = 0x8000
BEGIN_BATCH = 0x10
END_BATCH = 0x11
CONFIGURE_QUEUE = 0x302
JUDGE_PACKETS = 0x303
NEW_TABLE = 0xA00
NEW_CHAIN = 0xA03
NEW_RULE = 0xA06
NFTABLES = 10
INET = 1
TABLE_OWNER = 2
POSTROUTING = 4
REGISTER = 1
META_PRIORITY = 2
EQUAL = 0
BIND = 1
COPY_METADATA = 1
ACCEPT = 1
ERROR_CODE = slice(16, 20)
PACKET_ID = slice(24, 28)


@contextmanager
def delaying(qdisc: Qdisc, milliseconds: int) -> Iterator[None]:
    """Replace ``Qdisc.delaying``. The kernel removes the queue and the rule when their sockets close."""
    with _open_netlink() as queue, _open_netlink() as nftables:
        _bind(queue)
        _add_rule(nftables)
        stop = threading.Event()
        releasing = threading.Thread(target=_release, args=(queue, milliseconds / 1000, qdisc.clock, stop))
        releasing.start()
        try:
            yield
        finally:
            stop.set()
            releasing.join()


def _release(queue: socket.socket, delay: float, clock: Clock, stop: threading.Event) -> None:
    """Accept each packet once it has waited for ``delay`` seconds. After ``stop``, drain the queue and return."""
    waiting = deque[tuple[float, bytes]]()
    while waiting or not stop.is_set():
        timeout = max(0, waiting[0][0] - clock.monotonic()) if waiting else 0.1
        if select.select([queue], [], [], timeout)[0]:
            waiting.append((clock.monotonic() + delay, queue.recv(512)[PACKET_ID]))
        while waiting and waiting[0][0] <= clock.monotonic():
            _, packet_id = waiting.popleft()
            verdict = _attribute(2, struct.pack("!I", ACCEPT) + packet_id)
            queue.send(_message(JUDGE_PACKETS, verdict, resource=QUEUE))


def _bind(queue: socket.socket) -> None:
    command = _attribute(1, struct.pack("!BxH", BIND, 0))
    copy_mode = _attribute(2, struct.pack("!IB", 0, COPY_METADATA))
    length = _attribute(3, QUEUE_LIMIT)
    queue.send(_message(CONFIGURE_QUEUE, command + copy_mode + length, ACKNOWLEDGE, resource=QUEUE))
    _expect_success(queue, "bind the queue")


def _add_rule(nftables: socket.socket) -> None:
    """Queue the packets of the delayed class. The kernel has only xtables' NFQUEUE, which libnftables cannot add."""
    major, minor = (int(part, 16) for part in DELAYED_CLASS.split(":"))
    delayed_class = _nested(3, _attribute(1, struct.pack("I", major << 16 | minor)))
    queue_options = struct.pack("HHHxx", QUEUE, 1, 1)  # one queue, which packets bypass once it is closed
    expressions = (
        _expression("meta", _attribute(1, REGISTER), _attribute(2, META_PRIORITY)),
        _expression("cmp", _attribute(1, REGISTER), _attribute(2, EQUAL), delayed_class),
        _expression("target", _attribute(1, "NFQUEUE"), _attribute(2, 2), _attribute(3, queue_options)),
    )
    hook = _nested(4, _attribute(1, POSTROUTING), _attribute(2, AFTER_INJECTOR))
    objects = {
        NEW_TABLE: _attribute(2, TABLE_OWNER),
        NEW_CHAIN: _attribute(3, CHAIN) + hook + _attribute(7, "filter"),
        NEW_RULE: _attribute(2, CHAIN) + _nested(4, *expressions),
    }

    batch = _message(BEGIN_BATCH, b"", resource=NFTABLES)
    for kind, attributes in objects.items():
        batch += _message(kind, _attribute(1, TABLE) + attributes, ACKNOWLEDGE | CREATE, family=INET)
    nftables.send(batch + _message(END_BATCH, b"", resource=NFTABLES))
    for _ in objects:
        _expect_success(nftables, "add the queue's rule")


def _open_netlink() -> socket.socket:
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)


def _expect_success(netlink: socket.socket, action: str) -> None:
    (code,) = struct.unpack("i", netlink.recv(4096)[ERROR_CODE])
    if code:
        raise InjectorError(f"cannot {action}: error {-code}")


def _message(kind: int, attributes: bytes, flags: int = 0, family: int = 0, resource: int = 0) -> bytes:
    body = struct.pack("!BxH", family, resource) + attributes
    return struct.pack("IHH8x", 16 + len(body), kind, REQUEST | flags) + body


def _expression(name: str, *attributes: bytes) -> bytes:
    return _nested(1, _attribute(1, name), _nested(2, *attributes))


def _nested(number: int, *attributes: bytes) -> bytes:
    return _attribute(NESTED | number, b"".join(attributes))


def _attribute(number: int, value: bytes | str | int) -> bytes:
    """Encode a netlink attribute. ``number`` is its position in the kernel's enum for the enclosing object."""
    if isinstance(value, int):
        value = struct.pack("!I", value)
    elif isinstance(value, str):
        value = value.encode() + b"\0"
    padding = bytes(-len(value) % 4)
    return struct.pack("HH", 4 + len(value), number) + value + padding
