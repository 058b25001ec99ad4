"""Properties that hold for every conformity rule, whether built-in or custom."""

import ast
import inspect
import re
from random import Random
from typing import Any

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simian_army import Target
from simian_army.core.model.entities import Floor
from simian_army.core.model.kubernetes.workload_facts import (
    BUDGET_STATUS,
    HISTORY,
    LIMITS,
    PLACEMENT,
    BudgetStatus,
    History,
    Limits,
    PastFault,
    Placement,
)
from simian_army.monkeys.conformity.monkey import RULES
from simian_army.monkeys.conformity.proofs import report_proof
from simian_army.monkeys.conformity.rule import Problem, Rule


def words_of(rule: Rule) -> set[str]:
    """Every word in the module of a rule: among them are the keys that it looks for in facts."""
    module = inspect.getmodule(rule.check)
    assert module is not None
    constants = (
        node.value for node in ast.walk(ast.parse(inspect.getsource(module))) if isinstance(node, ast.Constant)
    )
    return {word for word in constants if isinstance(word, str) and re.fullmatch(r"[\w./-]{1,40}", word)}


WORDS = sorted(set().union(*map(words_of, RULES)))
ANYTHING = st.recursive(
    st.none() | st.booleans() | st.integers(-1, 3) | st.floats() | st.text(max_size=2) | st.sampled_from(WORDS),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(WORDS), inner, max_size=4),
    max_leaves=8,
)
NUMBERS = st.integers(-2, 4)
PODS = st.dictionaries(st.text(max_size=2), st.lists(st.text(max_size=2), max_size=3), max_size=3)
FLOORS = st.lists(st.builds(Floor, st.text(), st.none() | NUMBERS, st.text()), max_size=2)
DAYS = st.floats(0, 200, allow_nan=False)
FAULTS = st.lists(
    st.builds(
        PastFault,
        st.sampled_from(["pod-evict", "node-drain"]),
        st.text(max_size=2),
        DAYS,
        st.sampled_from(["clean", "bad", "inconclusive", "?"]),
        st.none() | DAYS,
    ),
    max_size=9,
)
TYPED = {
    BUDGET_STATUS: st.lists(st.builds(BudgetStatus, st.text(), *[st.none() | NUMBERS] * 5), max_size=3),
    LIMITS: st.builds(Limits, NUMBERS, FLOORS),
    HISTORY: st.builds(History, FAULTS, st.booleans(), st.none() | DAYS),
    PLACEMENT: st.builds(Placement, PODS, PODS, NUMBERS, NUMBERS),
}
"""Facts that have the right form, but not always sense."""


def target(rule: Rule, facts: dict[str, Any]) -> Target:
    return Target(rule.platform, rule.kinds[0], "uid", "web", "shop", "shop/Deployment/web", None, {}, (), facts)


@pytest.mark.parametrize("rule", RULES, ids=[rule.name for rule in RULES])
def test_a_rule_says_nothing_of_what_is_unknown(rule: Rule) -> None:
    assert rule.check(target(rule, {})) is None
    assert rule.check(target(rule, dict.fromkeys(rule.facts))) is None


@pytest.mark.slow
@settings(max_examples=200)
@given(st.lists(ANYTHING, min_size=3, max_size=3), st.fixed_dictionaries(TYPED), st.integers())
def test_no_rule_raises(values: list[Any], typed: dict[str, Any], seed: int) -> None:
    """All rules share each example, because drawing one takes a hundred times as long as checking it."""
    rng = Random(seed)
    well_formed = msgspec.to_builtins(typed)
    for rule in RULES * 2:
        names = [name for name in (*rule.facts, HISTORY) if rng.random() < 0.8]
        facts = {name: rng.choice(values) for name in names}
        facts |= {name: well_formed[name] for name in names if name in typed and rng.random() < 0.6}
        problem = rule.check(target(rule, facts))
        assert problem is None or (isinstance(problem, Problem) and problem.detail), (rule.name, facts)
        report_proof(rule, target(rule, facts))


def test_rules_have_names_of_their_own_and_say_what_they_report() -> None:
    assert len({rule.name for rule in RULES}) == len(RULES)
    assert {name for rule in RULES for name in rule.unless} <= {rule.name for rule in RULES}
    assert all((inspect.getdoc(rule.check) or "").startswith("Report ") and rule.reason for rule in RULES)
