"""Which limits are at least as strict as those that failed."""

import pytest

from simian_army.core.evidence.probe_limits import ProbeLimits

LAXER = [
    ({"response_time": 1}, {"response_time": 5}),
    ({"response_time": 1}, {}),
    ({"high": 0.01}, {"high": 0.05}),
    ({"low": 100}, {"low": 10}),
    ({"statuses": (200,)}, {"statuses": (200, 503)}),
    ({"timeout": 2}, {"timeout": 10}),
    ({}, {"grace": 30}),
    ({"grace": 10}, {"grace": 30}),
    ({"lag": 90}, {"lag": 5}),
    ({"rate": 10}, {"rate": 0}),
    ({"ready": "100%"}, {"ready": "2"}),
    ({"ready": "3"}, {"ready": "2"}),
]


@pytest.mark.parametrize(("strict", "lax"), LAXER)
def test_laxer_limit_is_noticed_and_tightened(strict, lax):
    failed = ProbeLimits(**strict)
    current = ProbeLimits(**lax)

    assert not current.is_as_strict(failed)
    assert failed.is_as_strict(current)
    assert current.tightened(failed) == failed


def test_another_page_is_not_comparable():
    assert not ProbeLimits(checksum="aaaa").is_as_strict(ProbeLimits(checksum="bbbb"))
