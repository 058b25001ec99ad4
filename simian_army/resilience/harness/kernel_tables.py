"""Read the connections of the pod's network namespace from the kernel."""

from __future__ import annotations

import contextlib
import ipaddress
import struct
from collections.abc import Iterator, Sequence

_ESTABLISHED, _LISTENING = "01", "0A"


class KernelTables:
    """Reads the kernel's tables, which cover the whole network namespace. Whatever cannot be read is left out.

    ``served`` has the ports on which the pod has ever listened, since a closed connection outlasts its listener.
    """

    def __init__(self, folder: str = "/proc/net", served: Sequence[int] = ()) -> None:
        self.folder, self.served = folder, set(served)

    def refusals(self) -> int:
        """Return how many connection attempts have failed, or -1."""
        with contextlib.suppress(ValueError):
            names, values = (row for row in self._rows("snmp") if row[0] == "Tcp:")
            return int(values[names.index("AttemptFails")])
        return -1

    def peers(self) -> dict[tuple[str, int], bool]:
        """Return whether a connection is open to each server outside the pod. This takes about 20 ms.

        The kernel also lists attempts to connect, and for a minute the connections that the pod has closed.
        """
        rows = [row for name in ("tcp", "tcp6") for row in self._rows(name) if row[0] != "sl"]
        self.served |= {int(row[1].partition(":")[2], 16) for row in rows if row[3] == _LISTENING}
        peers: dict[tuple[str, int], bool] = {}
        for _, local, remote, state, *_ in rows:
            (own, own_port), (other, port) = local.split(":"), remote.split(":")
            is_outgoing = int(own_port, 16) not in self.served and int(port, 16) and other != own
            if is_outgoing and not (address := _address(other)).is_loopback:
                peer = str(address), int(port, 16)
                peers[peer] = peers.get(peer, False) or state == _ESTABLISHED
        return peers

    def _rows(self, name: str) -> Iterator[list[str]]:
        with contextlib.suppress(OSError), open(f"{self.folder}/{name}", encoding="ascii") as file:  # noqa: PTH123
            yield from (line.split() for line in file)


def _address(digits: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address:
    """Parse an address that is printed as 32-bit words in the machine's byte order."""
    words = [int(digits[start : start + 8], 16) for start in range(0, len(digits), 8)]
    address = ipaddress.ip_address(struct.pack(f"={len(words)}I", *words))
    return getattr(address, "ipv4_mapped", None) or address
