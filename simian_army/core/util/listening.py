"""Open the listening sockets of the agent's HTTP servers."""

import socket


def listen_at(address: tuple[str, int]) -> socket.socket:
    """Listen at an IP address and port. ``::`` means every address, of IPv4 and of IPv6 if the host has it.

    Raises:
        OSError: the port is in use, or the address is not assigned to this machine.
    """
    host, port = address
    if host != "::":
        return socket.create_server(address, family=socket.AF_INET6 if ":" in host else socket.AF_INET)
    if socket.has_dualstack_ipv6():
        return socket.create_server(address, family=socket.AF_INET6, dualstack_ipv6=True)
    return socket.create_server(("", port))
