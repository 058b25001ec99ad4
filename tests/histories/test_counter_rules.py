"""Without any one of the rules for counters, the generated histories miss a criterion."""

import math

import pytest

from simian_army.counters import baseline, clumps, request_counts, scrapes
from simian_army.counters.presets import PRESETS
from simian_army.counters.waiting import WaitLimits
from simian_army.results.verdict import real_requests as user_requests
from simian_army.results.verdict import retests
from simian_army.results.verdict import rules as verdict
from tests.histories import counters, trials
from tests.histories.disabled_rules import assert_needed, disturbed_by, harmed, harmless, returning
from tests.histories.truth import draw_monitoring

pytestmark = [pytest.mark.slow, pytest.mark.exhaustive]

Counters = request_counts._Counters


def keeping(steps):
    return steps


def hangs_partly(history):
    return harmed(history) and history.harm.hang and history.harm.share < 1


def has_ambiguous_harm(history):
    return harmed(history) and draw_monitoring(history).harm.is_ambiguous


def restarted_before_harm(history):
    return history.harm and history.disturbance == "Prometheus restart" and draw_monitoring(history).disturbed_at < 0


def recent_scrapes(found, fault, _sample_delay):
    return [time for time in found.latest if time > fault.start - 2.5 * found.interval]


def is_permitted_but_retried(history):
    harm = history.harm
    return (
        harmed(history)
        and history.attempts > 2
        and 7 < (harm.end - harm.start) * harm.share < 10
        and history.tolerance == 20
    )


def endless(history):
    return harmed(history) and history.harm.end == math.inf


def barely_fails(history):
    harm = history.harm
    return harmed(history) and 16 < (harm.end - harm.start) * harm.share * history.rate < 24


def unharmed_during_outage(history):
    return not history.harm and history.disturbance == "ongoing outage"


def bursts_in_light_traffic(history):
    return not history.harm and history.disturbance == "small bursts" and history.rate < 5


def hangs_while_sum_drops(history):
    return history.harm and history.harm.hang and history.disturbance == "dropped sum"


RULES = {
    "deny during an outage": (counters, "find_current_outage", returning(None), disturbed_by("ongoing outage")),
    "errors began before": (request_counts, "EXPLAINED", math.inf, unharmed_during_outage),
    "wait for hung requests": (counters, "WaitLimits", returning(WaitLimits(proxy_timeout=0)), hangs_partly),
    "wait for each try": (
        counters,
        "PRESETS",
        dict.fromkeys(PRESETS, PRESETS["traefik"]),
        lambda h: hangs_partly(h) and draw_monitoring(h).tries > 1,
    ),
    "wait if every target is stale": (request_counts, "_find_live_scrapes", recent_scrapes, restarted_before_harm),
    "ambiguous statuses": (request_counts, "AMBIGUOUS_SHARE", math.inf, has_ambiguous_harm),
    "repeat a failed read": (
        counters,
        "follow_counters",
        lambda *args, **_keywords: trials.follow_counters(*args, retry_for=0),
        lambda h: h.harm and h.disturbance == "failed queries",
    ),
    "clumps that recur": (clumps, "RECURRENCES", math.inf, lambda h: not h.harm and h.disturbance == "clumps"),
    "retries": (user_requests, "_fits_without_retries", returning(False), is_permitted_but_retried),
    "measure until healthy": (Counters, "_have_errors_stopped", returning(True), endless),
    "one quiet scrape proves little": (request_counts, "ENDED", 2, lambda h: endless(h) and h.rate < 1),
    "stop when healthy": (Counters, "_have_errors_stopped", returning(False), harmless),
    "errors outlast the limit": (
        Counters,
        "_find_outage_state",
        lambda *args, find=Counters._find_outage_state: find(*args).replace("outlasted limit", "continuing"),
        lambda h: endless(h) and h.tolerance == 60,
    ),
    "twenty errors": (request_counts, "FEWEST_ERRORS", 0, bursts_in_light_traffic),
    "allowance and tolerance": (user_requests, "is_covered", returning(False), harmed),
    "long outages are not usual": (baseline, "_without_long_outages", keeping, endless),
    "spikes are not usual": (baseline, "_without_incidents", keeping, harmed),
    "harm after a release": (Counters, "_find_onset", returning(None), disturbed_by("broken release")),
    "sum that drops": (scrapes, "_find_shifts", returning(set()), disturbed_by("dropped sum")),
    "several clusters": (request_counts, "find_clusters", returning([]), disturbed_by("other cluster")),
    "small targets may be missing": (scrapes, "MISSING_SHARE", 1e-9, harmless),
    "a gap withholds a pass": (Counters, "_find_gap", returning(""), hangs_while_sum_drops),
    "a gap weakens the pass of test requests": (
        verdict,
        "interrupted_workloads",
        returning(set()),
        disturbed_by("proxy restart"),
    ),
    "retest shows no unusual errors": (
        retests,
        "_find_lossy_counter",
        returning(""),
        barely_fails,
    ),
}
"""Each rule's place, what replaces it, and which histories need it."""


@pytest.mark.parametrize("rule", RULES)
def test_disabled_rule_breaks_a_criterion(rule):
    *change, is_relevant = RULES[rule]
    assert_needed(counters.run, change, is_relevant)
