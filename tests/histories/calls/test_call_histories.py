"""Verdicts on generated call graphs meet the criteria. `make soak` runs a hundred times as many."""

from itertools import islice

import pytest

from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.reasons import NO_REASON
from simian_army.engine.evidence.nearby_releases import ReleaseSearch
from simian_army.engine.evidence.pod_watch import PodWatch
from simian_army.engine.evidence.watched_fault import WatchedFault
from simian_army.measuring import earlier_uses
from simian_army.results.verdict import known_use
from simian_army.safety.probes.callers import CallerTraffic
from tests.histories.calls.criteria import find_violations
from tests.histories.calls.driver import simulate
from tests.histories.calls.truth import draw_history
from tests.histories.disabled_rules import returning
from tests.histories.seeds import FIRST_SEED, HISTORIES

pytestmark = pytest.mark.slow

PARTS = 4

RULES = {
    "indirect routes": ((CallPaths, "visible_callers", returning([])), ""),
    "stand-in's consent": ((CallerTraffic, "path_from", lambda _, paths, group: paths.path_from(group)), ""),
    "known use": ((known_use, "shows_use", returning(True)), ""),
    "long waits": ((known_use, "FEWEST_WAITS", 1000), "patient callers"),
    "earlier use": ((earlier_uses, "read_earlier_uses", returning({})), "earlier delay"),
    "current result": ((earlier_uses, "why_outdated", returning("")), "outdated delay"),
    "other suspect": ((PodWatch, "has_other_suspect", returning(False)), "delay elsewhere"),
    "overlap": ((WatchedFault, "may_harm", lambda fault, workload: workload in fault.involved), "harmless fault"),
    "release on the path": ((ReleaseSearch, "_search", lambda _, _evidence, workload: workload), "bad release"),
    "release near a probe": ((ReleaseSearch, "_in_namespaces", returning(())), "bad release"),
    "scale to zero": ((CallerTraffic, "_find_scaled_to_zero", returning(NO_REASON)), "scale to zero"),
    "old status": ((PodWatch, "_may_have_old_status", returning(False)), "late DaemonSet status"),
}
"""How to disable each rule, and the disturbance of the histories that need it."""


@pytest.mark.parametrize("part", range(PARTS))
def test_verdicts_meet_the_criteria(part):
    violations = []
    for seed in range(FIRST_SEED + part, FIRST_SEED + HISTORIES, PARTS):
        violations += [f"seed {seed}: {each}" for each in find_violations(simulate(draw_history(seed)))]
    assert not violations, "\n".join(violations)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("change", "disturbance"), RULES.values(), ids=RULES)
def test_rule_is_needed(change, disturbance):
    relevant = (history for history in map(draw_history, range(10_000)) if history.disturbance == disturbance)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(*change)
        broken = next((history for history in islice(relevant, 100) if find_violations(simulate(history))), None)

    assert broken, "every criterion is met without the rule"
    assert find_violations(simulate(broken)) == []
