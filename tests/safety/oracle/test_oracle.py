"""Every guard returns the documented verdict for random configurations and scenes.

``rules.py`` has the expected verdicts, which were written without looking at the guards' code.
"""

import os
import re
from collections import Counter
from collections.abc import Callable
from dataclasses import MISSING, fields, replace
from datetime import timedelta
from itertools import islice
from pathlib import Path
from random import Random

import pytest
import yaml

from simian_army.app.guards import BUILT_IN
from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase
from simian_army.core.plugins.protocols import Scene
from simian_army.engine.decisions.guard_options import GuardOptions
from simian_army.engine.partial_drains import choose_evictions
from simian_army.safety.halt import NOT_HALTED
from tests.safety.oracle.case import Case, Config, harmed
from tests.safety.oracle.random_config import random_config
from tests.safety.oracle.random_scenes import RandomScenes, random_drain, random_time
from tests.safety.oracle.real_guards import RealGuards, make_guards
from tests.safety.oracle.rules import RULES, denying

SCENES = int(os.environ.get("SIMIAN_SCENES", "25000"))
SEED = os.environ.get("SIMIAN_SEED", "part 4")
"""`make soak` compares a million scenes with another seed each time."""
PARTS = 4
SCENES_PER_CONFIG = 250


WITHOUT_RULE = {
    "select",
    "conformity",
    "policies",
    "overlap",
    "callers",
    "preemption",
    "by-hand",
    "data-loss",
    "outage",
}
"""Guards that only pass on what a query, our own rules, a simulated scheduler or another tool found.

``by-hand`` applies only to faults without a monkey, and every generated fault has one. No generated pod has
volumes, so ``data-loss`` has a table of its own in ``tests/stories/guards/test_data_loss.py``. No generated
configuration has a journey, so ``outage`` has its own in ``tests/stories/chaos/test_service_outage.py``.
"""


@pytest.mark.registry
def test_every_guard_has_a_rule() -> None:
    missing = {str(guard.name) for guard in BUILT_IN} - RULES.keys()
    assert missing >= WITHOUT_RULE
    if missing != WITHOUT_RULE:
        pytest.skip(f"tests/safety/oracle/rules.py has no rule yet for {', '.join(missing - WITHOUT_RULE)}")


@pytest.mark.slow
@pytest.mark.timeout(0)
@pytest.mark.parametrize("part", range(PARTS))
def test_the_guards_and_the_oracle_agree(part: int, tmp_path: Path) -> None:
    rng = Random(f"{SEED}/{part}")
    count = Counter[frozenset[str]]()
    while count.total() < SCENES // PARTS:
        config = random_config(rng, count.total())
        folder = tmp_path / str(count.total())
        folder.mkdir()
        real = make_guards(config, folder)
        for case, expected in islice(RandomScenes(rng, config), SCENES_PER_CONFIG):
            differing = real.denying(case) ^ expected
            assert not differing, describe_difference(real, case, min(differing))
            count[expected] += 1

    denied_alone = {guard: 100 * count[frozenset({guard})] / count.total() for guard in RULES}
    shares = ", ".join(f"{guard} {share:.2f} %" for guard, share in denied_alone.items())
    print(f"{count.total()} scenes, {count[frozenset()]} allowed; denied by one guard only: {shares}")
    if count.total() >= 6_000:  # fewer would say nothing of how often each guard was needed
        assert count[frozenset()] >= count.total() / 5
        assert [guard for guard, share in denied_alone.items() if share < 0.5] == []


@pytest.mark.slow
def test_members_of_a_group_get_one_answer_unless_a_guard_says_that_one_differs(tmp_path: Path) -> None:
    rng = Random("groups")
    for number in range(10):
        config = random_config(rng, number)
        folder = tmp_path / str(number)
        folder.mkdir()
        guards = [guard for guard in make_guards(config, folder).guards.values() if GuardOptions.of(guard).early]
        for case, _ in islice(RandomScenes(rng, config), 200):
            scene = case.scene
            target = case.scene.fault.target
            young = replace(target, id="young", name="young", created=scene.now, facts={})
            scenes = [
                replace(scene, blast_radius=(), fault=replace(scene.fault, target=one)) for one in (target, young)
            ]
            for guard in guards if target.group else ():
                differs = GuardOptions.of(guard).differs
                if differs and any(differs(one.fault.target, one.now) for one in scenes):
                    continue
                first, second = (guard(one) for one in scenes)
                assert first.allowed == second.allowed, (guard, scenes)
                assert first.allowed or first == second, "the reasons of denials are counted"


