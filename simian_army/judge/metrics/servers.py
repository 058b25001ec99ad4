"""Create the Prometheus client for `simian judge` from command-line options and environment variables."""

import os
import re
from collections.abc import Sequence
from urllib.parse import urlsplit

from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted
from simian_army.platforms.probe_server import Credentials, ProbeServer, Sign

TIMEOUT = 30.0
"""The timeout for one query, in seconds."""

_HEADER_NAME = re.compile(r"[A-Za-z0-9-]{1,100}")
_REGION = re.compile(r"[a-z]{2,}(-[a-z0-9]+)+")


def server_of(url: str, clock: Clock, headers: Sequence[str] = (), sigv4: str = "") -> ProbeServer:
    """Return a client for the Prometheus server at a URL.

    The URL may include a user and password. ``PROMETHEUS_TOKEN``, if set, is sent as a bearer token.

    ``headers`` are written as ``NAME: VALUE``; ``sigv4`` is the AWS region to sign requests for.

    Raises:
        UsageError: the URL, a header or the region is invalid.
    """
    try:
        parts = urlsplit(url)
        valid = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
    except ValueError:
        valid = ""
    if not valid or not url.isascii() or not url.isprintable() or " " in url:
        example = "use --prometheus http://prometheus:9090, or set PROMETHEUS_URL"
        raise UsageError(f"{'invalid Prometheus URL' if url else '--query needs a server'}: {example}")
    sent = dict(map(_parse_header, headers))
    credentials = Credentials.of(url, os.environ.get("PROMETHEUS_TOKEN", ""), sent)
    settings = "PROMETHEUS_TOKEN, --header, --sigv4", "SSL_CERT_FILE"
    sign = _signer(sigv4) if sigv4 else None
    return ProbeServer(url, clock, lambda: credentials, timeout=TIMEOUT, sign=sign, settings=settings)


def _parse_header(text: str) -> tuple[str, str]:
    name, colon, value = (part.strip() for part in text.partition(":"))
    if not colon or not value or not _HEADER_NAME.fullmatch(name) or not (text.isascii() and text.isprintable()):
        raise UsageError(
            "invalid --header (value redacted): use the format 'NAME: VALUE', such as 'X-Scope-OrgID: shop'"
        )
    return name, value


def _signer(region: str) -> Sign:
    if not _REGION.fullmatch(region):
        raise UsageError(f"--sigv4: {quoted(region)} is not a valid AWS region: use a name such as eu-west-1")
    from simian_army.platforms.aws.signing import RequestSigner

    return RequestSigner(region, "aps").sign
