"""Grade the evidence that a pod calls a Service: ``REDIS_HOST=redis`` is an address, ``STORE=redis`` only a word."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import lru_cache

from simian_army.core.model.callers import CallEvidence, EvidenceKind
from simian_army.core.util.text import maybe_quoted
from simian_army.platforms.kubernetes.objects.pod_settings import PodSetting
from simian_army.platforms.kubernetes.services.service_names import (
    MAX_TEXT,
    HostMention,
    ServiceName,
    hosts_in,
    services_for_host,
)

# These patterns match the end of a name, in the form that `_normalise` returns.
_HOST = re.compile(
    r"_((pg|db|mysql|redis)?host(_?name)?s?|addr(s|ess|esses)?|servers?|endpoints?|ur[li]s?|dsn|brokers)$"
    r"|_host_(read|write|ro|rw|primary|replica)$"
)
_DRIVER_USER_OR_DATABASE = re.compile(
    r"_(driver|adapter|dialect|(pg|db)?(user(_?name)?|password)|(pg)?(db|database)(_?name|_type|_engine|_vendor)?)$"
)
_NO_PROXY = re.compile(r"_no_?proxy$")
_NOT_A_DESTINATION = re.compile(r"_(no_?proxy|(non_proxy|allowed|trusted|virtual)_hosts?|origins|image)$")

# A search, unlike `hosts_in`, also finds a host in a list or in a JDBC URL's options.
_AWS_HOST = re.compile(r"(?<![a-z0-9.-])[a-z0-9.-]{1,240}\.amazonaws\.com(?:\.cn)?")

_NAME_PART = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_NAME_END = 64  # characters; longer than any of the patterns, and keeps a tenant's huge name out of the cache


def find_calls(
    settings: Iterable[PodSetting],
    namespace: str,
    shared_config_maps: Collection[str],
    ingress_hosts: Mapping[str, ServiceName],
) -> Iterator[tuple[ServiceName, CallEvidence]]:
    """Yield each Service that a pod with these settings may call, once for each mention. It may not exist."""
    for setting in settings:
        is_shared = setting.kind == "configmap" and setting.name in shared_config_maps
        for mention in hosts_in(setting.text):
            kind = _grade(mention, setting)
            if kind is None:
                continue
            if is_shared and kind is EvidenceKind.ADDRESS:
                kind = EvidenceKind.SHARED
            place = _describe(setting)
            for service in services_for_host(mention.host, namespace):
                yield service, CallEvidence(kind, place)
            if behind_ingress := ingress_hosts.get(mention.host):
                kind = EvidenceKind.INGRESS if kind is EvidenceKind.ADDRESS else kind
                yield behind_ingress, CallEvidence(kind, place)


def find_cloud_calls(settings: Iterable[PodSetting]) -> Iterator[tuple[str, CallEvidence]]:
    """Yield each AWS host name in these settings, such as a database's endpoint."""
    for setting in settings:
        for host in _AWS_HOST.findall(setting.text[:MAX_TEXT].lower()) if "amazonaws" in setting.text else ():
            yield host, CallEvidence(EvidenceKind.ADDRESS, _describe(setting))


def _grade(mention: HostMention, setting: PodSetting) -> EvidenceKind | None:
    """Return whether a mention is an address or a word; None if it does not suggest a call."""
    name = _normalise((mention.key or setting.variable)[-_NAME_END:])
    if _NO_PROXY.search(name) and mention.is_bare:
        return None
    if _NOT_A_DESTINATION.search(name):
        return EvidenceKind.WORD
    if not mention.is_bare or _HOST.search(name):
        return EvidenceKind.ADDRESS
    # A longer value could be a connection string, and HOST_DB could be the database's host.
    is_unambiguous = setting.text.strip() == mention.host and not name.startswith("_host_")
    if is_unambiguous and _DRIVER_USER_OR_DATABASE.search(name):
        return None
    return EvidenceKind.WORD


@lru_cache(maxsize=4096)
def _normalise(name: str) -> str:
    """Return ``_redis_host`` for ``REDIS_HOST_2``, ``--redis-host`` or ``redisHost``."""
    return "".join(f"_{part.lower()}" for part in _NAME_PART.findall(name))


def _describe(setting: PodSetting) -> str:
    """Name a setting without its value, which may include a password."""
    name = maybe_quoted(setting.name)
    if setting.kind == "configmap":
        return f"{maybe_quoted(setting.variable)} from ConfigMap {name}"
    return f"the variable {name}" if setting.kind == "environment" else f"an argument of container {name}"
