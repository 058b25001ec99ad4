"""Verdicts on generated pod histories meet the criteria, and need every rule. `make soak` runs many more histories."""

import sys

import pytest

from simian_army.core.model.kubernetes.pods import Excuse
from simian_army.engine.evidence import pod_exits, pod_history, pod_rules, service_outages
from simian_army.results.verdict import retests
from tests.histories.criteria import format_table
from tests.histories.pods import driver
from tests.histories.pods.criteria import Trial, is_clearly_broken, score
from tests.histories.pods.truth import History, draw_history
from tests.histories.seeds import FIRST_SEED, HISTORIES


def test_verdicts_meet_the_criteria():
    scores = score(map(draw_history, range(FIRST_SEED, FIRST_SEED + HISTORIES)))
    sys.stdout.write(format_table(scores) + "\n")  # `make soak` shows it

    misses = [f"{each.criterion}: {miss}" for each in scores if not each.is_met for miss in each.misses[:3]]
    assert not misses, "\n".join(misses)


@pytest.mark.slow
@pytest.mark.parametrize(
    "history",
    [
        pytest.param(
            History(106512, "evict", harm="never ready", disturbances=("resizes", "scale-in")),
            id="survivor restarts after a scale-in",
        ),
        pytest.param(
            History(
                5012949, "evict", harm="never ready", background="new image", disturbances=("late lists", "scale-in")
            ),
            id="crashing replacement in a late list",
        ),
        pytest.param(
            History(
                5017459, "delay", harm="liveness kill", harms_caller=True, disturbances=("earlier crash", "late lists")
            ),
            id="neighbour kept the pod unready",
        ),
        pytest.param(
            History(
                6008520,
                "evict",
                harm="crash",
                harms_caller=True,
                background="clean exit",
                disturbances=("clock skew", "resizes"),
            ),
            id="clean exit just before a resize",
        ),
        pytest.param(
            History(
                7016466,
                "evict",
                harm="crash",
                harms_caller=True,
                background="resize with restart",
                disturbances=("broken watch",),
            ),
            id="crash just before a resize, during a gap in the watch",
        ),
        pytest.param(
            History(
                8018377,
                "evict",
                harm="crash",
                background="resize with restart",
                disturbances=("broken watch", "late lists"),
            ),
            id="crash just before a resize, in a late list",
        ),
        pytest.param(
            History(101313, "kill", background="regular restarts"), id="back-off ends just after the recovery limit"
        ),
        pytest.param(
            History(13019291, "evict", harm="dying replacement", disturbances=("scale-out", "silent watch")),
            id="replacement serves and dies while the watch is silent",
        ),
        pytest.param(
            History(901916, "evict", "dying replacement", False, "deleted pod", ("release", "silent watch")),
            id="release deletes a dying replacement while the watch is silent",
        ),
        pytest.param(
            History(15018259, "evict", "never ready", False, "new image", ("broken watch", "slow restarts")),
            id="new image arrives just as a container restarts",
        ),
        pytest.param(
            History(20366, "evict", "dying replacement", False, "clean exit", ("scale-in", "takeover")),
            id="survivor restarts just as another process takes over",
        ),
    ],
)
def test_rare_history_misses_nothing(history):
    assert not [str(each.criterion) for each in score([history]) if each.misses and each.criterion.limit < 0.01]


def test_back_off_that_leaves_no_pod_ready_is_inconclusive():
    assert Trial(History(1585, "delay", background="regular restarts")).result == "inconclusive"


def without(rule):
    return pod_rules, "RULES", [other for other in pod_rules.RULES if other is not rule]


def excusing(matches):
    """Put a rule that is too generous in front of the others."""

    def rule(ended, fault):
        return pod_rules.Ruling(Excuse.UNSTABLE) if matches(ended, fault) else None

    return pod_rules, "RULES", [rule, *pod_rules.RULES]


def returning(value):
    return lambda *_args, **_keywords: value


def like(fault, *disturbances, **fields):
    """Return histories with this outline."""
    return [History(seed, fault, disturbances=disturbances, **fields) for seed in range(300)]


