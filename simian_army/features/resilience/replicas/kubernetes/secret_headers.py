"""Request headers whose values come from Secrets. The kubelet gives them to the sidecar alone; we never read one."""

import re
from collections.abc import Iterable, Sequence

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.masking import CREDENTIAL_EXPOSED, carries_credential
from simian_army.core.model.resilience.names import SECRET_HEADERS
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.values import Value
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.platforms.kubernetes.objects.facts import at

MAX_HEADERS = 10
"""The most Secret references that an annotation may add to the test pod. A login needs only a few headers."""

_ENTRY = re.compile(r"([A-Za-z0-9_-]{1,100})=([a-z0-9][-a-z0-9.]{0,252})/((?!\.\.|\.\Z)[-\w.]{1,253})", re.ASCII)


class SecretHeader(Value):
    """A header's ``name``, and the ``key`` of the ``secret`` in the workload's namespace that holds its value."""

    name: str
    secret: str
    key: str


def parse_headers(entries: Sequence[str], source: str) -> list[SecretHeader]:
    """Parse entries of the form ``NAME=SECRET/KEY``.

    Raises:
        Refused: an entry is invalid. The message does not quote it, since it may be the value itself.
    """
    found = [_ENTRY.fullmatch(each) for each in entries]
    if len(found) > MAX_HEADERS or not all(found):
        raise Refused(
            f"{source} takes up to {MAX_HEADERS} headers as NAME=SECRET/KEY, such as Authorization=test-login/token"
        )
    return [SecretHeader(each[1].title(), each[2], each[3]) for each in found if each]


def reject_credentials(names: Iterable[str]) -> None:
    """Raise ``UsageError`` if a ``--header`` with one of these names would expose a credential in the cluster."""
    for name in filter(carries_credential, names):
        raise UsageError(
            f"--header {name} {CREDENTIAL_EXPOSED}. Put the header's whole value in a Secret in the workload's "
            f"namespace, and pass --secret-header {name}=SECRET/KEY instead"
        )


def find_secret_headers(workload: Json, options: TestOptions) -> list[SecretHeader]:
    """Return the headers in the options, and those in the workload's annotation that no option replaces.

    The pod template's annotations do not count, because a running ReplicaSet would keep one that has been withdrawn.

    Raises:
        Refused: an entry is invalid.
    """
    text = str((at(workload, "metadata.annotations") or {}).get(SECRET_HEADERS, ""))
    annotated = parse_headers(text.replace(",", " ").split(), f"the annotation {SECRET_HEADERS}")
    given = parse_headers(options.secret_header, "--secret-header")
    literal = {name.title() for name in options.header}
    return list(
        {each.name: each for each in (*(each for each in annotated if each.name not in literal), *given)}.values()
    )


def volume_source(headers: Iterable[SecretHeader]) -> Json:
    """Return a volume with one file for each header, named after it.

    The Secrets are optional, so that the sidecar can report a missing one, instead of the pod staying pending.
    """
    sources = [
        {"secret": {"name": each.secret, "optional": True, "items": [{"key": each.key, "path": each.name}]}}
        for each in headers
    ]
    return {"projected": {"sources": sources, "defaultMode": 0o444}}
