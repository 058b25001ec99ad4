"""Issue and read the tickets that pass a verified name from a restricted session to the console."""

import hmac
from datetime import datetime, timedelta

from simian_army.core.util.text import whole_number

LIFETIME = timedelta(hours=4)
"""How long a ticket is valid. That covers a long game day, but not the next working day."""


def issue_ticket(key: bytes, name: str, now: datetime) -> str:
    """Return a ticket for a verified name, as ``SIGNATURE:EXPIRY:NAME``."""
    claim = f"{int((now + LIFETIME).timestamp())}:{name}"
    return f"{_sign(key, claim)}:{claim}"


def read_ticket(key: bytes, ticket: str, now: datetime) -> str:
    """Return the name in a ticket, or an empty string if the ticket is missing, altered or expired."""
    signature, _, claim = ticket.partition(":")
    if not hmac.compare_digest(signature.encode(), _sign(key, claim).encode()):
        return ""
    expiry, _, name = claim.partition(":")
    return name if now.timestamp() < (whole_number(expiry) or 0) else ""


def _sign(key: bytes, claim: str) -> str:
    return hmac.new(key, f"console ticket {claim}".encode(), "sha256").hexdigest()
