"""A budget limits faults by concurrency, period, group and location, and a denial names each exhausted limit.

This file tests the denial reasons. ``tests/safety/oracle`` checks each limit against the documentation, in random scenes.
"""

from datetime import date, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Decision, Health, Target
from simian_army.core.model.targets import places_of
from simian_army.core.util.values import replace
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.scheduler.working_days import Rate, WorkingDays, WorkingWeek
from tests.safety.scenes import HOUR, NOW, WEB, allowed, attempt, denied, instance, node, pod, proxy, scene

DAY = timedelta(days=1)
SECOND = timedelta(seconds=1)
WEEK = WorkingWeek(ZoneInfo("Europe/Berlin"))
TEN_PODS = tuple(pod(f"web-{number}") for number in range(10))
IN_ZONE_A = pod(facts={"places": {"zone": ["a"]}})


def check(limits: Limits, *recent: Attempt, **more: Any) -> Decision:
    """Check an eviction of one of ten pods. Seven pods are in its namespace."""
    return BudgetGuard(limits, WEEK)(scene(recent=recent, **{"peers": TEN_PODS, "scope_size": 7, **more}))


def open_fault(target: str = "uid-x", group: str = "shop/Deployment/x", **places: list[str]) -> Attempt:
    fault = attempt(target, group, 2 * HOUR, Phase.INJECTED, still=True)
    return replace(fault, places=places_of({"places": places}))


def test_the_reason_for_allowing_has_every_limit() -> None:
    limits = Limits(concurrent=3, per_day=Rate(20, DAY), per_group=1, max_percent=34, cooldown=HOUR)
    assert allowed(check(limits)) == (
        "0 faults are active, and the limit is 3 (concurrent); 0 faults started in the last 24 h, and the limit is "
        "20 (per_day); "
        "0 faults are active in shop/Deployment/web, and the limit is 1 (per_group); "
        "the limit is 3 faults at a time (34% of 10 pods in shop/Deployment/web), and 0 other faults are active "
        "(max_percent); "
        "there was no recent fault in shop/Deployment/web, so the cooldown of 1 h does not apply (cooldown)"
    )
    assert allowed(check(Limits())) == "not applicable: no limit is set"


@pytest.mark.parametrize(
    ("limits", "recent", "reason"),
    [
        (Limits(concurrent=1), open_fault(), "1 fault is active, and the limit is 1 (concurrent)"),
        (Limits(per_hour=1), attempt(ago=HOUR - 60 * SECOND), "1 fault started in the last hour, and the limit is 1 (per_hour)"),
        (Limits(per_day=Rate.parse("1/3")), attempt(ago=2 * DAY), "1 fault started in the last 3 d, and the limit is 1 (per_day)"),
    ],
    ids=["concurrent", "per_hour", "per_day"],
)  # fmt: skip
def test_a_full_limit_of_the_fleet_denies_every_target(limits: Limits, recent: Attempt, reason: str) -> None:
    assert denied(check(limits, recent), final=True) == reason
    period = limits.per_day.period if limits.per_day else HOUR
    assert allowed(check(limits, attempt(ago=period))), "it began exactly that long ago, and is over"


@pytest.mark.parametrize(
    ("limits", "recent", "reason"),
    [
        (Limits(per_group=1), open_fault(group=WEB), f"1 fault is active in {WEB}, and the limit is 1 (per_group)"),
        (Limits(per_namespace=1), open_fault(), "1 fault is active in namespace shop, and the limit is 1 (per_namespace)"),
        (Limits(per_zone=1), open_fault(zone=["a"]), "1 fault is active in zone a, and the limit is 1 (per_zone)"),
        (
            Limits(per_zone=1),
            open_fault(),
            "1 fault is active in zone a, including 1 whose zone is unknown, and the limit is 1 (per_zone)",
        ),
        (Limits(max_percent=19), open_fault("uid-web-2", WEB), f"the limit is 1 fault at a time (19% of 10 pods in {WEB}), and 1 other fault is active (max_percent)"),
        (Limits(max_percent_namespace=25), open_fault(), "the limit is 1 fault at a time (25% of 7 pods in namespace shop), and 1 other fault is active (max_percent_namespace)"),
        (Limits(cooldown=HOUR), attempt(ago=HOUR / 2), f"the last fault in {WEB} started 30 min ago, and the cooldown is 1 h, until Wed 2026-03-04 13:30 CET (cooldown)"),
    ],
    ids=["group", "namespace", "zone", "unknown zone", "share of a group", "share of a namespace", "cooldown"],
)  # fmt: skip
def test_a_full_limit_of_a_place_or_group_leaves_others(limits: Limits, recent: Attempt, reason: str) -> None:
    verdict = check(limits, recent, target=IN_ZONE_A)
    assert denied(verdict) == reason
    assert verdict.fix


