"""Judge one route from its requests and the faults' timelines. Runs and game days have no other rules for requests.

The first rule in ``RULES`` that matches decides, unless the route's own rate of errors may explain what it found.
Nothing here reads a clock or the ledger.
"""

from bisect import bisect_left
from collections.abc import Callable, Sequence
from enum import Enum, auto
from itertools import chain
from math import ceil, inf
from operator import attrgetter
from typing import Literal

from simian_army.core.model.outbound_ports import DNS, LOCK_FREE_PORTS
from simian_army.core.util.values import Value, replace
from simian_army.measuring import partial_outage
from simian_army.measuring.outages import (
    FAILURES,
    HEALTHY_AFTER,
    WINDOW,
    Outage,
    ends_with_failure,
    failing_seconds,
    find_end,
    find_failure_beyond,
    find_onset,
    find_outages,
    find_recovery,
    is_failing,
    series_of_failures,
)
from simian_army.measuring.owner_limits import DEFAULT_TIMEOUT, NO_LIMITS, TOLERANCE, OwnerLimits
from simian_army.measuring.partial_outage import HANG
from simian_army.measuring.timeline import FaultTimeline
from simian_army.measuring.usual_errors import exceeds_usual_rate, fails_at_limited_rate
from simian_army.results.base.measurements import SteadyStateResult
from simian_army.results.base.sent_requests import SentRequest, Unit

NEAR_ALLOWANCE = 30.0
"""The seconds after an allowance's end within which an outage's message mentions ``allowance``.

A longer allowance might cover such an outage.
"""

REPORTED_WITHIN = 10.0
"""The seconds in which an active injector's report should arrive. Until then, it may be what causes an outage."""

RECONNECTS_WITHIN = 3.0
"""The seconds for which a caller may fail after a delay, while it replaces its connections to the proxy pods."""

FOLLOW_FOR = 4.0
"""The seconds for which a failing route keeps the high rate. That is two samples, so the rate does not drop between."""

CLEAR_AFTER = 400
"""The successes in a row for which a route in doubt is measured. They show that 4% of errors were not its own rate."""

LAST_MINUTES = 120.0
"""The seconds before the recovery limit whose failures show whether an excused outage continues."""


class RouteCode(Enum):
    """The reason for a route's state."""

    HEALTHY = auto()
    EARLIER_OUTAGE = auto()
    OUTAGE = auto()
    NOT_SENT = auto()
    MAYBE_USUAL = auto()
    FAILED_CONTROL = auto()


class RouteLimits(Value):
    """The limits that apply to one route.

    - ``role``: the route leads to an affected workload's Service, to a caller, to a URL from the configuration, to a
      pod that is cut off from a dependency, or to its sibling.
    - ``timeout``: the seconds after which a request is abandoned.
    - ``recovers_by``: the Unix time until which a configured probe may fail, because of its ``recovers_within``.
    - ``steps``: how many HTTP requests count as one, as in a journey's visit.
    - ``is_journey``: its requests are visits. Its role is ``configured`` if the journey starts at no workload.
    - ``is_slowed``: we lowered its request rate, as after a 429 response.
    """

    role: Literal["service", "caller", "configured", "cut-off pod", "sibling"] = "service"
    timeout: float = DEFAULT_TIMEOUT
    owner: OwnerLimits = NO_LIMITS
    unit: Unit = "requests"
    recovers_by: float = -inf
    steps: int = 1
    is_journey: bool = False
    is_slowed: bool = False


class Finding(Value):
    """A rule's result. ``began`` is the Unix time from which the errors were more than a sound service has.

    If there are ``suspects``, the result holds only if their failures exceed the route's own rate of errors.
    """

    state: SteadyStateResult = "held"
    code: RouteCode = RouteCode.HEALTHY
    detail: str = ""
    began: float | None = None
    suspects: Sequence[SentRequest] = ()


HEALTHY = Finding()


