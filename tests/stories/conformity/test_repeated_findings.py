"""A conformity run that finds nothing new stores almost nothing, but every output lists all of its findings."""

import json

import pytest

from tests.stories.shop import Shop, agent_if
from tools.command import run_simian

pytestmark = pytest.mark.slow

RULES = "{name: rules, use: conformity, on: kubernetes, schedule: {every: 2h}}"


@pytest.mark.parametrize("has_agent", [False, True])
def test_unchanged_run_is_small_but_complete(shop: Shop, has_agent: bool) -> None:
    def simian(*words: str) -> list[dict]:
        return list(map(json.loads, run_simian(*words, "--json", cwd=shop.folder).stdout.splitlines()))

    def audited(*options: str) -> list[dict]:
        return [event["data"] for event in simian("audit", "--phase", "found", *options)]

    def once() -> tuple[str, list[dict]]:
        lines = simian("once", "rules")
        (summary,) = (data for line in lines if "findings" in (data := line.get("data", line)))
        assert sum(line.get("event") == "found" for line in lines) == (len(summary["findings"]) if has_agent else 0)
        return lines[-1]["run"], summary["findings"]

    shop.configure(RULES)
    with agent_if(shop, has_agent):
        first, expected = once()
        second, printed = once()

    assert printed == expected
    assert set(expected[0]) >= {"name", "id", "rule", "detail"}
    assert len(audited("--run", second)) == len(expected) > 1
    for options in ((), ("-n", "shop"), ("--target", "shop/web")):
        assert audited("--run", second, *options) == audited("--run", first, *options) != []
    report = run_simian("report", second, "--format", "markdown", cwd=shop.folder).stdout
    assert all(finding["name"] in report for finding in expected if finding["state"] == "fix")

    stored = json.dumps([event for event in simian("audit") if event["run"] == second])
    assert not any(finding["rule"] in stored for finding in expected)
