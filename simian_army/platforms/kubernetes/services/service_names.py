"""Determine, without API requests, which Services a workload refers to."""

import re
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from simian_army.core.model.entities import Json
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.objects.pod_settings import pod_settings

MAX_TEXT = 100_000
"""How many characters of each environment variable, argument or ConfigMap value to search for Service names."""

_WORD = re.compile(r"""[^\s,;"'()\[\]{}<>|&]+""")
_KEYS = re.compile(r"^(?:[-\w.]+=)*")
_HOST = re.compile(r"([a-z0-9][-a-z0-9.]*)(?::(?:[0-9]+(?:[/?#].*)?|\$.*)|/.*)?")
_SERVICE_LINK = re.compile(r"\$[({]?([A-Z0-9_]{1,63})_SERVICE_HOST\b")
_STATEFUL_POD = re.compile(r".+-[0-9]+")


class ServiceName(NamedTuple):
    """A Service, by namespace and name."""

    namespace: str
    name: str

    @classmethod
    def of(cls, service: Json) -> ServiceName:
        """Return a Service object's name."""
        return cls(str(at(service, "metadata.namespace")), str(at(service, "metadata.name")))


class HostMention(NamedTuple):
    """A possible host name in a text.

    ``is_bare`` is True for a single word, without a scheme, port or domain. ``key`` is the name that the text itself
    gives it, as in ``host=db``, ``host: db`` or ``--host db``.
    """

    host: str
    is_bare: bool = False
    key: str = ""


def named_services(pod: Json, namespace: str) -> frozenset[ServiceName]:
    """Return the Services that a pod or pod template may refer to in its environment, commands and arguments.

    Every word that could be a host name is included, so check the result against the Services that actually exist.
    """
    return frozenset(name for setting in pod_settings(pod) for name in services_in(setting.text, namespace))


def services_in(text: str, namespace: str) -> Iterator[ServiceName]:
    """Yield the Services that a variable, argument or file of a pod in ``namespace`` may refer to."""
    return (name for mention in hosts_in(text) for name in services_for_host(mention.host, namespace))


def schemes_in(text: str, namespace: str) -> Iterator[tuple[ServiceName, str]]:
    """Yield each Service that a URL in the text may refer to, with that URL's scheme."""
    for word in _WORD.findall(text[:MAX_TEXT]):
        scheme, separator, _ = _KEYS.sub("", word).partition("://")
        if separator:
            yield from ((name, scheme) for name in services_in(word, namespace))


def hosts_in(text: str) -> Iterator[HostMention]:
    """Yield everything in the text that could be a host name, either as a separate word or as the host in a URL.

    For example, ``--url=http://user@web/cart`` yields only ``web``.
    """
    text = text[:MAX_TEXT]
    for previous, assignment in pairwise(["", *_WORD.findall(text)]):
        word = address = _KEYS.sub("", assignment)
        if "://" in word:
            address = re.split(r"[/?#]", word.partition("://")[2].lstrip("/"), maxsplit=1)[0]
        elif "/" in word.partition(":")[0] and "@" not in word:
            continue  # a file or an image
        if found := _HOST.fullmatch(address.rpartition("@")[2]):
            host = found[1].removesuffix(".")
            is_bare = "://" not in word and "." not in host and found[0] == found[1]
            yield HostMention(host, is_bare, assignment.removesuffix(word) or _as_key(previous))
    yield from (HostMention(name.lower().replace("_", "-")) for name in _SERVICE_LINK.findall(text))


def services_for_host(host: str, namespace: str) -> Iterator[ServiceName]:
    """Yield the Services that ``host`` may resolve to when a pod in ``namespace`` looks it up."""
    labels = host.split(".")
    # db-0.db is one pod behind the headless Service db
    for name, *rest in (labels, labels[1:]) if labels[1:] and _STATEFUL_POD.fullmatch(labels[0]) else (labels,):
        if rest[1:2] in ([], ["svc"]):
            yield ServiceName(rest[0] if rest else namespace, name)


def _as_key(word: str) -> str:
    """Return the word if it names the value that follows it, and otherwise an empty string."""
    is_option = word.startswith("--") and "=" not in word
    return word if is_option or word.endswith(":") else ""
