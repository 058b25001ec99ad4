"""Tokens, keys and kubeconfigs, generated for each real cluster."""

import json
import secrets
from collections.abc import Mapping
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

CONTEXT = "simian-real"
PARTS = ("apiserver", "controller-manager", "scheduler", "kwok", "kube-proxy")
USERS = {"admin": "system:masters", "simian": "", "tenant": "", "nobody": ""} | {
    f"part:{part}": "system:masters" for part in PARTS
}
"""The users of every cluster, with their groups. Users without a group have only what a test's RBAC grants."""


def write_tokens(folder: Path, users: Mapping[str, str]) -> dict[str, str]:
    """Return a new token for each user. Writes them to ``tokens.csv``, and a signing key to ``sa.key``."""
    tokens = {user: secrets.token_hex(16) for user in users}
    rows = [f'{token},{user},{user},"{users[user]}"' for user, token in tokens.items()]
    (folder / "tokens.csv").write_text("\n".join(rows) + "\n")
    key = ec.generate_private_key(ec.SECP256R1())
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
    (folder / "sa.key").write_bytes(pem)
    return tokens


def kubeconfig(file: Path, server: str, ca: Path, token: str) -> Path:
    """Write a kubeconfig whose one context is CONTEXT; JSON is YAML."""
    parts = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": CONTEXT, "cluster": {"server": server, "certificate-authority": str(ca)}}],
        "users": [{"name": CONTEXT, "user": {"token": token}}],
        "contexts": [{"name": CONTEXT, "context": {"cluster": CONTEXT, "user": CONTEXT}}],
        "current-context": CONTEXT,
    }
    file.write_text(json.dumps(parts, indent=1))
    file.chmod(0o600)
    return file
