"""The two sides of a comparison must not select the same series."""

import pytest

from simian_army.core.util.errors import UsageError
from simian_army.judge.metrics.members import Members, fill_members, parse_members, refuse_overlap
from tests.stub_server import Reply, serving
from tools.command import run_simian

FLAGGER = ("web", "web-primary")


def check(selector: str, names: tuple[str, str]) -> None:
    query = parse_members(f"max(latency{{{selector}}})")
    refuse_overlap(*(fill_members(query, Members((name,), "shop")) for name in names), names)


@pytest.mark.parametrize(
    ("selector", "names"),
    [
        ('pod=~"$members-.*"', FLAGGER),
        ('namespace="$namespace", pod=~"$members-[a-z0-9-]+"', FLAGGER),
        ('workload=~"$namespace/$members.*"', FLAGGER),
        ('version=~"$members.*"', ("v1.1", "v1.10")),
        ('version=~"$members|v1"', ("v2", "v1")),
    ],
)
def test_overlap_is_refused(selector: str, names: tuple[str, str]) -> None:
    for order in (names, names[::-1]):
        with pytest.raises(UsageError):
            check(selector, order)


@pytest.mark.parametrize(
    ("selector", "names"),
    [
        ('pod=~"$members-[0-9a-zA-Z]+(-[0-9a-zA-Z]+)"', FLAGGER),
        ('pod=~"$members-[a-z0-9]{8,10}-[a-z0-9]{5}"', FLAGGER),
        ('app=~"$members", pod=~"$members-.*"', FLAGGER),
        ('version=~"$members-.*", path=~".*"', ("v1", "v10")),
    ],
)
def test_distinct_selectors_are_accepted(selector: str, names: tuple[str, str]) -> None:
    check(selector, names)


def test_command_refuses_overlap(tmp_path) -> None:
    with serving(lambda _: Reply(500)) as prometheus:
        query = 'max(latency{version=~"$members.*"})'
        done = run_simian("judge", "v10", "v1", "--prometheus", prometheus.url, "--query", query, cwd=tmp_path)
    assert (done.returncode, "same series" in done.stderr, prometheus.requests) == (2, True, [])
