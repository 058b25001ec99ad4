"""The protocol number, which keeps programs of different versions from starting faults for each other.

The plug-in, the `simian` command and the agent are upgraded at different times. A program ignores the fields that it
does not know, such as a shorter hold, so only a peer with the same number may start or approve a fault. Halts and
reverts never depend on the number.
"""

PROTOCOL = 2
"""Increase this when a request gains a field that its recipient must not ignore. A peer that sends no number has 0."""

COMMAND = "the simian command"
PLUGIN = "the kubectl plug-in"


def describe_mismatch(client: str, *, client_protocol: int = PROTOCOL, agent_protocol: int = PROTOCOL) -> str:
    """Return why ``client`` may start no fault, and which side to upgrade; empty if the protocols match."""
    if client_protocol == agent_protocol:
        return ""
    outdated, current = (client, "the agent") if client_protocol < agent_protocol else ("the agent", client)
    return (
        f"{outdated} is older than {current}: upgrade {outdated}. "
        "Until then, you can halt and revert faults, but not start or approve them"
    )
