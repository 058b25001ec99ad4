"""A run selects the requested number of targets, overall or per group, and then checks no more."""

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import date, datetime, timedelta
from typing import Any, cast
from zoneinfo import ZoneInfo

import pytest

from simian_army.core.events.event import Run
from simian_army.core.model.entities import Fault, Pace, Target
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.values import replace
from simian_army.engine.due_after import Due
from simian_army.engine.model import Candidates, CheckedFault
from simian_army.engine.select import (
    MAX_DENIED,
    RunRules,
    SelectedFaults,
    Selection,
    SelectionGroup,
    select_by_rules,
)
from simian_army.monkeys.chaos import ChaosMonkey
from simian_army.results.fleet.ramp_up import Exposure
from simian_army.scheduler.fire_times import IntervalSchedule, fires_on
from simian_army.scheduler.pacing import Pacing
from simian_army.scheduler.working_days import WorkingWeek

UTC = ZoneInfo("UTC")
MONDAY = datetime(2027, 1, 4, 10, tzinfo=UTC)
PODS = [
    Target("kubernetes", "pod", f"{group}-{n}", f"{group}-{n}", "shop", f"shop/Deployment/{group}", None, {})
    for group in "abcdefgh"
    for n in range(3)
]


def monkey(**settings: Any) -> ConfiguredMonkey:
    """Return a monkey that injects a fault into each group about twice a week, and runs every hour."""
    pace = Pace(2, 1, steady=True)
    return ConfiguredMonkey("pods", "chaos", ChaosMonkey(**settings), cast(Any, None), (), timedelta(0), pace=pace)


def select(at: datetime, by: ConfiguredMonkey, due: Due | None = None, exposure: Exposure | None = None) -> Selection:
    def fires(name: str, day: date) -> Iterator[datetime]:
        return fires_on(IntervalSchedule(timedelta(hours=1)), day, UTC, name)

    rules = RunRules(due or Due(), exposure or Exposure(), Pacing(UTC, WorkingWeek(UTC), fires))
    return select_by_rules(by, Run("r", "pods", at, "seed"), Candidates(PODS, PODS, Counter()), rules)


def groups_of(selection: Selection) -> set[str]:
    return {target.group for target in selection.candidates.eligible}


@pytest.mark.slow
def test_a_monkey_with_a_pace_selects_in_the_groups_whose_turn_it_is() -> None:
    runs = [select(MONDAY + timedelta(hours=hours), monkey()) for hours in range(-10, 14)]
    turns = Counter(group for run in runs for group in groups_of(run))
    assert turns and max(turns.values()) == 1, "some groups, each at most once a day"
    for run in runs:
        assert len(run.groups) == run.want == len(groups_of(run))
        assert len(run.candidates.eligible) + sum(run.candidates.spared.values()) == len(PODS)
        for group in run.groups:
            assert group.want == 1
            assert len({proposal.target.group for proposal in group.proposals}) == 1


def test_groups_that_are_due_have_their_turn_and_stages_limit_all_groups_together() -> None:
    due = Due({f"shop/Deployment/{group}": "no fault for long" for group in "abcd"})
    sunday = datetime(2027, 1, 3, 10, tzinfo=UTC)
    assert groups_of(select(sunday, monkey(), due)) == due.groups.keys()
    assert select(sunday, monkey(), due, Exposure(limit=2)).want == 2
    by_hand = select(MONDAY + timedelta(minutes=7), monkey(mode={"fixed": 2}))
    assert (len(by_hand.groups), by_hand.want) == (8, 2), "a run by hand may select in every group"
    without_pace = select(MONDAY, replace(monkey(), pace=None))
    assert (len(without_pace.groups), without_pace.want) == (1, 1)


def check_selected(groups: Sequence[tuple[int, str]], want: int, final: str = "") -> tuple[str, str]:
    """Return which targets were checked and which were asked for. Names in capitals are denied.

    ``A`` and ``a`` share a slot. The denial of ``final`` is final.
    """
    asked = list[str]()

    def proposals(names: str) -> Iterator[Fault]:
        for name in names:
            asked.append(name)
            yield Fault("lever", Target("fake", "lever", name, name, "", "", None, {}), slot=name.lower())

    selected = SelectedFaults(
        Selection(Candidates.none(), [SelectionGroup(wanted, proposals(names)) for wanted, names in groups], want)
    )
    checked = ""
    for fault in selected:
        name = fault.target.name
        checked += name
        checked_fault = CheckedFault(fault, [], taken=True)
        selected.count(checked_fault.denied("guard", "no", final=name == final) if name.isupper() else checked_fault)
    return checked, "".join(asked)


@pytest.mark.parametrize(
    ("names", "want", "checked", "asked"),
    [
        ("abc", 2, "ab", "ab"),
        ("aBcd", 2, "aBc", "aBc"),
        ("ab", 5, "ab", "ab"),
        ("abc", 0, "", "a"),
        ("aAab", 2, "ab", "aAab"),
        ("Aab", 2, "Aab", "Aab"),
    ],
    ids=["enough", "one denied", "too few", "none wanted", "one of each slot", "a denied one leaves its slot free"],
)
def test_a_run_checks_targets_until_it_has_enough(names: str, want: int, checked: str, asked: str) -> None:
    assert check_selected([(want, names)], want) == (checked, asked)


def test_a_run_ends_after_a_final_denial_and_after_many_denials() -> None:
    assert check_selected([(3, "aBcd")], 3, final="B") == ("aB", "aB")
    assert check_selected([(1, "A" * (MAX_DENIED + 20))], 1) == ("A" * MAX_DENIED, "A" * MAX_DENIED)


@pytest.mark.parametrize(("want", "checked"), [(1, "a"), (2, "ac"), (9, "acdf")])
def test_each_group_has_a_limit_of_its_own(want: int, checked: str) -> None:
    assert check_selected([(1, "ab"), (2, "cde"), (9, "f")], want)[0] == checked
