"""The driver for a proxy's counters. It answers the product's reads as time passes."""

from bisect import bisect_left
from dataclasses import dataclass, replace
from functools import partial
from operator import itemgetter

from simian_army.core.evidence.fault_evidence import ProbeEvidence
from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.evidence.retests import EarlierFailure
from simian_army.core.util.values import replace as replace_value
from simian_army.counters.presets import PRESETS
from simian_army.counters.request_counts import count_requests, find_current_outage
from simian_army.counters.request_reader import HISTORY
from simian_army.counters.samples import Period
from simian_army.counters.scrapes import RequestSamples
from simian_army.counters.waiting import SAMPLE_DELAY, ScrapePending, WaitLimits
from simian_army.platforms.prometheus_series import Series
from simian_army.results.verdict.real_work import counter_name, failing_services
from tests.histories.counter_samples import Scrape, draw_scrapes, find_truth, has_gap, healthy_wait, is_cluster_named
from tests.histories.trials import EPOCH, WORKLOAD, Trial, Truth, evidence_of, follow_counters, judge
from tests.histories.truth import RECOVERY_LIMIT, History, Outage, draw_monitoring

STORED_AFTER = 0.5
"""The seconds from a scrape until a query returns it."""

OTHER_ROUTE = ProbeEvidence("Service shop/api", WORKLOAD, "held", requests=300)
"""Test requests to a route that users do not call, and that never fails."""


@dataclass(frozen=True)
class Source:
    """The ``series`` that one source has stored."""

    name: str
    counted_by: str
    series: list[Series]


def run(history: History, retested: EarlierFailure | None) -> Trial:
    """Measure a history as the engine does, and return the verdict."""
    history = draw_monitoring(history)
    proxies = draw_scrapes(history)
    truth = replace(find_truth(history, proxies, STORED_AFTER), has_gap=has_gap(history))
    return measure(history, truth, [Source("proxy", "proxy", store(history, proxies))], retested)


def measure(history: History, truth: Truth, sources: list[Source], retested: EarlierFailure | None) -> Trial:
    """Read each source, and return the verdict on all of them."""
    preset = PRESETS["ingress-nginx" if history.tries > 1 else "traefik"]
    limits = WaitLimits(RECOVERY_LIMIT, proxy_timeout=preset.proxy_timeout)
    fault = Period(EPOCH, EPOCH + history.seconds)
    others = []
    if history.retested_after is not None:
        others.append(Period(fault.start - history.retested_after, fault.end - history.retested_after))

    def subject_of(source: Source) -> UserRequests:
        tolerance = {"tolerance": history.tolerance, "keeps_allowance": history.tolerance is None}
        return UserRequests(WORKLOAD, "api", source.counted_by, source=source.name, **tolerance)

    def read(source: Source, now: float) -> UserRequests | ScrapePending:
        counted = count_requests(subject_of(source), _read(source.series, now), fault, others, now, limits=limits)
        if isinstance(counted, ScrapePending):  # skip the reads that would come too early
            return replace_value(counted, expected=counted.expected + STORED_AFTER + 0.01)
        return counted

    for source in sources:
        if find_current_outage(subject_of(source), _read(source.series, EPOCH), others, EPOCH, SAMPLE_DELAY):
            return Trial(history, truth, "denied")

    follow = partial(follow_counters, history, retry_for=limits.proxy_timeout)
    counts, ends, doubts = zip(*(follow(subject_of(source), partial(read, source)) for source in sources), strict=True)
    if None in counts:
        return Trial(history, truth, "endless")

    evidence = evidence_of(history, retested, user_requests=counts, measurement_gap=max(doubts))
    names = tuple(map(counter_name, failing_services(evidence)))
    failure = EarlierFailure("fault", "run", WORKLOAD, counters=names, strict_counters=names)
    trial = judge(history, truth, evidence, failure)
    both = replace_value(evidence, probes=(OTHER_ROUTE,))
    is_slow = max(ends) > fault.end + healthy_wait(history) + SAMPLE_DELAY
    return replace(trial, is_slow=is_slow, with_other_route=judge(history, truth, both, failure).result)


def _read(series: list[Series], now: float) -> RequestSamples:
    found = []
    for each in series:
        first = bisect_left(each.samples, EPOCH - HISTORY, key=itemgetter(0))
        last = bisect_left(each.samples, now - STORED_AFTER, key=itemgetter(0))
        if first < last:
            found.append(Series(each.labels, each.samples[first:last]))
    errors = [each for each in found if each.labels["status"] == "502"]
    ambiguous = [each for each in found if each.labels["status"] == "2"]
    return RequestSamples(found, errors, ambiguous=ambiguous)


def store(history: History, proxies: list[list[Scrape]]) -> list[Series]:
    """Return the series that the Service's selectors match."""
    series = []
    for number, scrapes in enumerate(proxies):
        series += _count(history, scrapes, {"cluster": "staging", "instance": str(number)}, is_disturbed=number == 0)
    if history.seed % 3 == 0:  # in a mesh, a client with 3 % of the traffic may leave at any time
        (scrapes,) = draw_scrapes(
            History(history.seed, history.fault, 0, 0.03 * history.rate, scrape_interval=history.scrape_interval),
            "client",
        )
        staying = [scrape for scrape in scrapes if proxies[0][0].at <= scrape.at < history.seconds / 2]
        series += _count(history, staying, {"cluster": "staging", "instance": "8"}, is_disturbed=False)
    if history.disturbance == "other cluster" and not is_cluster_named(history):
        elsewhere = replace(history, harm=None, outages=(Outage(history.disturbed_at),), scrape_targets=1)
        (scrapes,) = draw_scrapes(elsewhere, "production")
        series += _count(history, scrapes, {"cluster": "production", "instance": "9"}, is_disturbed=False)
    return series


def _count(history: History, scrapes: list[Scrape], labels: dict[str, str], *, is_disturbed: bool) -> list[Series]:
    """Return one proxy's counters. Like a real one, it has no series for errors until the first."""
    disturbance = history.disturbance if is_disturbed else ""
    day = 86_400 * history.rate if disturbance == "dropped sum" else 0
    totals = {"200": round(day), "502": round(day * 0.001), "2": 0}  # a sum over pods has counted for much longer
    samples = {status: [] for status in totals}
    for scrape in scrapes:
        is_hit = history.disturbed_at is not None and 0 <= scrape.at - history.disturbed_at < history.scrape_interval
        if is_hit and disturbance == "proxy restart":
            totals = dict.fromkeys(totals, 0)
        is_stopped = history.disturbance == "Prometheus restart" and history.is_unreadable(scrape.at)
        is_missed = (is_hit and disturbance == "missed scrape") or is_stopped
        for status, increase in (("200", scrape.successes), ("502", scrape.errors), ("2", scrape.ambiguous)):
            totals[status] += increase
            if is_hit and disturbance == "dropped sum":  # one of four pods has stopped
                totals[status] -= totals[status] // 4
            if totals[status] and not is_missed:
                samples[status].append((EPOCH + scrape.at, totals[status]))
    return [Series({**labels, "status": status}, tuple(found)) for status, found in samples.items()]
