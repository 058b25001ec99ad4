"""The driver for a Service that a proxy counts, together with either its clients or its own pods."""

from dataclasses import replace

from simian_army.core.evidence.retests import EarlierFailure
from simian_army.platforms.prometheus_series import Series
from tests.histories.counter_samples import draw_scrapes, find_truth, has_gap
from tests.histories.counters import STORED_AFTER, Source, measure, store
from tests.histories.trials import EPOCH, Trial
from tests.histories.truth import History, draw_monitoring


def run(history: History, retested: EarlierFailure | None) -> Trial:
    """Return the verdict on both sources. The truth is the proxy's, which the second source must not spoil."""
    history = draw_monitoring(history)
    proxies = draw_scrapes(history)
    truth = replace(find_truth(history, proxies, STORED_AFTER), has_gap=has_gap(history))

    spared = history
    if history.disturbance in ("proxy restart", "dropped sum", "missed scrape"):
        spared = replace(history, disturbance="")
    second = _servers(spared) if history.seed % 4 < 2 else _clients(spared)
    return measure(history, truth, [Source("proxy", "proxy", store(history, proxies)), second], retested)


def _clients(history: History) -> Source:
    return Source("clients", "client", store(history, draw_scrapes(history, "clients")))


def _servers(history: History) -> Source:
    """Return the pods' own counters. They miss harm that refuses connections, and a lost pod's series stop."""
    if history.seed % 8 < 4:
        history = replace(history, harm=None)
    series = []
    for each in store(history, draw_scrapes(history, "servers")):
        if each.labels["instance"] != "0" or history.fault == "delay":
            series.append(each)
            continue
        lost = [sample for sample in each.samples if sample[0] <= EPOCH]
        later = [sample for sample in each.samples if sample[0] > EPOCH + history.seconds]
        replacement = [(time, value - later[0][1]) for time, value in later[1:] if value > later[0][1]]
        series += [Series(each.labels, lost), Series({**each.labels, "instance": "replacement"}, replacement)]
    return Source("servers", "server", series)
