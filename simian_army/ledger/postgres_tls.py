"""Let libpq trust an intermediate CA without its root.

libpq has no option for this, but its OpenSSL accepts any certificate that is marked as trusted in the file.
"""

import os
import ssl
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Any

_TRUSTED_FOR_SERVERS = bytes.fromhex("300c300a06082b06010505070301")
"""The bytes that `openssl x509 -addtrust serverAuth` appends to a certificate."""


def connect_with_intermediate_cas[T](connect: Callable[..., T], /, **options: Any) -> T:
    """Call ``connect`` with these libpq options. If ``sslrootcert`` lacks a CA's issuer, pass a copy that trusts it."""
    ca_file = options.get("sslrootcert") or os.environ.get("PGSSLROOTCERT")
    with ExitStack() as stack:
        with suppress(OSError):  # libpq reports an unreadable file itself, and also accepts the value `system`
            if ca_file and (trusted := _mark_intermediate_cas(ca_file)):
                copy = stack.enter_context(NamedTemporaryFile(suffix=".pem"))
                copy.write(trusted + Path(ca_file).read_bytes())
                copy.flush()
                options["sslrootcert"] = copy.name
        return connect(**options)


def _mark_intermediate_cas(ca_file: str) -> bytes:
    """Return the file's CAs whose issuer is not in the file, in PEM format and marked as trusted."""
    context = ssl.create_default_context(cafile=ca_file)
    authorities = context.get_ca_certs()
    subjects = [authority["subject"] for authority in authorities]
    marked = ""
    for authority, der in zip(authorities, context.get_ca_certs(binary_form=True), strict=True):
        if authority["issuer"] not in subjects:
            marked += ssl.DER_cert_to_PEM_cert(der + _TRUSTED_FOR_SERVERS)
    return marked.replace(" CERTIFICATE-----", " TRUSTED CERTIFICATE-----").encode()
