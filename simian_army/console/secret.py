"""The secret in the console's links, without which it shows nothing. Unlike a ticket, it names no user.

The secret is in the query and not in a cookie, because a browser sends a cookie to every port of a host, including
those of other local users.
"""

import hmac
import re
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from simian_army.app.context import fleet_key
from simian_army.core.util.text import whole_number

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig

SECRET = "secret"  # noqa: S105 - the name of the query parameter

LIFETIME = timedelta(hours=12)
"""How long a secret is valid. That covers a working day, after which a link in a browser's history is useless."""

SIGNATURE_LENGTH = 32
"""Hexadecimal digits, or 128 bits. With more, a link would not fit on one line of a terminal."""

# Templates escape quotation marks and angle brackets, so text from users cannot match these patterns.
_OWN_ADDRESS = re.compile(r'( (?:href|action|formaction)="/(?!/)[\w/-]*)(?:\?([^"#]*))?(?=["#])')
_GET_FORM = re.compile(r'<form (?![^>]*method="post")[^>]*>')


def issue_secret(loaded: LoadedConfig, now: datetime) -> str:
    """Return a secret that every console of the fleet accepts, as ``EXPIRY-SIGNATURE``."""
    return _sign(loaded, int((now + LIFETIME).timestamp()))


def is_valid_secret(loaded: LoadedConfig, secret: str, now: datetime) -> bool:
    """Return False if the secret is missing, altered, expired or another fleet's."""
    expiry = whole_number(secret.partition("-")[0]) or 0
    return now.timestamp() < expiry and hmac.compare_digest(secret.encode(), _sign(loaded, expiry).encode())


def add_secret(html: str, secret: str) -> str:
    """Add a valid secret to every link and form that leads to the console, so that no template can forget it."""
    if not secret:
        return html

    def extend(address: re.Match[str]) -> str:
        path, query = address.groups()
        return f"{path}?{query}&amp;{SECRET}={secret}" if query else f"{path}?{SECRET}={secret}"

    field = f'<input type="hidden" name="{SECRET}" value="{secret}">'  # a GET form replaces its address's query
    return _GET_FORM.sub(lambda form: form[0] + field, _OWN_ADDRESS.sub(extend, html))


def _sign(loaded: LoadedConfig, expiry: int) -> str:
    claim = f"console secret {expiry} {loaded.settings.fleet}"
    return f"{expiry}-{hmac.new(fleet_key(loaded), claim.encode(), 'sha256').hexdigest()[:SIGNATURE_LENGTH]}"
