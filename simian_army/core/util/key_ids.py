"""Identify a fleet key without revealing it."""

import hmac


def key_id(key: bytes) -> str:
    """Return the key's ID, which is stored in the ledger's rotations and in heartbeats."""
    return hmac.digest(key, b"simian-army key id", "sha256").hex()[:16]