DISABLED = {
    "guards' counts": ((driver.Cluster, "checked_pods", returning({})), like("delay", "late lists", harm="crash")),
    "own kill": (without(pod_rules.intended_stop), like("kill")),
    "one restart per kill": (
        excusing(lambda ended, fault: any(stop.covers(ended.pod) for stop in fault.stops)),
        like("kill", harm="crash loop"),
    ),
    "a crash is no instability": (
        excusing(lambda ended, _: ended.earlier),
        like("delay", harm="crash", background="clean exit"),
    ),
    "update": (without(pod_rules.update), like("delay", background="new image")),
    "one restart per update": (
        excusing(lambda ended, _: ended.pod.latest.is_edited),
        like("delay", harm="crash", background="resize with restart"),
    ),
    "OOM kill during an update": (
        excusing(lambda ended, _: ended.is_updated),
        like("delay", harm="OOM kill", background="resize with restart"),
    ),
    "new pod": (without(pod_rules.new_pod), like("evict", harm="crash", background="replacement crashes once")),
    "regular restart": (without(pod_rules.regular_restart), like("delay", background="regular restarts")),
    "a regular crash is no pass": (
        excusing(lambda ended, _: ended.is_regular),
        like("delay", "restarting victims", harm="crash"),
    ),
    "an unready container's crash is no pass": (
        excusing(lambda ended, _: ended.past == "unready"),
        like("delay", "readiness blip", harm="crash", harms_caller=True),
    ),
    "only the unstable container": (
        excusing(lambda ended, fault: any(each.at < fault.injection.since for each in ended.pod.restarts)),
        like("delay", harm="crash", background="regular restarts"),
    ),
    "long back-off": ((pod_rules, "_keeps_restarting", returning(False)), like("delay", background="regular restarts")),
    "one restart is no pattern": (
        excusing(lambda ended, _: ended.past == "restarted"),
        like("delay", "recent restart", harm="crash"),
    ),
    "slow pattern": ((pod_exits, "LONGEST_PATTERN", pod_history.STABLE_AFTER), like("delay", "slow restarts")),
    "second clean exit": (excusing(lambda ended, _: ended.restart.is_clean), like("delay", harm="clean crash loop")),
    "unsettled replacement": ((pod_rules, "_has_outlived", returning(True)), like("evict", harm="dying replacement")),
    "last list": ((driver.PodWatch, "start_last_lists", returning(None)), like("delay", "silent watch", harm="crash")),
    "dead pods": ((pod_exits.Injection, "_had_left", returning(False)), like("delay", "dead pods")),
    "repeated crash": (
        (retests, "_find_repeated_crash", returning("")),
        like("delay", harm="crash", harms_caller=True),
    ),
    "unread Events": (without(pod_rules.unread_events), like("delay", "unreadable Events", harm="liveness kill")),
    "unknown reason": (
        excusing(lambda ended, _: ended.restart.termination is None),
        like("delay", "broken watch", harm="crash", background="new image"),
    ),
    "no error": (without(pod_rules.no_error), like("delay", background="clean exit")),
    "undated exit": (without(pod_rules.undated_exit), like("delay", "earlier crash")),
    "margin for node clocks": (
        (pod_exits, "CLOCK_SKEW", pod_exits.CLOCK_SKEW * 0),
        like("delay", "clock skew", "late lists", harm="crash", harms_caller=True),
    ),
    "undated past": (without(pod_rules.undated_past), like("delay", "takeover", background="regular restarts")),
    "unseen update": (without(pod_rules.unseen_update), like("delay", "takeover", background="new image")),
    "vanished pod": (
        (pod_rules, "left_unseen", returning(False)),
        like("delay", "broken watch", "scale-in", harm="crash"),
    ),
    "broken watch": (
        (pod_history.WorkloadPods, "interrupt", returning(None)),
        like("delay", "broken watch", harm="crash"),
    ),
    "no ready pod": ((service_outages, "LONGEST_BLIP", 1000), like("evict", harm="all turn unready")),
    "brief blip": ((service_outages, "LONGEST_BLIP", 0), like("delay", background="brief blip")),
    "restarts are no outage": (
        (service_outages, "_was_meant_to_serve", returning(True)),
        like("evict", background="new image"),
    ),
    "direct read": (
        (driver.Cluster, "empty_service", lambda _cluster, group: driver.EmptyService(group)),
        like("delay", "silent watch", background="brief blip"),
    ),
    "ready after its deletion": (
        (pod_history.PodHistory, "is_serving", property(lambda pod: pod.latest.is_ready)),
        like("evict", "scale-in"),
    ),
}


@pytest.mark.slow
@pytest.mark.exhaustive
@pytest.mark.parametrize("rule", DISABLED)
def test_disabling_a_rule_breaks_a_criterion(rule):
    change, histories = DISABLED[rule]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(*change)
        broken = next(filter(is_clearly_broken, score(histories, until_broken=True)), None)
    assert broken, "every criterion is met without the rule"

    control = score(miss.history.first_run for miss in broken.misses)
    assert all(each.is_met for each in control if each.criterion is broken.criterion), broken.criterion
