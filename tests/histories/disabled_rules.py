"""Disable one of the product's rules, and look for generated histories that then get a wrong verdict."""

from functools import cache
from itertools import islice

import pytest

from tests.histories.criteria import find_broken, score
from tests.histories.truth import draw_history

_history_of = cache(draw_history)  # every rule searches the same seeds


def assert_needed(driver, change, is_relevant):
    """Assert that a ``change`` (owner, attribute, value) breaks a criterion, which the same histories meet without it."""
    seeds = (seed for seed in range(100_000) if is_relevant(_history_of(seed)))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(*change)
        broken = find_broken(driver, islice(seeds, 400))
    assert broken, "every criterion is met without the rule"

    control = score(driver, {miss.history.seed for miss in broken.misses})
    assert all(each.is_met for each in control if each.criterion is broken.criterion), broken.criterion


def returning(value):
    return lambda *_args, **_keywords: value


def disturbed_by(disturbance):
    return lambda history: history.disturbance == disturbance


def harmed(history):
    return history.harm is not None and not history.disturbance


def harmless(history):
    return history.harm is None and not history.disturbance