class RouteVerdict(Value):
    """A route's result so far.

    - ``excused_by``: the IDs of the faults whose allowance excused a failed request.
    - ``has_lost_requests``: requests failed within a tolerance, or in a series that is too sparse for an outage.
    - ``was_late``: the route had an outage within its ``recovers_within``.
    - ``failing_seconds``: for how long its requests failed, apart from isolated errors.
    - ``is_unresolved``: it had an outage, even an excused one, that has not been seen to end.
    - ``is_still_failing``: that outage includes its latest requests.
    - ``needs``: the IDs of the faults that took a whole service away, without which it had an outage.
    - ``measure_for``: the seconds for which it needs more requests at the high rate.
    """

    finding: Finding = HEALTHY
    excused_by: frozenset[str] = frozenset()
    has_lost_requests: bool = False
    was_late: bool = False
    failing_seconds: float = 0.0
    is_unresolved: bool = False
    is_still_failing: bool = False
    measure_for: float = 0.0
    needs: frozenset[str] = frozenset()


def judge_route(
    requests: Sequence[SentRequest], limits: RouteLimits, timelines: Sequence[FaultTimeline], now: float
) -> RouteVerdict:
    """Return a route's verdict at the Unix time ``now``, given the faults that could make it fail."""
    ordered = sorted([each for each in requests if each.pace != "baseline"], key=attrgetter("at", "seconds"))
    route = _Route.of(ordered, limits, timelines, now)
    baseline = [each for each in requests if each.pace == "baseline"]
    finding = _apply_rules(route, baseline)
    if limits.role == "sibling" and finding.state == "broken":
        finding = _judge_control(route, baseline, finding)
    allowed = [each for each in ordered if each.at < limits.recovers_by or not each.has_failed]
    is_unresolved = bool(route.outages) and find_end(route.outages[-1], ordered) == inf
    may_become_clear = finding.code is RouteCode.MAYBE_USUAL and HEALTHY_AFTER <= _last_successes(ordered) < CLEAR_AFTER
    proofs = [outage.proof[-1] for outage in route.outages]
    needs = frozenset(fault.id for fault in timelines if route.during_removal(fault, proofs))
    is_tolerated = limits.owner.tolerance is not None and not needs
    return RouteVerdict(
        finding,
        excused_by=route.excused_by,
        has_lost_requests=route.has_lost_requests(),
        was_late=bool(find_outages(allowed)),
        failing_seconds=route.failing_seconds(route.caused if is_tolerated else ordered),
        needs=needs,
        is_unresolved=is_unresolved,
        is_still_failing=is_unresolved and ends_with_failure(ordered),
        measure_for=FOLLOW_FOR if is_unresolved or is_failing(ordered) or may_become_clear else 0.0,
    )


def _without(requests: Sequence[SentRequest], failures: Sequence[SentRequest]) -> Sequence[SentRequest]:
    """Return the requests, apart from these failures."""
    omitted = set(map(id, failures))
    return [request for request in requests if id(request) not in omitted] if omitted else requests


def _last_successes(requests: Sequence[SentRequest]) -> int:
    """Return the number of requests since the last failure."""
    return next((count for count, request in enumerate(reversed(requests)) if request.has_failed), len(requests))


def _apply_rules(route: _Route, baseline: Sequence[SentRequest]) -> Finding:
    doubt = HEALTHY
    for rule in RULES:
        found = rule(route)
        if found is None:
            continue
        if not found.suspects or route.exceeds_usual_rate(baseline, found.suspects):
            return replace(found, suspects=())
        # Most outages are clear a few requests later, and until then, an unresolved one cannot pass.
        if len(route.requests) >= HEALTHY_AFTER and route.requests[-HEALTHY_AFTER].at > (found.began or 0):
            counts = f"{len(route.failures)} of {len(route.requests)} {route.limits.unit} failed"
            detail = f"{counts}, and too few were sent before the fault to show whether that is usual"
            doubt = Finding("inconclusive", RouteCode.MAYBE_USUAL, detail)
    return doubt


def _judge_control(route: _Route, baseline: Sequence[SentRequest], found: Finding) -> Finding:
    """Judge the outage of a cut-off pod's sibling. Unless a lock can explain it, it counts only if it lasts."""
    for fault in route.faults:
        if fault.criteria.cut_port not in LOCK_FREE_PORTS and not fault.is_reverted(found.began or 0):
            return found
    lasting = beyond_recovery_limit(route)
    if lasting and route.exceeds_usual_rate(baseline, lasting.suspects):
        return replace(lasting, began=found.began, suspects=())
    return Finding("inconclusive", RouteCode.FAILED_CONTROL, f"a pod that was not cut off failed too ({found.detail})")