def test_all_full_limits_are_named() -> None:
    limits = Limits(concurrent=1, per_day=Rate(1, DAY), per_group=1, max_percent=1, cooldown=3 * HOUR)
    verdict = check(limits, open_fault(group=WEB))
    reason = denied(verdict, final=True)
    names = [part[part.rindex("(") :] for part in reason.split("; ")]
    assert names == ["(concurrent)", "(per_day)", "(per_group)", "(max_percent)", "(cooldown)"]
    assert verdict.fix and verdict.fix.text.split("; ") == [
        "wait, or raise per_day",
        f"set safety.budget.at_least_one: true, or let the monkey select at least 100 pods in {WEB}",
        "wait until Wed 2026-03-04 14:00 CET",
        "wait until an active fault ends",
    ]
    fix = check(Limits(concurrent=1, per_group=1), open_fault(group=WEB)).fix
    assert fix and fix.text == "wait until an active fault ends"


def test_a_place_may_be_unknown_or_none() -> None:
    unknown = check(Limits(per_zone=1))
    assert denied(unknown) == "the zone of pod shop/web-1 is unknown (per_zone)"
    assert unknown.fix and unknown.fix.text == (
        "add the label topology.kubernetes.io/zone to the target's node and grant the agent permission to list "
        "nodes, or remove per_zone"
    )
    of_a_proxy = check(Limits(per_zone=1), target=proxy()).fix
    assert of_a_proxy and of_a_proxy.text == "remove per_zone"
    without_node = replace(instance(), facts={"places": {"node": []}})
    assert allowed(check(Limits(per_node=0), target=without_node)) == (
        "not applicable: instances have no node (per_node)"
    )
    assert allowed(check(Limits(per_namespace=0, max_percent_namespace=0), target=proxy()))


def test_what_has_no_group_is_counted_together() -> None:
    def check_group(target: Target, scope: str, group: str) -> Decision:
        return check(Limits(per_group=1), replace(open_fault(group=group), scope=scope), target=target, peers=(target,))

    assert denied(check_group(node(), "", "pool-a")) == (
        "1 fault is active among the nodes here, and the limit is 1 (per_group)"
    )
    alone = pod(group="")
    assert denied(check_group(alone, "shop", "")).endswith("among the pods here, and the limit is 1 (per_group)")
    assert allowed(check_group(alone, "shop", WEB))
    assert allowed(check_group(alone, "till", ""))


def test_of_a_workload_max_percent_counts_the_pods_that_stop() -> None:
    deployment = replace(pod("web"), kind="deployment")

    def restart(at_most: int | None, state: Health | None) -> Decision:
        stand = {WEB: state} if state else {}
        return check(
            Limits(max_percent=40),
            target=deployment,
            blast_radius=TEN_PODS[:5],
            group_health=stand,
            most_unavailable=at_most,
        )

    five = Health(True, 5, 5, "")
    assert (
        f"2 of 5 pods in {WEB} may be stopped at a time (40%); this fault would stop 2, and 0 other faults"
        in allowed(restart(2, five))
    )
    assert "this fault would stop 3, and 0 other faults are active" in denied(restart(3, five))
    assert "this fault would stop 5, and 0 other faults are active" in denied(restart(None, five))
    assert (
        allowed(restart(0, Health(True, 0, 0, "")))
        == f"not applicable: the desired number of pods in {WEB} is 0 (max_percent)"
    )
    for unknown in (None, Health(None, 0, 0, "")):
        assert denied(restart(0, unknown)) == f"the number of pods in {WEB} is unknown (max_percent)"
    stops_others = check(Limits(max_percent=40), target=deployment, blast_radius=(), group_health={})
    assert allowed(stops_others) == f"not applicable: the fault does not stop any pods in {WEB} (max_percent)"


