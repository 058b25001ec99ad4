"""Find out which receivers Alertmanager notifies of the alerts that a game day expects."""

from collections.abc import Callable, Iterator, Sequence
from typing import Any

import msgspec
from msgspec import Struct

from simian_army.core.evidence.alerts import AlertRouting
from simian_army.core.util.conversion import Decoder, create_decoder
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value
from simian_army.platforms.probe_server import Pairs, ProbeServer

LISTED = 3
"""The maximum number of receivers or time intervals that a message names."""


class RouteCheck(Value):
    """The check that a ``receiver``, or any if that is empty, gets an alert.

    ``parse_yaml`` reads the configuration of an Alertmanager that is too old to report muted routes.
    """

    receiver: str
    parse_yaml: Callable[[str], Any]


class _Receiver(Struct):
    name: str


class _Status(Struct, rename="camel"):
    muted_by: list[str] | None = None  # absent before Alertmanager 0.28


class Alert(Struct):
    """An alert as Alertmanager's API returns it."""

    labels: dict[str, str]
    receivers: list[_Receiver] = []
    status: _Status | None = None


class _Group(Struct):
    receiver: _Receiver
    alerts: list[Alert]


class _Config(Struct):
    original: str


class _ServerStatus(Struct):
    config: _Config


_groups_decoder = create_decoder(list[_Group])
_status_decoder = create_decoder(_ServerStatus)


def read_routing(server: ProbeServer, params: Pairs, alerts: Sequence[Alert], check: RouteCheck) -> AlertRouting | None:
    """Return whether the wanted receiver gets one of the ``alerts`` that ``params`` selected.

    Return None if the server names no receivers, and none is wanted.

    Raises:
        PlatformError: Alertmanager cannot be read.
    """
    wanted = check.receiver
    routed = sorted({receiver.name for alert in alerts for receiver in alert.receivers})
    if wanted and wanted not in routed:
        detail = f"Alertmanager routes the alert to {_names(routed) or 'no receiver'}, and not to {wanted}"
        return AlertRouting("missed", detail=detail)
    if not routed:
        return None

    muted = _read_muted(server, params)
    candidates = [wanted] if wanted else routed
    if all(name in muted for name in candidates):
        intervals = sorted({interval for name in candidates for interval in muted[name]})
        detail = f"every route to {_names(candidates)} is muted by a time interval ({_names(intervals)})"
        return AlertRouting("missed", detail=detail)

    reports_muting = all(alert.status and alert.status.muted_by is not None for alert in alerts)
    uncertain = set() if reports_muting else _read_receivers_with_intervals(server, check)
    if uncertain.issuperset(candidates):
        detail = f"a time interval may mute {_names(candidates)}, but Alertmanager reports that only since version 0.28"
        return AlertRouting("unknown", detail=detail)
    return AlertRouting("seen", tuple(name for name in routed if name not in muted and name not in uncertain))


def read_json[T](server: ProbeServer, path: str, params: Pairs, decoder: Decoder[T]) -> T:
    """Return a decoded response of Alertmanager's API, or raise ``PlatformError``."""
    response = server.get(f"/api/v2/{path}", params)
    if response.status != 200:
        raise server.error(response, response.body.decode(errors="replace"))
    try:
        return decoder.decode(response.body)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise server.error(response, "the response is not from Alertmanager; check the URL") from error


def _read_muted(server: ProbeServer, params: Pairs) -> dict[str, set[str]]:
    """Return the time intervals of each receiver whose routes are all muted. Only the list of groups has them."""
    muted = dict[str, set[str]]()
    notified = set[str]()
    for group in read_json(server, "alerts/groups", params, _groups_decoder):
        for alert in group.alerts:
            if alert.status and alert.status.muted_by:
                muted.setdefault(group.receiver.name, set()).update(alert.status.muted_by)
            else:
                notified.add(group.receiver.name)
    return {name: intervals for name, intervals in muted.items() if name not in notified}


def _read_receivers_with_intervals(server: ProbeServer, check: RouteCheck) -> set[str]:
    """Return the receivers that have a route with time intervals in the server's configuration."""
    text = read_json(server, "status", (), _status_decoder).config.original
    return set(_receivers_with_intervals(check.parse_yaml(text)["route"], ""))


def _receivers_with_intervals(route: Any, inherited: str) -> Iterator[str]:
    receiver = str(route.get("receiver") or inherited)
    if route.get("mute_time_intervals") or route.get("active_time_intervals"):
        yield receiver
    for child in route.get("routes") or ():
        yield from _receivers_with_intervals(child, receiver)


def _names(names: Sequence[str]) -> str:
    return join_first(names, LISTED)