class _Route(Value):
    """A route's requests after the baseline, in the order in which they were sent.

    - ``outages``: all its outages, whatever caused or excuses them.
    - ``caused``: the requests, without the failures that no fault caused.
    - ``counted``: those, without the failures that an allowance, a dead pod or ``recovers_within`` excuses.
    - ``works_again``: when the route first worked after the return of a service that a fault took away.
    """

    requests: Sequence[SentRequest]
    limits: RouteLimits
    faults: Sequence[FaultTimeline]
    now: float
    failures: Sequence[SentRequest] = ()
    outages: Sequence[Outage] = ()
    caused: Sequence[SentRequest] = ()
    counted: Sequence[SentRequest] = ()
    excused_by: frozenset[str] = frozenset()
    works_again: float = inf

    @classmethod
    def of(
        cls, requests: Sequence[SentRequest], limits: RouteLimits, faults: Sequence[FaultTimeline], now: float
    ) -> _Route:
        failures = [request for request in requests if request.has_failed]
        route = cls(requests, limits, faults, now, failures, find_outages(requests))
        if returns := [fault.recovered or inf for fault in faults if fault.criteria.removes_service]:
            route = replace(route, works_again=find_recovery(requests, max(returns)))
        uncaused = [*route.reconnection_errors(), *_without(failures, route.caused_failures())]
        excuses = route.excuses()
        excused = [failure for failure in failures if failure.at < limits.recovers_by]
        excused += chain.from_iterable(excuses.values())
        counted = () if limits.owner.replaces_outage_rules else _without(requests, [*uncaused, *excused])
        return replace(route, caused=_without(requests, uncaused), counted=counted, excused_by=frozenset(excuses))

    def exceeds_usual_rate(self, baseline: Sequence[SentRequest], suspects: Sequence[SentRequest]) -> bool:
        """Return True if the failures among these requests are too many for the route's own rate of errors."""
        reconnecting = set(map(id, self._worst_reconnection()))
        suspects = [request for request in suspects if id(request) not in reconnecting]
        if fails_at_limited_rate(suspects, is_slowed=self.limits.is_slowed):
            return True
        first_suspect = next((request.at for request in suspects if request.has_failed), inf)
        began = min((first_suspect, *(fault.earliest_harm for fault in self.faults)))
        position = bisect_left(self.requests, began, key=attrgetter("at"))
        return exceeds_usual_rate([*baseline, *self.requests[:position]], self.requests[position:], suspects)

    def caused_failures(self) -> Sequence[SentRequest]:
        """Return the failures that a fault may have caused. The rules for restarts judge a caller around its delay."""
        caused = list[SentRequest]()
        for fault in self.faults:
            failures = fault.explained(self.failures)
            if self.limits.role == "caller" and fault.effect_source == "restarts":
                failures = [failure for failure in failures if fault.covers(failure.at)]
            caused += _without(failures, self._during_failover(fault, failures))
        results = [failure for fault in self.faults for failure in self.during_removal(fault, self.failures)]
        return _without(caused, results)

    @property
    def _may_reconnect(self) -> bool:
        return self.limits.role == "caller" and all(fault.has_proxy_pods for fault in self.faults)

    def _worst_reconnection(self) -> Sequence[SentRequest]:
        """Return the most failures that a reconnection can explain. Steady errors would make it look like an outage."""
        later = [each for each in self.failures if all(fault.is_reverted(each.at) for fault in self.faults)]
        if not self._may_reconnect or not later:
            return ()
        times = [failure.at for failure in later]
        ends = [bisect_left(times, at + RECONNECTS_WITHIN) for at in times]
        return max((later[first:end] for first, end in enumerate(ends)), key=len)

    def reconnection_errors(self) -> Sequence[SentRequest]:
        """Return a caller's brief failures after a delay. The proxy pods close their connections when they exit."""
        if not (self.failures and self._may_reconnect):
            return ()
        later = [each for each in self.requests if all(fault.is_reverted(each.at) for fault in self.faults)]
        errors: Sequence[SentRequest] = [request for request in later if request.has_failed]
        for outage in find_outages(later):
            reconnected = outage.proof[0].at + RECONNECTS_WITHIN
            if find_outages([each for each in later if reconnected <= each.at <= outage.failures[-1].at]):
                errors = _without(errors, outage.failures)
        return errors

    def excuses(self) -> dict[str, list[SentRequest]]:
        """Return the failures that each fault excuses, by its ID. A failure gets only the first kind that applies."""
        kinds = [self.during_removal, self._during_failover]
        if not self.limits.owner.replaces_outage_rules:
            kinds += [self._while_cut_off, self._within_allowance, self._at_dead_pod]

        excuses = dict[str, list[SentRequest]]()
        remaining = self.failures
        for find_excused in kinds:
            candidates = remaining
            for fault in self.faults:
                if excused := find_excused(fault, candidates):
                    excuses.setdefault(fault.id, []).extend(excused)
                    remaining = _without(remaining, excused)
        return excuses

    def during_removal(self, fault: FaultTimeline, failures: Sequence[SentRequest]) -> list[SentRequest]:
        """Return the failures that are a valid result of a fault that took a whole service away."""
        is_probe = self.limits.role == "configured" and not self.limits.is_journey
        if is_probe or not fault.criteria.removes_service:
            return []
        return [failure for failure in fault.explained(failures) if failure.at < self.works_again]

    def _during_failover(self, fault: FaultTimeline, failures: Sequence[SentRequest]) -> list[SentRequest]:
        if self.limits.role != "caller":
            return []
        return [failure for failure in fault.explained(failures) if fault.is_failing_over(failure.at)]

    def _while_cut_off(self, fault: FaultTimeline, failures: Sequence[SentRequest]) -> list[SentRequest]:
        """Failing without a dependency is not a weakness."""
        return fault.explained(failures) if self.limits.role == "cut-off pod" else []

    def _within_allowance(self, fault: FaultTimeline, failures: Sequence[SentRequest]) -> list[SentRequest]:
        if not fault.criteria.allowance:
            return []
        return [failure for failure in fault.explained(failures) if failure.at < fault.allowed_until]

    def _at_dead_pod(self, fault: FaultTimeline, failures: Sequence[SentRequest]) -> list[SentRequest]:
        """A configured probe sets its own limits, so it is excused only during TCP's backoff."""
        if not fault.criteria.stays_in_service:
            return []
        end = partial_outage.backoff_end(fault)
        failures = [failure for failure in fault.explained(failures) if failure.at < end]
        return [failure for failure in failures if self.limits.role != "configured" or fault.is_reverted(failure.at)]

    def failing_seconds(self, requests: Sequence[SentRequest]) -> float:
        """Return for how long these requests failed during any one fault."""
        return failing_seconds(requests, [fault.intent for fault in self.faults]) if self.outages else 0.0

    def has_lost_requests(self) -> bool:
        """Return True if a pass must mention the failures that the faults may have caused."""
        if self.limits.owner.tolerance is not None:
            return any(request.has_failed for request in self.caused)
        return any(len(series) >= FAILURES for series in series_of_failures(self.counted))

    def partial_outages(self) -> list[FaultTimeline]:
        """Return the faults during which this route may lose the dead pod's share of its requests."""
        if self.limits.role == "configured" or self.limits.owner.replaces_outage_rules:
            return []
        return [fault for fault in self.faults if fault.criteria.stays_in_service]


