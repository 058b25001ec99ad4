"""Read the summaries that agents publish in a namespace. Tenants can edit them, so they are untrusted."""

import json
from datetime import datetime

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.settings import summary_name
from simian_army.platforms.kubernetes.records.summary_configmaps import SUMMARY_KEY, SUMMARY_LABEL, UPDATED_KEY
from simian_army.results.fleet.namespace_summary import NamespaceSummary, check_time, decode_summary
from simian_army.terminal.kubectl.cluster import Cluster


class PublishedSummary(Value):
    """One fleet's summary of a namespace. ``updated`` is when it last changed; None if that time is invalid."""

    namespace: str
    summary: NamespaceSummary
    updated: datetime | None


def read_summaries(cluster: Cluster, namespace: str) -> tuple[list[PublishedSummary], list[str]]:
    """Return the namespace's valid summaries, and a message for each invalid one.

    Raises:
        PlatformError: the ConfigMaps cannot be listed, or none of them is a summary.
    """
    listing = cluster.read("get", "configmaps", "-l", SUMMARY_LABEL, "-o", "json", namespace=namespace)
    configmaps = json.loads(listing)["items"]
    if not configmaps:
        raise PlatformError(
            f"namespace {namespace} has no summary: no fleet manages it, or `observe.summaries` is off. Without a "
            "summary, this command needs pods/exec in the fleet's namespace"
        )
    summaries: list[PublishedSummary] = []
    problems: list[str] = []
    for configmap in configmaps:
        try:
            summaries.append(_parse(namespace, configmap))
        except ValueError as error:
            name = quoted(configmap["metadata"]["name"])
            problems.append(f"ConfigMap {name} in namespace {namespace} is not a valid summary: {error}")
    return summaries, problems


def _parse(namespace: str, configmap: Json) -> PublishedSummary:
    data = configmap.get("data") or {}
    summary = decode_summary(data.get(SUMMARY_KEY, ""))
    if configmap["metadata"]["name"] != summary_name(summary.fleet):
        raise ValueError("no agent uses that name, so it may be a copy")
    return PublishedSummary(namespace, summary, _parse_time(data.get(UPDATED_KEY, "")))


def _parse_time(text: str) -> datetime | None:
    try:
        moment = datetime.fromisoformat(text)
        check_time(moment)
    except ValueError:
        return None
    return moment
