"""Measure a route before a fault, to learn its usual response times and whether it works."""

from collections.abc import Sequence
from http import HTTPStatus

from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.measuring.outages import FAILURES, find_outages
from simian_army.measuring.request_stream import RATE, RequestSource, RequestStream

LONGER_BY = 5
"""The periods that are added to a baseline with an isolated error, to tell rare errors from frequent ones.

At a low request rate, that would add too few requests, so it is at least twice as long as the first part.
"""


def measure_baselines(streams: Sequence[RequestStream], period: float) -> None:
    """Send each route's baseline, which usually takes ``period`` seconds. The routes are measured in parallel."""
    for stream in streams:
        stream.start_baseline(_seconds(stream.source, period))
    for stream in streams:
        stream.finish_baseline()

    doubtful = [
        stream for stream in streams if stream.last_failure and has_succeeded(stream) and not has_outage(stream)
    ]
    for stream in doubtful:
        stream.start_baseline(max(LONGER_BY * period, 2 * _seconds(stream.source, period)))
    for stream in doubtful:
        stream.finish_baseline()


def is_healthy(stream: RequestStream) -> bool:
    """Return True if a route's baseline could be sent, and had at most isolated errors."""
    return has_succeeded(stream) and not has_outage(stream) and not any(each.is_unknown for each in stream.history)


def has_succeeded(stream: RequestStream) -> bool:
    """Return True if any request of the baseline succeeded. Otherwise, the route may never have worked for us."""
    return any(not (request.has_failed or request.is_unknown) for request in stream.history)


def find_fallback(stream: RequestStream) -> RequestSource | Reason:
    """Return what replaces a route whose server does not speak HTTP; ``NO_REASON`` if it may."""
    has_responded = any(request.status for request in stream.history) or has_succeeded(stream)
    return NO_REASON if has_responded else stream.source.find_fallback()


def has_only_server_errors(stream: RequestStream) -> bool:
    """Return True if no request of the baseline succeeded, and the service itself kept responding with a 5xx.

    A refused connection, a 4xx or a mesh's own error may only mean that the route is closed to us.
    """
    own = [request for request in stream.history if not request.is_from_mesh]
    errors = sum(request.status >= HTTPStatus.INTERNAL_SERVER_ERROR for request in own)
    return errors >= min(FAILURES, max(1, len(stream.history))) and not has_succeeded(stream)


def has_outage(stream: RequestStream) -> bool:
    """Return True if a route's baseline had more than isolated errors."""
    return bool(find_outages(stream.history))


def _seconds(source: RequestSource, period: float) -> float:
    """Some routes get a lower rate, but need a full baseline: four requests show little but noise."""
    has_low_rate = source.objection or source.is_cut_off or source.journey
    return period * RATE / source.rate if has_low_rate else period
