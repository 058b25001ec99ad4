"""The name of a target that a user has confined to one namespace with ``-n``."""

import re

NAMESPACE = re.compile(r"[a-z0-9][a-z0-9-]{0,62}")


class NamespacedName(str):
    """A name such as ``services/search``, which can refer only to targets in ``namespace``.

    The text is for messages. On its own, it is ambiguous, because ``services`` could also be a kind.
    """

    __slots__ = ("namespace",)
    namespace: str


def confine(name: str, namespace: str) -> str:
    """Return a name that refers only to targets in this namespace, or ``name`` itself if there is no namespace."""
    if not namespace:
        return name
    confined = NamespacedName(name)
    confined.namespace = namespace
    return confined


def confining_namespace(name: str) -> str:
    """Return the namespace to which a name is confined; empty if it may refer to any."""
    return name.namespace if isinstance(name, NamespacedName) else ""
