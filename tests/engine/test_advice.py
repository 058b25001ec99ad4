"""``simian why`` suggests a fix for each denial."""

from functools import partial
from typing import Any, cast
from zoneinfo import ZoneInfo

import pytest

from simian_army.core.fault_options import TARGET
from simian_army.core.model.entities import Decision, Fix, Floor, Health
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.amounts import Amount
from simian_army.core.util.values import replace
from simian_army.engine.decisions.advice import CommandBuilder, changes
from simian_army.engine.decisions.guards import ThirdPartyGuard
from simian_army.forecast.selection_checks import CORRECT_LABELS
from simian_army.monkeys.chaos import ChaosMonkey
from simian_army.safety.blackout import CALENDAR, BlackoutGuard
from simian_army.safety.blast_radius import BlastRadiusGuard
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.safety.quorum import QuorumGuard, SparedMembers
from simian_army.scheduler.pacing import GUARD
from simian_army.scheduler.working_days import WorkingWeek
from tests.safety.scenes import attempt, pod, scene

UTC = ZoneInfo("UTC")
QUORUM = QuorumGuard(stops={"pod-evict": TARGET})
HEALTHY = Health(True, 3, 3, "3 of 3 are ready", up=frozenset({pod().id, "u1", "u2"}))


def advice(denial: Decision) -> str:
    assert not denial.allowed
    (change,) = changes(pod(), [denial], CommandBuilder())
    return change.change


@pytest.mark.parametrize(
    ("health", "expected"),
    [
        (
            Health(True, 1, 1, "1 of 1 are ready", up=frozenset({pod().id})),
            "has only one pod, so any fault causes an outage: scale the workload to at least 2",
        ),
        (replace(HEALTHY, wanted=4), "until all replicas are ready"),
        (replace(HEALTHY, moving="1 of 3 updated"), "until the rollout is complete"),
        (replace(HEALTHY, floors=(Floor("PDB shop/web", 0, "0 allowed"),)), "until all replicas are ready"),
        (
            replace(HEALTHY, floors=(Floor("PDB shop/web", 0, "", Fix("other", "set maxUnavailable")),)),
            "maxUnavailable",
        ),
        (
            replace(HEALTHY, floors=(Floor("PDB shop/web", None, "no status"),)),
            "until the workload's health can be determined",
        ),
        (Health(None, 0, 0, "unknown"), "simian rbac --owner"),
    ],
)
def test_a_group_that_cannot_do_without_a_member_is_told_how_to_get_room(health: Health, expected: str) -> None:
    assert expected in advice(QUORUM(scene(health=health)))


@pytest.mark.parametrize(
    ("denial", "expected"),
    [
        (replace(QUORUM, keep=Amount(3))(scene(health=HEALTHY)), "scale shop/Deployment/web to at least 4 pods"),
        (
            replace(QUORUM, spared=SparedMembers.of("role=leader", ordinal_zero=False))(
                scene(pod(labels={"role": "leader"}), health=HEALTHY)
            ),
            "safety.quorum.spare",
        ),
        (
            BudgetGuard(Limits(max_percent=34), WorkingWeek(UTC))(scene(peers=[pod(), pod("web-2")])),
            "set safety.budget.at_least_one: true",
        ),
        (
            BudgetGuard(Limits(concurrent=1), WorkingWeek(UTC))(scene(recent=[attempt(still=True)])),
            "wait until an active fault ends, or raise",
        ),
        (BudgetGuard(Limits(concurrent=0), WorkingWeek(UTC))(scene()), "raise concurrent: a limit of 0 allows no faults"),
        (BlackoutGuard((), UTC)(scene(pod(labels={CALENDAR: "audti"}))), "correct or remove the label"),
        (
            Decision(GUARD, allowed=False, reason=str(ChaosMonkey(labels="kube-monkey").pace([pod()])), fix=CORRECT_LABELS),
            "fix the group's kube-monkey labels",
        ),
        (BlastRadiusGuard(protected=("shop",))(scene(blast_radius=[pod("other")])), "choose another"),
        (BlastRadiusGuard()(scene(blast_radius=None)), "list the pods"),
    ],
    ids=["keep", "spared", "too few", "full budget", "no budget", "calendar", "labels", "protected", "unknown reach"],
)  # fmt: skip
def test_every_denial_says_what_helps(denial: Decision, expected: str) -> None:
    assert expected in advice(denial)


def test_a_guard_of_a_plug_in_may_give_advice_too() -> None:
    class DenyingGuard:
        name = "odd"
        early = False

        def __init__(self, fix: Any) -> None:
            self.fix = fix

        def __call__(self, _: Scene) -> Decision:
            return Decision("odd", allowed=False, reason="not today", fix=self.fix)

    for fix, expected in (
        (Fix("wait", "wait until tomorrow"), "wait until tomorrow"),
        (None, "see the reason"),
        (cast(Any, "wait"), "see the reason"),
        (Fix("label", key="a", place=cast(Any, None)), "see the reason"),
        (Fix("wait", cast(Any, 7)), "see the reason"),
    ):
        assert advice(ThirdPartyGuard("odd", partial(DenyingGuard, fix), 5)(scene())) == expected