def test_max_percent_counts_the_pods_that_a_fault_on_their_node_stops() -> None:
    def drain(count: int, of: int | None, percent: int = 34, *recent: Attempt, **more: Any) -> Decision:
        pods = TEN_PODS[:count]
        health = {WEB: Health(None if of is None else True, of or 0, of or 0, "")}
        more = {"target": node(), "blast_radius": pods, "group_health": health, **more}
        return check(Limits(max_percent=percent), *recent, **more)

    verdict = drain(4, 5)
    assert (
        denied(verdict) == f"this fault would stop 4 of 5 pods in {WEB}, but the 34% limit allows only 1 (max_percent)"
    )
    assert verdict.fix and verdict.fix.text == (
        f"spread the pods of {WEB} over more nodes or zones: only 1 may be stopped at a time"
    )
    assert allowed(drain(3, 10)).endswith("; each affected group stays within the 34% limit (max_percent)")
    verdict = drain(3, 10, 34, open_fault("uid-web-9", WEB))
    assert denied(verdict) == (
        f"this fault would stop 3 of 10 pods in {WEB} while 1 other fault is active there, "
        "but the 34% limit allows only 3 (max_percent)"
    )
    assert verdict.fix and verdict.fix.change == "wait"
    assert allowed(drain(3, 10, 34, open_fault("uid-web-1", WEB))), "the same pod, not another one"

    assert allowed(drain(1, 2)), "one of each workload may go"
    assert denied(drain(2, 2))
    assert allowed(drain(1, None))
    assert "but the budget cannot be checked because the group's size is unknown" in denied(drain(2, None))
    assert denied(drain(1, 20, 0))
    assert allowed(drain(5, 5, 100))
    assert allowed(drain(4, 5, most_unavailable=1))
    assert allowed(drain(4, 5, group_health=None)), "it stops none of them, as a cordon"


def test_a_denial_names_five_of_the_groups_that_lose_too_many() -> None:
    groups = [f"shop/Deployment/w{number}" for number in range(7)]
    pods = [pod(f"{group}-{number}", group=group) for group in groups for number in range(2)]
    health = {group: Health(True, 3, 3, "") for group in groups}
    reason = denied(check(Limits(max_percent=34), target=node(), blast_radius=pods, group_health=health))
    assert reason.count("this fault would stop 2 of 3 pods in shop/Deployment/w") == 5
    assert reason.endswith("; and 2 more (max_percent)")


def test_a_cooldown_of_working_days_skips_weekends_and_holidays() -> None:
    good_friday = date(2026, 4, 3)
    easter_monday = date(2026, 4, 6)
    week = replace(WEEK, is_holiday=lambda day: day in (good_friday, easter_monday))
    guard = BudgetGuard(Limits(cooldown=WorkingDays(1)), week)
    thursday = replace(attempt(), at=datetime(2026, 4, 2, 9, tzinfo=WEEK.zone))
    tuesday = datetime(2026, 4, 7, 9, tzinfo=WEEK.zone)
    assert denied(guard(scene(recent=[thursday], now=tuesday - 60 * SECOND))) == (
        f"the last fault in {WEB} started 4 d 23 h 59 min ago, and the cooldown is 1 working day, "
        "until Tue 2026-04-07 09:00 CEST (cooldown)"
    )
    assert allowed(guard(scene(recent=[thursday], now=tuesday)))


def test_cooldown_denies_if_no_working_day_follows():
    week = replace(WEEK, is_holiday=lambda day: day > date(2026, 3, 2))
    guard = BudgetGuard(Limits(cooldown=WorkingDays(1)), week)
    decision = guard(scene(recent=[attempt(ago=2 * DAY)]))
    assert denied(decision)
    assert (decision.fix.change, decision.fix.until) == ("wait", None)


