"""A fault on the real dependency never counts against the service, and the tests resume after it."""

from datetime import timedelta
from math import inf

import pytest

from simian_army.core.util.values import replace
from simian_army.features.resilience.running.overlaps import Overlaps
from tests.features.resilience.scripted_app import App
from tests.features.resilience.simulation import World

pytestmark = pytest.mark.slow

FAULT = "the fault service-latency affects the dependency shop/cache"
SOUND = App(timeout=1)
QUICK = {"hang": timedelta(seconds=15), "reconnect": timedelta(seconds=15), "outage": timedelta(seconds=20)}


class SlowStore(World):
    """The store takes 1.5 s to reply for some ``seconds``, starting just after an ``activity`` is first announced."""

    def __init__(self, activity, seconds, app=SOUND, *, after=0.01, is_noticed=True):
        super().__init__(app, **QUICK)
        self.plan = replace(self.plan, failures=("refusal", "hang"))
        self.activity = activity
        self.seconds = seconds
        self.after = after
        self.begins = inf
        self.checked = 0
        if is_noticed:
            self.overlaps = Overlaps(self.find, self._remove_replica)

    @property
    def direct_port(self):
        return self.store_port

    def update(self, report, activity=""):
        super().update(report, activity)
        if self.activity in activity:
            self.begins = min(self.begins, self.loop.time() + self.after)

    def store_delay(self):
        return 1.5 if self.begins <= self.loop.time() < self.begins + self.seconds else 0

    def find(self):
        since = self.checked
        self.checked = self.loop.time()
        return FAULT if self.begins <= self.checked and since < self.begins + self.seconds else ""

    def ever_reported(self):
        return {weakness.id for report in self.reports for test in report.tests for weakness in test.weaknesses}


@pytest.mark.parametrize(
    ("tests", "activity", "after", "seconds", "false_weakness"),
    [
        (["dependency"], "refuses", 10, 45, "no-reconnect"),
        (["startup"], "testing startup", 0.01, 10, "ready-too-early"),
        (["startup", "shutdown"], "testing shutdown", 0.5, 240, "drops-requests-on-shutdown"),
    ],
)
def test_sound_service_passes_after_the_fault(tests, activity, after, seconds, false_weakness):
    unaware = SlowStore(activity, seconds, after=after, is_noticed=False)
    results = {check.id: check.result for check in unaware.run(*tests)[-1].checks}
    assert results[false_weakness] != "passed"

    world = SlowStore(activity, seconds, after=after)
    assert {test.result for test in world.run(*tests)} == {"passed"}
    assert (world.ever_reported(), world.reports[-1].overlap) == (set(), "")
    assert any(FAULT in note for note in world.reports[-1].notes)


def test_finished_experiments_count_if_the_fault_lasts():
    world = SlowStore("hangs", inf)
    (test,) = world.run("dependency")
    refusal, hang = test.experiments
    assert "no-reconnect" in refusal.ruled_out
    assert (hang.found, hang.ruled_out, hang.problem) == ((), (), FAULT)
    assert (test.result, world.reports[-1].overlap) == ("not tested", FAULT)


def test_remaining_tests_name_the_fault():
    tests = SlowStore("testing startup", inf).run()
    assert [(test.result, test.evidence) for test in tests] == [("not tested", FAULT)] * 3


def test_fault_during_the_survey_is_not_a_breakdown():
    world = SlowStore("testing Redis", 240)
    assert [test.result for test in world.run("startup", "dependency")] == ["passed", "passed"]
    assert not any(report.inconclusive for report in world.reports)


def test_overlapped_fix_is_tried_again():
    world = SlowStore("trying", 240, App(timeout=1, listens_after_sigterm=0))
    weakness = world.run("shutdown")[0].weaknesses[0]
    assert weakness.patch
    assert "did not pass" not in weakness.advice


def test_finished_search_for_dependencies_does_not_blame_the_fault():
    world = SlowStore("looking for dependencies", 10)
    world.plan = replace(world.plan, dependencies=[], watches_connections=True)
    world.run("dependency")
    assert FAULT in {report.overlap for report in world.reports}
    assert world.reports[-1].overlap == ""