@pytest.mark.slow
@pytest.mark.timeout(0)
def test_partial_drain_evicts_exactly_what_the_oracle_allows(tmp_path: Path) -> None:
    rng = Random(f"{SEED}/partial")
    mixed_drains = 0
    for number in range(max(SCENES // 1000, 25)):
        config = random_config(rng, number)
        folder = tmp_path / str(number)
        folder.mkdir()
        real = make_guards(config, folder)
        times = RandomScenes(rng, config).free_times["nodes"]
        for _ in range(80):
            full = random_drain(rng, config, rng.choice(times))
            scene = choose_evictions(list(real.guards.values()), full.scene, zones=rng.choice((0, 2, 3)))
            case = replace(full, scene=scene)
            differing = real.denying(case) ^ denying(case)
            assert not differing, describe_difference(real, case, min(differing))
            if denying(replace(case, scene=replace(scene, blast_radius=()))):
                continue  # even the cordon is denied

            assert not denying(case)
            assert scene.partial and scene.blast_radius is not None
            staying = harmed(scene.partial.staying)
            for pod in staying:
                assert denying(replace(case, scene=replace(scene, blast_radius=(*scene.blast_radius, pod)))), pod
            mixed_drains += bool(staying and scene.blast_radius)
    assert mixed_drains >= 100


WAIVERS = ((), ("cooldown",), ("hours",), ("cooldown", "hours"))


@pytest.mark.slow
@pytest.mark.timeout(0)
def test_waivers_lift_exactly_what_the_oracle_allows(tmp_path: Path) -> None:
    rng = Random(f"{SEED}/waivers")
    seen = Counter[str]()
    for number in range(max(SCENES // 1000, 25)):
        config = with_waivable(rng, random_config(rng, number))
        folder = tmp_path / str(number)
        folder.mkdir()
        real = make_guards(config, folder)
        for plain, _ in islice(RandomScenes(rng, config), 50):
            case = with_waiver(rng, plain)
            expected = denying(case)
            decisions = real.verdicts(case)
            differing = {name for name, decision in decisions.items() if not decision.allowed} ^ expected
            if case.scene.held:  # the oracle describes the other guards only before the injection
                differing &= {"blackout"}
            assert not differing, describe_difference(real, case, min(differing))

            state = "held" if case.scene.held else "new"
            unwaived = denying(replace(case, scene=replace(case.scene, waived=())))
            seen.update(f"{guard} lifted, {state}" for guard in unwaived - expected)
            seen["not lifted, held"] += case.scene.held and case.waives("hours") and "blackout" in expected
            for guard in () if case.scene.held else expected:
                helps = [
                    limit
                    for limit in ("cooldown", "hours")
                    if RULES[guard](replace(case, scene=replace(case.scene, waived=(limit,))))
                ]
                assert decisions[guard].lifted_by == "".join(helps), decisions[guard]
                seen.update(f"{limit} offered" for limit in helps)
    print(dict(seen))
    needed = ("budget lifted, new", "blackout lifted, new", "blackout lifted, held", "not lifted, held")
    assert all(seen[what] for what in (*needed, "cooldown offered", "hours offered")), seen


def with_waivable(rng: Random, config: Config) -> Config:
    """Return the configuration with some waivable limits, and with office hours among its blackouts."""
    hours = rng.choice(
        [{"daily": "17:00-09:00"}, {"weekdays": ["sat", "sun"]}, {"daily": "20:00-08:00", "zone": "UTC"}]
    )
    waivable = rng.choice((*WAIVERS, *[WAIVERS[-1]] * 3))
    safety = {**config.safety, "waivable": waivable, "blackouts": [*config.safety.get("blackouts", ()), hours]}
    return replace(config, settings={**config.settings, "safety": safety})


def with_waiver(rng: Random, case: Case) -> Case:
    """Return the case with a random waiver. Half of the cases are at any time, and the others follow a fault."""
    scene = replace(case.scene, waived=rng.choice(WAIVERS))
    if rng.random() < 0.5:
        scene = replace(scene, now=random_time(rng), recent=())
        if rng.random() < 0.5:
            held_for = timedelta(hours=rng.choice((0.1, 1, 8, 24, 7 * 24)))
            scene = replace(scene, held=True, injected_at=scene.now - held_for)
    else:
        target = case.target
        at = scene.now - timedelta(minutes=rng.choice((1, 45, 300)))
        entry = rng.choice((scene.entry, "pods"))
        last = Attempt("last", entry, "pod-evict", target.id, target.group, target.scope, at, Phase.CLOSED, open=False)
        scene = replace(scene, recent=(*scene.recent, last))
    return replace(case, scene=scene)


def describe_difference(real: RealGuards, case: Case, guard: str) -> str:
    """Say how a guard and its rule differ, with a scene that has nothing else in it, if possible."""

    def differs(smaller: Case) -> bool:
        return (guard in real.denying(smaller)) != (guard in denying(smaller))

    case = without_what_does_not_matter(case, differs)
    verdict = real.verdicts(case)[guard]
    answer, rule = ("allows", "denies") if verdict.allowed else ("denies", "allows")
    scene = {one.name: value for one in fields(Scene) if (value := getattr(case.scene, one.name)) != one.default}
    return "\n".join(
        [
            f"{guard} {answer} ({verdict.reason}), its rule {rule}:",
            yaml.safe_dump(dict(case.config.settings), sort_keys=False, default_flow_style=None),
            *(f"{name}: {value}" for name, value in scene.items()),
            *map(str, (case.outside, case.config.environment, case.config.calendars)),
        ]
    )


def without_what_does_not_matter(case: Case, differs: Callable[[Case], bool]) -> Case:
    for one in fields(Scene):
        if one.default is not MISSING:
            smaller = replace(case, scene=replace(case.scene, **{one.name: one.default}))
            case = smaller if differs(smaller) else case
    return case


def test_a_wrong_guard_is_shown_with_what_matters(tmp_path: Path) -> None:
    config = random_config(Random("small"), 1)
    real = make_guards(config, tmp_path)
    wrong = replace(real, guards={**real.guards, "halt": lambda _: NOT_HALTED})
    scenes = RandomScenes(Random(1), config)
    case = next(case for case, expected in scenes if "halt" in expected and len(case.scene.recent) > 1)
    text = describe_difference(wrong, case, "halt")
    assert text.startswith("halt allows (no halt is in effect), its rule denies:")
    assert ("\nhalt: " in text or "\nscope_halts: " in text) and "\nrecent: " not in text


def test_the_rules_use_no_code_of_the_guards() -> None:
    shared = r"model\.(entities|targets)|events\.(attempts|event)|plugins\.protocols"
    theirs = re.compile(rf"^from (safety|config|scheduler|simian_army\.(?!core\.({shared}) ))", re.MULTILINE)
    for name in ("case", "rules", "blackouts", "budget"):
        assert not theirs.search((Path(__file__).parent / f"{name}.py").read_text()), name