@pytest.mark.parametrize("limits", [Limits(cooldown=HOUR), Limits(per_hour=1), Limits(cooldown=HOUR / 60)])
def test_a_fault_that_began_some_seconds_after_its_run_does_not_keep_off_the_next_run(limits: Limits) -> None:
    period = limits.cooldown if isinstance(limits.cooldown, timedelta) else HOUR
    assert allowed(check(limits, attempt(ago=period - 2 * SECOND)))
    assert denied(check(limits, attempt(ago=period * 0.9)), final=limits.per_hour is not None)


def test_waiting_is_no_advice_if_it_would_change_nothing() -> None:
    deployment = replace(pod("web"), kind="deployment")
    stand = {WEB: Health(True, 4, 4, "")}
    halves = check(
        Limits(max_percent=34), target=deployment, blast_radius=TEN_PODS[:4], group_health=stand, most_unavailable=2
    )
    none = [check(limits) for limits in (Limits(concurrent=0), Limits(per_day=Rate(0, DAY)), Limits(per_group=0))]
    for verdict in none:
        assert not verdict.allowed
        assert verdict.fix and verdict.fix.text.startswith("raise ")
    assert halves.fix and halves.fix.text == f"configure the fault to stop at most 1 pod in {WEB} at a time"


def test_a_monkey_may_have_a_budget_of_its_own() -> None:
    guard = BudgetGuard(Limits(concurrent=9), WEEK, {"pods": Limits(concurrent=1)})
    assert allowed(guard(scene(recent=[replace(open_fault(), entry="late")]))), "a fault of another monkey"
    assert allowed(guard(scene(recent=[open_fault()], entry="late")))
    verdict = guard(scene(recent=[open_fault()]))
    assert denied(verdict, final=True) == "1 fault is active, and the limit is 1 (pods: concurrent)"


def test_the_guard_looks_back_as_far_as_its_longest_limit() -> None:
    for limits, length in (
        (Limits(concurrent=1, max_percent=1), timedelta(0)),
        (Limits(per_hour=1), HOUR),
        (Limits(per_day=Rate.parse("1/30"), cooldown=40 * DAY), 40 * DAY),
    ):
        assert BudgetGuard(limits, WEEK).looks_back_to(NOW) == NOW - length
        assert BudgetGuard(Limits(), WEEK, {"pods": limits}).looks_back_to(NOW) == NOW - length


def test_max_percent_does_not_count_a_group_on_aws_as_its_own_only_member() -> None:
    member = instance(replaced=True)
    group = replace(member, kind="asg", name="web")
    assert "not applicable: the fault does not stop any resources" in allowed(
        check(Limits(max_percent=34), target=group, peers=(group,))
    )
    assert "34% of 1 instance" in denied(check(Limits(max_percent=34), target=member, peers=(member,)))


@pytest.mark.parametrize(("ready", "change"), [(2, "wait"), (3, "other")], ids=["a pod short", "partly selected"])
def test_workload_that_is_a_pod_short_needs_no_other_setting(ready: int, change: str) -> None:
    health = Health(whole=ready == 3, ready=ready, wanted=3, detail="")
    verdict = check(Limits(max_percent=34), peers=TEN_PODS[:2], health=health)
    assert verdict.fix
    assert verdict.fix.change == change


@pytest.mark.parametrize(
    ("limits", "group", "due_in", "is_allowed"),
    [
        pytest.param(Limits(per_group=1), WEB, SECOND, False, id="the same workload"),
        pytest.param(Limits(per_group=1), WEB, -SECOND, True, id="the verdict is overdue"),
        pytest.param(Limits(per_group=1), "shop/Deployment/api", SECOND, True, id="another workload"),
        pytest.param(Limits(concurrent=1, max_percent=10), WEB, SECOND, True, id="other limits"),
    ],
)
def test_ended_fault_counts_in_its_group_until_its_verdict(limits, group, due_in, is_allowed):
    ended = replace(attempt("uid-x", group, HOUR, Phase.CLOSED), verdict_due=NOW + due_in)
    assert check(limits, ended).allowed is is_allowed
