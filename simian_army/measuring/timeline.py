"""When a fault was requested, took effect and was reverted, which decides what a failed request means."""

from collections.abc import Sequence
from math import inf
from typing import Literal

from simian_army.core.evidence.pass_criteria import EffectSource, PassCriteria
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Fault
from simian_army.core.util.values import Value, replace
from simian_army.results.base.sent_requests import SentRequest

type Milestone = Literal[
    "intended", "redirecting", "injected", "took effect", "observed", "reverting", "ended", "recovered"
]

EFFECT_MARGIN = 5.0
"""The seconds before a reported effect that the baseline leaves out. Reports lag, and a node's clock may be ahead."""

CLOCK_SKEW = 2.0
"""The seconds by which the clock of an injector's node may be ahead of the agent's."""

SETTLES_WITHIN = 10.0
"""The seconds after the start of a revert in which a route may still be slow, for example because of a backlog."""

LATEST_REQUESTS = 200
"""How many requests show a route's state after a fault. With more, a slow recovery would look like none."""


def effect_source(options: FaultOptions, fault: Fault) -> EffectSource:
    """Return what shows when this fault's effect began. Clients feel a momentary fault before it can be observed."""
    if options.read_counters:
        return "injectors"
    if options.uses_proxy_pods:
        return "restarts" if fault.restart_limit else "redirection"
    return "observation" if options.reversible else "injection"


class FaultTimeline(Value):
    """One fault's criteria and moments. Times are Unix timestamps, and None until they are known.

    - ``id``: identifies the fault among those that are measured together.
    - ``intent``: a time just before the injection. ``injected``: when the injection returned.
    - ``redirected``: a time just before the fault's Service was redirected to proxy pods.
    - ``effect``, ``revert``: when the fault's effect began, and when its revert did. ``ended``: when that finished.
    - ``recovered``: when its workloads had recovered, or had run out of time.
    - ``follows_step``: the same probes measured an earlier fault of a game day, whose requests are not this one's.
    - ``superseded``: when a game day began its next step, after this fault had got its result.
    - ``observed``: when the engine saw the effect, or else when the fault ended. The allowance counts from then.
    - ``baseline``: earlier requests are not part of the baseline, because callers were being restarted.
    - ``baseline_end``: nor are later ones, because this fault or a game day's earlier steps may have affected them.
    - ``settles_within``: the seconds after the revert whose requests do not show whether a slowdown went away.
    """

    criteria: PassCriteria
    effect_source: EffectSource = "observation"
    id: str = ""
    intent: float = 0.0
    injected: float = 0.0
    effect: float | None = None
    observed: float | None = None
    revert: float | None = None
    redirected: float | None = None
    ended: float | None = None
    follows_step: bool = False
    superseded: float = inf
    recovery_limit: float = inf
    baseline: float = 0.0
    baseline_end: float = inf
    settles_within: float = SETTLES_WITHIN
    recovered: float | None = None

    @property
    def has_injectors(self) -> bool:
        """True if injector pods report when the effect began, so that earlier errors have another cause."""
        return self.effect_source == "injectors"

    @property
    def has_proxy_pods(self) -> bool:
        """True if the fault redirects a Service to proxy pods."""
        return self.effect_source in ("redirection", "restarts")

    @property
    def earliest_harm(self) -> float:
        """When the fault may first have made a request fail; infinite while that is unknown."""
        if self.has_injectors:
            return self.effect or inf
        return (self.redirected or inf) if self.has_proxy_pods else self.intent

    @property
    def over(self) -> float:
        """When the time to recover began; infinite while the fault is active."""
        is_momentary = self.effect_source == "injection" and not self.criteria.is_failover
        return (self.effect if is_momentary else self.ended) or inf

    @property
    def allowed_until(self) -> float:
        """When the fault's allowance ends."""
        return inf if self.observed is None else self.observed + (self.criteria.allowance or 0)

    def reach(self, milestone: Milestone, at: float) -> FaultTimeline:  # noqa: C901 - a table
        """Return the timeline once the fault has reached a milestone. If that is reported twice, the first counts."""
        match milestone:
            case "intended":
                return replace(self, intent=min(self.intent, at))
            case "redirecting":
                return replace(self, redirected=self.redirected or at)
            case "injected":
                timeline = replace(self, injected=self.injected or at).reach("intended", at).reach("redirecting", at)
                shows_effect = self.effect_source in ("injection", "redirection")
            case "observed":
                timeline = replace(self, observed=self.observed or at)
                shows_effect = self.effect_source == "observation"
            case "took effect":
                timeline = self
                shows_effect = True
            case "reverting":
                return replace(self, revert=self.revert or at)
            case "ended":
                return replace(self, observed=self.observed or at, ended=self.ended or at)
            case "recovered":
                return replace(self, recovered=self.recovered or at)
        return timeline._with_effect(at) if shows_effect and self.effect is None else timeline

    def explained(self, failures: Sequence[SentRequest]) -> list[SentRequest]:
        """Return the requests that failed after this fault had begun, and before any later step had."""
        skew = CLOCK_SKEW if self.has_injectors else 0
        earliest = self.earliest_harm
        current = [each for each in failures if each.at < self.superseded and each.at + each.seconds >= self.intent]
        return [each for each in current if each.at + each.seconds >= earliest or each.at + skew >= earliest]

    def includes(self, request: SentRequest) -> bool:
        """Return False if a request belongs to an earlier or a later step of a game day."""
        is_earlier = self.follows_step and request.ended_at < self.intent
        return not is_earlier and request.at < self.superseded

    def is_failing_over(self, at: float) -> bool:
        """Return True if this fault is a failover that was not yet complete at this time."""
        return self.criteria.is_failover and at < self.allowed_until

    def is_before(self, at: float) -> bool:
        """Return True if the fault had not taken effect at this time."""
        return self.effect is None or at < self.effect

    def is_reverted(self, at: float) -> bool:
        """Return True if the fault's revert had begun at this time."""
        return self.revert is not None and at >= self.revert

    def covers(self, at: float) -> bool:
        """Return True if the fault was in effect at this time."""
        return not (self.is_before(at) or self.is_reverted(at))

    def split(self, requests: Sequence[SentRequest]) -> tuple[list[SentRequest], list[SentRequest]]:
        """Return the requests of the baseline, and those that were sent during the fault."""
        before = [request for request in requests if self.is_before(request.at)]
        baseline = [request for request in before if self.baseline <= request.at < self.baseline_end]
        return baseline or before, [request for request in requests if self.covers(request.at)]

    def after(self, requests: Sequence[SentRequest]) -> list[SentRequest]:
        """Return the latest requests from after the revert."""
        return [request for request in requests if self.is_reverted(request.at - self.settles_within)][
            -LATEST_REQUESTS:
        ]

    def _with_effect(self, at: float) -> FaultTimeline:
        effect = min(max(self.injected, at), self.revert or inf)
        if self.has_proxy_pods:  # the engine adds the delay, so it knows the exact time
            return replace(self, effect=effect)
        return replace(self, effect=effect, baseline_end=min(self.baseline_end, max(self.injected, at - EFFECT_MARGIN)))
