"""Format the names of web console users for the ledger. The console has no login, so names are self-declared."""

from __future__ import annotations

from simian_army.core.text import one_line

LONGEST_NAME = 40  # characters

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


def audit_name(actor: str) -> str:
    """Format a user's name for `simian audit`.

    The console has no login, so a name entered there is shown as "NAME (console, self-declared name)".
    """
    return f"{actor.removesuffix(_CONSOLE)} (console, self-declared name)" if actor.endswith(_CONSOLE) else actor
