"""Certificates for a real node's components, signed by a certificate authority that is created for each node."""

import ipaddress
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

VALIDITY = (datetime(2000, 1, 1, tzinfo=UTC), datetime(2200, 1, 1, tzinfo=UTC))
"""Any date will do, because the tests run at a fixed one, while OpenSSL reads the machine's clock."""

OTHER_USAGES = ("key_encipherment", "content_commitment", "data_encipherment", "key_agreement", "encipher_only")


class Authority:
    """Signs what is written to ``folder`` as NAME.crt and NAME.key; its own certificate is ``file``.

    With a ``parent``, this is an intermediate authority. Without ``has_key_usage``, its certificates lack that
    extension, as they do with openssl's defaults.
    """

    def __init__(self, folder: Path, parent: Authority | None = None, *, has_key_usage: bool = True) -> None:
        self._folder = folder
        self._has_key_usage = has_key_usage
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = _name("simian-intermediate" if parent else "simian-real-authority", "")
        self.file = folder / "authority.crt"
        self.file.write_bytes((parent or self).sign(self._name, self._key.public_key(), None))

    def issue(self, name: str, organization: str = "", hosts: Sequence[str] = ()) -> tuple[Path, Path]:
        """Write a certificate and its key, for a user or for a server with these ``hosts`` (names and addresses)."""
        key = ec.generate_private_key(ec.SECP256R1())
        certificate = self._folder / f"{name}.crt"
        secret = self._folder / f"{name}.key"
        certificate.write_bytes(self.sign(_name(name, organization), key.public_key(), hosts))
        secret.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        return certificate, secret

    def sign(self, name: x509.Name, key: ec.EllipticCurvePublicKey, hosts: Sequence[str] | None) -> bytes:
        """Return a certificate of an authority if ``hosts`` is None."""
        signs = hosts is None
        usage = x509.KeyUsage(
            digital_signature=not signs,
            key_cert_sign=signs,
            crl_sign=signs,
            decipher_only=False,
            **dict.fromkeys(OTHER_USAGES, False),
        )
        extensions: list[tuple[x509.ExtensionType, bool]] = [
            (x509.SubjectKeyIdentifier.from_public_key(key), False),
            (x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), False),
        ]
        if self._has_key_usage:
            extensions.append((usage, True))
        if signs:
            extensions.append((x509.BasicConstraints(ca=True, path_length=0), True))
        else:
            use = ExtendedKeyUsageOID.SERVER_AUTH if hosts else ExtendedKeyUsageOID.CLIENT_AUTH
            extensions.append((x509.ExtendedKeyUsage([use]), False))
        if hosts:
            extensions.append((x509.SubjectAlternativeName([_host(one) for one in hosts]), False))
        builder = x509.CertificateBuilder(self._name, name, key, x509.random_serial_number(), *VALIDITY)
        for extension, critical in extensions:
            builder = builder.add_extension(extension, critical=critical)
        return builder.sign(self._key, hashes.SHA256()).public_bytes(Encoding.PEM)


def _name(common: str, organization: str) -> x509.Name:
    parts = {NameOID.COMMON_NAME: common, NameOID.ORGANIZATION_NAME: organization}
    return x509.Name([x509.NameAttribute(kind, value) for kind, value in parts.items() if value])


def _host(text: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(text))
    except ValueError:
        return x509.DNSName(text)
