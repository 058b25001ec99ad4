"""Format the self-declared names of users of the web console and of ``kubectl simian`` for the ledger."""

from __future__ import annotations

from simian_army.core.text import one_line

LONGEST_NAME = 40  # characters

LONGEST_KUBERNETES_NAME = 200
"""Leaves room for a service account's full name, or an OpenID Connect issuer's URL followed by a subject."""

ANONYMOUS = "a console user"

_CONSOLE = " (console)"
"""The suffix added to a console user's name in the ledger.

Console users type in their own names. The suffix distinguishes those names from a CLI user's ``user@host``.
"""


def console_actor(name: str) -> str:
    """Convert the name that a user typed into the console to the actor name that the ledger records.

    Any text is accepted, because an invalid name must never prevent a user from stopping faults.
    """
    name = one_line(name, LONGEST_NAME)
    return f"{name}{_CONSOLE}" if name else ANONYMOUS


def kubectl_actor(name: str) -> str:
    """Convert a Kubernetes user name to the actor name that the ledger records.

    The user's own machine reports the name, so only the API server's audit log proves who ran a command.
    """
    return f"{one_line(name, LONGEST_KUBERNETES_NAME)} (kubectl, self-declared)"


def audit_name(actor: str) -> str:
    """Format a user's name for `simian audit`.

    The console has no login, so a name entered there is shown as "NAME (console, self-declared name)".
    """
    return f"{actor.removesuffix(_CONSOLE)} (console, self-declared name)" if actor.endswith(_CONSOLE) else actor
