"""Format the names of users of the web console and of ``kubectl simian`` for the ledger."""

from simian_army.core.util.errors import Refused
from simian_army.core.util.remote_user import remote_user
from simian_army.core.util.text import one_line

LONGEST_NAME = 40  # characters

LONGEST_KUBERNETES_NAME = 200
"""Leaves room for a service account's full name, or an OpenID Connect issuer's URL followed by a subject."""

ANONYMOUS = "a console user"

_CONSOLE = " (console)"
"""The suffix added to a console user's name in the ledger.

Console users type in their own names. The suffix distinguishes those names from a CLI user's ``user@host``.
"""

_CONSOLE_VERIFIED = " (console, verified)"
_KUBECTL_VERIFIED = " (kubectl, verified)"
_KUBECTL_SELF_DECLARED = " (kubectl, self-declared)"


def console_actor(name: str, *, is_verified: bool = False) -> str:
    """Convert a console user's name to the actor name that the ledger records.

    Any text is accepted, because an invalid name must never prevent a user from stopping faults.
    """
    if is_verified:
        return f"{one_line(name, LONGEST_KUBERNETES_NAME)}{_CONSOLE_VERIFIED}"
    name = one_line(name, LONGEST_NAME)
    return f"{name}{_CONSOLE}" if name else ANONYMOUS


def kubectl_actor(name: str, *, is_verified: bool = False) -> str:
    """Convert a Kubernetes user name to the actor name that the ledger records."""
    suffix = _KUBECTL_VERIFIED if is_verified else _KUBECTL_SELF_DECLARED
    return f"{one_line(name, LONGEST_KUBERNETES_NAME)}{suffix}"


def verified_name(purpose: str) -> str:
    """Return the name of this process's user, or raise ``Refused`` unless the API server has vouched for it."""
    user = remote_user()
    if user is None or not user.is_verified:
        raise Refused(
            f"{purpose} needs a verified name, which `kubectl simian` provides only while the admission policy of the "
            "chart value operators.restricted is in force"
        )
    return user.name


def audit_name(actor: str) -> str:
    """Format a user's name for `simian audit`.

    The console has no login, so a name entered there is shown as "NAME (console, self-declared name)".
    """
    return f"{actor.removesuffix(_CONSOLE)} (console, self-declared name)" if actor.endswith(_CONSOLE) else actor
