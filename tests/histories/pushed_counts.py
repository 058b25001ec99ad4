"""The driver for counts that are pushed to a collector once a minute, and scraped from there more often."""

from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import replace
from operator import itemgetter

from simian_army.core.evidence.retests import EarlierFailure
from simian_army.platforms.prometheus_series import Series
from tests.histories.counter_samples import MINUTE, draw_scrapes, find_truth, has_gap
from tests.histories.counters import STORED_AFTER, Source, measure, store
from tests.histories.criteria import GAP_PASS, SERIOUS_PASS
from tests.histories.trials import EPOCH, LONGEST_RUN, Trial
from tests.histories.truth import PAST, History, draw_monitoring

EXPIRY = 300
"""The seconds for which a collector repeats a series that is no longer pushed."""


def run(history: History, retested: EarlierFailure | None) -> Trial:
    """Return the verdict. In the history, ``scrape_interval`` is the time between two pushes."""
    interval = (10, 15, 30)[history.seed // 3 % 3]
    history = draw_monitoring(replace(history, scrape_interval=MINUTE))
    if history.disturbance == "young Service":  # as with scrapes, it is old enough to have a first sample
        history = replace(history, disturbed_at=min(history.disturbed_at, -MINUTE - interval - 1))
    pushes = draw_scrapes(history)
    truth = replace(find_truth(history, pushes, interval + STORED_AFTER), has_gap=has_gap(history))
    truth = replace(truth, exemptions=truth.exemptions | dict.fromkeys(_hidden_by_collector(history), "hidden restart"))

    phase = history.random("collector").uniform(0, interval)
    times = [phase + second for second in range(-int(PAST), int(history.seconds + LONGEST_RUN), interval)]
    if history.disturbance == "Prometheus restart":
        times = [time for time in times if not history.is_unreadable(time)]
    series = [_relay(pushed, [EPOCH + time for time in times]) for pushed in store(history, pushes) if pushed.samples]
    return measure(history, truth, [Source("clients", "client", series)], retested)


def _hidden_by_collector(history: History) -> Iterator[str]:
    """Yield the criteria that cannot be met because the collector repeats a restarted proxy's last values."""
    if history.disturbance != "proxy restart" or not history.harm:
        return
    if history.harm.is_ambiguous:  # only a new series may be pushed afterwards, so that no counter drops
        yield GAP_PASS
    if history.outages:  # the new errors look like a small increase of the earlier ones
        yield SERIOUS_PASS


def _relay(pushed: Series, times: list[float]) -> Series:
    samples = []
    for time in times:
        position = bisect_right(pushed.samples, time, key=itemgetter(0))
        if position and time - pushed.samples[position - 1][0] < EXPIRY:
            samples.append((time, pushed.samples[position - 1][1]))
    return Series({**pushed.labels, "instance": "collector", "exported_instance": pushed.labels["instance"]}, samples)
