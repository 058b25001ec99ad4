"""The driver for a load balancer's metrics in CloudWatch, whose points are sparse, late and at first incomplete."""

from dataclasses import dataclass, replace

from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.evidence.retests import EarlierFailure
from simian_army.core.plugins.ports.aws import SETTLING
from simian_army.counters.balancer import READ_EVERY, BalancerReader, Minute
from simian_army.counters.samples import Period
from simian_army.counters.waiting import ScrapePending
from simian_army.results.verdict.real_work import counter_name
from tests.histories.counter_samples import MINUTE, Scrape, draw_scrapes, find_truth, healthy_wait, was_down
from tests.histories.criteria import ABOUT_HARM, INJECTED, RECENT, SERIOUS_NOT_FAILED
from tests.histories.trials import EPOCH, WORKLOAD, Trial, evidence_of, follow_counters, judge
from tests.histories.truth import RECOVERY_LIMIT, History, Outage

ONLY_IN_PROMETHEUS = ("dropped sum", "proxy restart", "Prometheus restart")
"""These disturb nothing here. Instead of the other cluster, a neighbour on a shared load balancer has an outage."""


@dataclass(frozen=True)
class Point:
    """A minute's counts. Half of them are visible from ``first_seen``, and all from ``complete``."""

    minute: Minute
    first_seen: float
    complete: float


@dataclass
class CloudWatch:
    points: list[Point]
    now: float

    def read(self, period: Period) -> list[Minute]:
        minutes = []
        for point in self.points:
            minute = point.minute
            if period.start < minute.end <= period.end and self.now >= point.first_seen:
                half = Minute(minute.end, minute.requests // 2, minute.errors // 2, minute.shared_errors // 2)
                minutes.append(minute if self.now >= point.complete else half)
        return minutes


def run(history: History, retested: EarlierFailure | None) -> Trial:
    """Measure a history as the engine does, and return the verdict."""
    history = replace(history, scrape_interval=MINUTE, scrape_targets=1, tolerance=None)  # AWS has no annotations
    undisturbed = replace(history, disturbance="")
    (scrapes,) = draw_scrapes(undisturbed if history.disturbance in ONLY_IN_PROMETHEUS else history)
    is_exempt_in_prometheus = history.disturbance in (*ONLY_IN_PROMETHEUS, "other cluster")
    lag = SETTLING + MINUTE if history.disturbance in ("halt", "failed queries") else 0
    truth = find_truth(undisturbed if is_exempt_in_prometheus else history, [scrapes], lag)
    start = EPOCH - scrapes[0].at % MINUTE  # so that each scrape ends a whole minute
    shifted = replace(history, disturbed_at=(history.disturbed_at or 0) + start - EPOCH)
    fault = Period(start, start + history.seconds)
    others = []
    if history.retested_after is not None:
        others.append(Period(fault.start - history.retested_after, fault.end - history.retested_after))

    cloudwatch = CloudWatch(_publish(history, scrapes, start), fault.start)
    subject = UserRequests(WORKLOAD, "app/shop/1", "proxy", is_from_balancer=True)
    reader = BalancerReader(subject, cloudwatch.read, lambda: cloudwatch.now)
    if reader.find_outage(others):
        # The settled minutes are the same whether an outage of the last minutes has ended, or still continues.
        is_unsettled = any(outage.end > -SETTLING - MINUTE - RECENT for outage in history.outages)
        exemptions = {SERIOUS_NOT_FAILED: "end not yet published"} if is_unsettled else {}
        return Trial(history, replace(truth, exemptions=truth.exemptions | exemptions), "denied")

    if truth.was_down and not was_down(history, SETTLING):
        truth = replace(truth, exemptions=truth.exemptions | {INJECTED: "start not yet published"})

    if all(point.first_seen > fault.end for point in cloudwatch.points):  # a run without series must not wait
        truth = replace(truth, exemptions=truth.exemptions | dict.fromkeys(ABOUT_HARM, "nothing yet published"))

    def read(now: float) -> UserRequests | ScrapePending:
        cloudwatch.now = now
        return reader.measure(fault, others, RECOVERY_LIMIT)

    counted, now, doubt = follow_counters(
        undisturbed if history.disturbance in ONLY_IN_PROMETHEUS else history, subject, read, start
    )
    if counted is None:
        return Trial(history, truth, "endless")

    names = (counter_name(counted),)
    failure = EarlierFailure("fault", "run", WORKLOAD, counters=names, strict_counters=names)
    evidence = evidence_of(shifted, retested, user_requests=(counted,), measurement_gap=doubt)
    trial = judge(history, truth, evidence, failure)
    # A healthy run needs time for its minutes to settle, and a second read that agrees.
    return replace(trial, is_slow=now > fault.end + healthy_wait(history) + SETTLING + 2 * READ_EVERY)


def _publish(history: History, scrapes: list[Scrape], start: float) -> list[Point]:
    """Return the points that CloudWatch gets. It omits a minute without requests."""
    draw = history.random("cloudwatch")
    neighbours = [0] * len(scrapes)
    if history.disturbance == "other cluster":
        outage = Outage(history.disturbed_at)
        neighbours = [round(history.rate * min(MINUTE, max(0, scrape.at - outage.start))) for scrape in scrapes]

    points = []
    for scrape, shared_errors in zip(scrapes, neighbours, strict=True):
        end = round(start + scrape.at)
        first_seen = end + draw.uniform(0, 120)
        complete = max(first_seen, end + draw.uniform(60, 205 if draw.random() < 0.05 else 170))
        if history.disturbance == "missed scrape" and 0 <= scrape.at - history.disturbed_at < MINUTE:
            first_seen = complete = end + 260
        minute = Minute(end, scrape.successes + scrape.errors, scrape.errors, shared_errors)
        if minute != Minute(end):
            points.append(Point(minute, first_seen, complete))
    return points
