"""Open a session with one API server, using its TLS settings and proxy."""

import hashlib
import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from simian_army.core.util.text import split_url
from simian_army.core.util.tls import set_verify_flags
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.request import Header

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.api.transport import Transport

type Pem = str | bytes
"""The path or the content of a PEM file with certificates or a key; empty if there is none."""


class Tls(Value):
    """TLS settings: the trusted CA and the client certificate. Without an ``authority``, the system CAs are used."""

    verify: bool = True
    server_name: str = ""
    authority: Pem = ""
    certificate: Pem = ""
    key: Pem = ""

    def __repr__(self) -> str:
        """Return a representation that omits the private key."""
        return f"Tls(verify={self.verify})"


class Access(Value):
    """An API server's address, and the credentials to present to it.

    ``authorization`` returns the Authorization header, or an empty string. ``headers`` are sent with every request.
    ``undefined_user`` is the context's user if the kubeconfig does not define it, so that requests are anonymous.
    It is empty if the context names no user.
    """

    host: str
    authorization: Callable[[], str] = lambda: ""
    headers: tuple[Header, ...] = ()
    tls: Tls = Tls()
    proxy: str = ""
    undefined_user: str | None = None

    def __repr__(self) -> str:
        """Return a representation that omits all credentials, including any in the proxy URL."""
        return f"Access({self.host!r})"


class Session(Value):
    """The transport and credentials for one API server.

    ``authorize`` returns the authentication headers, in which a header name may appear more than once. ``authority`` is
    the SHA-256 fingerprint of the CA bundle that the connections trust, or empty if no bundle is configured.
    """

    host: str
    transport: Transport
    authorize: Callable[[], tuple[Header, ...]]
    authority: str = ""
    undefined_user: str | None = None

    def close(self) -> None:
        """Close the idle connections."""
        self.transport.close()


def open_session(access: Access) -> Session:
    """Load the official client and configure it, without connecting.

    Loading the client here, and not on the first request, means that no request's deadline, guard or revert includes
    the time that the import takes.

    Raises:
        OSError, ValueError: a certificate cannot be loaded, or the server or proxy URL is invalid.
    """
    from simian_army.platforms.kubernetes.api.transport import Transport

    def authorize() -> tuple[Header, ...]:
        value = access.authorization()
        return (("Authorization", value), *access.headers) if value else access.headers

    host = access.host if "://" in access.host else f"http://{access.host}"  # kubectl defaults to HTTP too
    if not _is_server_url(host):
        raise ValueError(f"invalid server URL {access.host!r}; use the form https://api.example.com:6443")
    tls = _make_context(access.tls) if urlsplit(host).scheme == "https" else None
    authority = _fingerprint(tls) if tls and access.tls.verify and access.tls.authority else ""
    transport = Transport(host, tls, access.tls.server_name, access.proxy)
    return Session(host, transport, authorize, authority, access.undefined_user)


def _is_server_url(url: str) -> bool:
    parts = split_url(url)
    return parts.scheme in ("http", "https") and bool(parts.hostname)


def _fingerprint(tls: ssl.SSLContext) -> str:
    """Hash the parsed certificates, so that their order and the layout of the PEM file do not matter."""
    return hashlib.sha256(b"".join(sorted(tls.get_ca_certs(binary_form=True)))).hexdigest()


def _make_context(tls: Tls) -> ssl.SSLContext:
    """Return an SSL context for all connections to share, so that the certificate files are read only once."""
    context = set_verify_flags(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    context.set_alpn_protocols(["http/1.1"])
    if not tls.verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif tls.authority:
        with _as_file(tls.authority) as authority:
            context.load_verify_locations(authority)
    else:
        context.load_default_certs()
    if tls.certificate:
        with _as_file(tls.certificate) as certificate, _as_file(tls.key or tls.certificate) as key:
            try:
                # without a password, OpenSSL would prompt on the terminal
                context.load_cert_chain(certificate, key, password="")
            except ssl.SSLError as error:
                problem = "the client certificate and key do not match, or the key is encrypted"
                raise ValueError(f"{problem} ({error})") from None
    return context


@contextmanager
def _as_file(pem: Pem) -> Iterator[str]:
    """Yield the path of a file with this content, because OpenSSL loads certificates only from files."""
    if isinstance(pem, str):
        if not Path(pem).is_file():
            raise FileNotFoundError(f"the file {pem} does not exist")
        yield pem
        return
    with NamedTemporaryFile() as file:  # only this user can read it
        file.write(pem)
        file.flush()
        yield file.name
