"""Patterns for Kubernetes names are globs. A regular expression would exclude nothing, so it is refused."""

from pathlib import Path

import pytest

from tests.config.complete_config import mistakes_with

NAMES = "monkeys[0].select.names"
NODE_MONKEY = {"monkeys[0].with": "{fault: node-drain}"}


@pytest.mark.parametrize(
    ("key", "wrong", "suggested"),
    [
        ("safety.protected", ".*-prod", '"*-prod"'),
        ("safety.protected", "team-b.*", "team-b*"),
        ("safety.protected", "team.b", "team-b"),
        ("platforms.kubernetes.namespaces", "!^.*-prod$", '"!*-prod"'),
        ("monkeys[0].select.namespaces", "!-prod$", '"!*-prod"'),
        ("monkeys[0].select.namespaces", "!team-(a|b)", '["!team-a", "!team-b"]'),
        (NAMES, "!^web-.*$", '"!web-*"'),
        (NAMES, "web|api", "[web, api]"),
        (NAMES, "web-.+", "web-*"),
        ("monkeys[0].select.nodes", "!.*-gpu", '"!*-gpu"'),
    ],
)
def test_regex_is_refused_and_its_suggestion_loads(tmp_path: Path, key: str, wrong: str, suggested: str) -> None:
    (mistake,) = mistakes_with(tmp_path, {key: f'["{wrong}"]'})
    assert f"{key}[0]" in mistake
    assert suggested in mistake
    assert mistakes_with(tmp_path, {key: f"[{suggested.strip('[]')}]"}) == []


def test_names_may_contain_dots(tmp_path: Path) -> None:
    assert mistakes_with(tmp_path, {NAMES: "[web.v2-*]"}) == []


def test_dot_star_is_a_glob_for_nodes(tmp_path: Path) -> None:
    host = '["ip-10-0-1-5.*"]'
    assert mistakes_with(tmp_path, {"monkeys[0].select.nodes": host}) == []
    assert mistakes_with(tmp_path, {NAMES: host, **NODE_MONKEY}) == []
    assert len(mistakes_with(tmp_path, {NAMES: host})) == 1
    assert len(mistakes_with(tmp_path, {NAMES: '["^ip-10"]', **NODE_MONKEY})) == 1
