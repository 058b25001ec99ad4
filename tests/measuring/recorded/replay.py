"""Judge a recorded history every 2 s as a run would, and summarise the result."""

from math import inf

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.measuring.owner_limits import OwnerLimits
from simian_army.measuring.partial_outage import find_gap
from simian_army.measuring.route_rules import RouteCode, RouteLimits, RouteVerdict, judge_route
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest
from tests.measuring.recorded.histories import History, Request

START = 1000.0
"""The Unix time of every history's second 0."""

ROLES = {"service": "service", "caller": "caller", "configured": "configured", "cut-off": "cut-off pod"}
STATES = {RouteCode.HEALTHY: "held", RouteCode.EARLIER_OUTAGE: "earlier", RouteCode.NOT_SENT: "unknown"}


def replay(history: History) -> str:
    """Return the final state and when it was noticed, the excuses that were used, and for how long requests failed."""
    requests = list(map(sent_request, history.requests))
    times = history.sample_times()
    verdict = judge(history, requests, times[-1])
    state = STATES.get(verdict.finding.code, "broken")
    words = [state]
    if state in ("broken", "earlier"):
        noticed = next(now for now in times if judge(history, requests, now).finding.code is verdict.finding.code)
        words = [f"{state}@{noticed}"]
    if verdict.excused_by:
        words.append("allowance")
    if verdict.was_late and state == "held":
        words.append("late")
    if verdict.failing_seconds:
        words.append(f"failing={verdict.failing_seconds:g}")
    if state == "held" and _has_gap(history, requests):
        words.append("gap")
    return " ".join(words)


def judge(history: History, requests: list[SentRequest], now: float) -> RouteVerdict:
    """Return the verdict on the requests that had ended by this second."""
    ended = [request for request in requests if request.ended_at <= START + now]
    return judge_route(ended, _limits(history, now), _timelines(history, now), START + now)


def sent_request(request: Request) -> SentRequest:
    took = None if request.outcome in "t?" else request.seconds * 1000
    return SentRequest(
        START + request.at,
        took,
        has_failed=request.outcome in "xt",
        seconds=request.seconds,
        pace=request.pace,
        is_unknown=request.outcome == "?",
    )


def effect_source(fault: dict[str, float]) -> str:
    if "proxies" in fault:  # callers are restarted between the redirection and the delay
        return "restarts" if fault["effect"] - fault["injected"] > 1 else "redirection"
    return "injectors" if "injectors" in fault else "observation"


def _has_gap(history: History, requests: list[SentRequest]) -> bool:
    limits = _limits(history, inf)
    if limits.role != "caller" or limits.owner.replaces_outage_rules:
        return False
    faults = [fault for fault in _timelines(history, inf) if fault.criteria.stays_in_service]
    return any(find_gap(requests, fault, limits.owner.timeout or 0) for fault in faults)


def _limits(history: History, now: float) -> RouteLimits:
    route = history.route
    (role,) = route.keys() & ROLES.keys()
    owner = OwnerLimits(route.get("patience"), route.get("tolerance"), "may_relax" in route)
    recovers_by = START + history.over(now) + route.get("recovers_within", -inf)
    return RouteLimits(ROLES[role], route.get("timeout", 2), owner, recovers_by=recovers_by)


def _timelines(history: History, now: float) -> list[FaultTimeline]:
    return [_timeline(fault, now) for fault in history.faults if fault["intent"] <= now]


def _timeline(fault: dict[str, float], now: float) -> FaultTimeline:
    criteria = PassCriteria(
        allowance=fault.get("allowance"),
        stays_in_service="stays_in_service" in fault,
        cut_port=int(fault.get("port", 0)),
    )
    timeline = FaultTimeline(
        criteria, effect_source(fault), "fault", START + fault["intent"], recovery_limit=fault.get("limit", inf)
    )
    milestones = {"injected": "injected", "effect": "took effect", "observed": "observed", "revert": "reverting"}
    for key, milestone in milestones.items():
        known_at = fault.get("reported", fault.get(key, inf)) if key == "effect" else fault.get(key, inf)
        if key in fault and known_at <= now:
            timeline = timeline.reach(milestone, START + fault[key])
    return timeline.reach("ended", timeline.revert) if timeline.revert else timeline