def earlier_outage(route: _Route) -> Finding | None:
    """An outage began before any fault could have caused it. One earlier failure may be an isolated error."""
    is_pending = any(fault.has_injectors and fault.effect is None for fault in route.faults)
    reported_within = REPORTED_WITHIN if is_pending else WINDOW  # a game day learns of a fault from the ledger
    for outage in route.outages:
        first_two = outage.failures[:2]
        is_unexplained = len(first_two) > 1 and not any(fault.explained(first_two) for fault in route.faults)
        if is_unexplained and route.now - first_two[0].at >= reported_within:
            detail = f"requests began to fail before the fault took effect ({outage.proof[-1].detail})"
            return Finding("inconclusive", RouteCode.EARLIER_OUTAGE, detail)
    return None


def beyond_tolerance(route: _Route) -> Finding | None:
    """Requests failed for longer than the workload's owner tolerates."""
    tolerance = route.limits.owner.tolerance
    if tolerance is None or (seconds := route.failing_seconds(route.caused)) <= tolerance:
        return None
    failed = f"{len(route.failures)} of {len(route.requests)} {route.limits.unit} failed over {seconds:g} s"
    outages = find_outages(route.caused)
    latest = outages[-1]
    # Even a sound service fails just after a crash, so that does not show when the harm began.
    allowed_until = max((fault.allowed_until for fault in route.faults if fault.criteria.allowance), default=-inf)
    earliest = max(latest.proof[0].at, allowed_until)
    unexpected = [failure for failure in latest.failures if failure.at >= earliest]
    first = find_onset(unexpected or latest.failures[-1:], route.caused)
    # Steady errors can draw out an outage that was real, but brief.
    suspects = [request for request in route.caused if request.at >= outages[0].failures[0].at + tolerance / 2]
    return replace(_outage(f"{failed}, and {TOLERANCE} allows {tolerance:g} s", first), suspects=suspects)


def hang(route: _Route) -> Finding | None:
    """A caller's request hung, although the fault's allowance had ended."""
    timeout = route.limits.timeout
    for fault in route.partial_outages() if timeout >= HANG else ():  # an earlier fault may have started the route
        for failure in partial_outage.judged_requests(route.failures, fault):
            # Several steps can add up to the timeout, although none of them hung.
            if failure.seconds >= timeout and (route.limits.steps == 1 or failure.error == "timed out"):
                return _outage(f"requests hung for {timeout:g} s", failure, fault)
    return None


def wait_for_dependency(route: _Route) -> Finding | None:
    """A pod that was cut off made requests wait beyond its owner's timeout. The resolver's defaults do that for DNS."""
    timeout = route.limits.owner.timeout
    if route.limits.role != "cut-off pod" or timeout is None:
        return None
    for fault in route.faults:
        waits = [failure for failure in route.failures if fault.covers(failure.at) and failure.seconds > timeout]
        if len(waits) >= FAILURES and fault.criteria.cut_port != DNS:
            return _outage(f"requests waited for longer than the annotated timeout of {timeout:g} s", waits[0])
    return None


def majority(route: _Route) -> Finding | None:
    """A caller lost clearly more than the dead pod's share of its requests."""
    for fault in route.partial_outages():
        judged = partial_outage.judged_requests(route.requests, fault)
        earliest = fault.allowed_until + max(HANG, route.limits.owner.timeout or 0)
        if proof := partial_outage.find_majority(judged, earliest, route.limits.steps):
            # Even a sound caller loses requests from the start, so only the last of these dates the harm.
            return _outage(partial_outage.describe_failures(proof), proof[-1], fault)
    return None


def outage(route: _Route) -> Finding | None:
    """Requests failed that nothing excuses, and they are not isolated errors."""
    for found in find_outages(route.counted):
        proof = found.proof
        seconds = proof[-1].at - proof[0].at
        rule = f" ({len(proof)} failures within {max(1, ceil(seconds))} s)" if len(proof) > 1 else ""
        first = find_onset(proof, route.counted)
        return replace(_outage(proof[-1].detail + rule, first, *route.faults), suspects=route.counted)
    return None


def beyond_recovery_limit(route: _Route) -> Finding | None:
    """An outage was excused, but lasted until the recovery limit, or a longer time that is allowed."""
    deadline = route.limits.recovers_by
    for fault in route.faults:
        deadline = max(deadline, fault.over + max(fault.recovery_limit, route.limits.owner.tolerance or 0))
        if fault.criteria.stays_in_service:
            deadline = max(deadline, partial_outage.backoff_end(fault))
    if late := find_failure_beyond(deadline, route.outages, route.requests):
        latest = [request for request in route.requests if request.at >= deadline - LAST_MINUTES]
        return replace(_outage(f"requests still failed at the recovery limit ({late.detail})", late), suspects=latest)
    return None


def not_sent(route: _Route) -> Finding | None:
    """A request could not be sent, so the route's state at that time is unknown."""
    for request in route.requests:
        if request.is_unknown and request.at >= route.limits.recovers_by:
            return Finding("inconclusive", RouteCode.NOT_SENT, request.detail)
    return None


RULES: Sequence[Callable[[_Route], Finding | None]] = (
    earlier_outage,
    beyond_tolerance,
    hang,
    wait_for_dependency,
    majority,
    outage,
    beyond_recovery_limit,
    not_sent,
)


def _outage(detail: str, first: SentRequest, *faults: FaultTimeline) -> Finding:
    for fault in faults:
        allowance = fault.criteria.allowance
        if allowance is not None and first.at < fault.allowed_until + NEAR_ALLOWANCE:
            detail += f", after the fault's `allowance` of {allowance:g} s"
            break
    return Finding("broken", RouteCode.OUTAGE, detail, first.at)
