"""Run the conformity rules on the embedded AWS."""

from datetime import timedelta
from random import Random
from typing import Any

from simian_army import Finding, Selector
from simian_army.core.util.clock import SystemClock
from simian_army.monkeys.conformity import ConformityMonkey
from simian_army.testing import FakeClock
from tests.platforms.aws.world import World, connected


def check(world: World, later: timedelta = timedelta(0), **parameters: Any) -> list[Finding]:
    """Return what is found some time later."""
    monkey = ConformityMonkey(**parameters)
    needs = monkey.needs_on("aws")
    with connected(world.server.url, clock=FakeClock(SystemClock().now() + later)) as aws:
        targets = [target for kind in needs.kinds for target in aws.find(Selector(kind, facts=needs.facts))]
    return [finding for finding in monkey.propose(targets, Random(0)) if isinstance(finding, Finding)]


def findings(world: World, later: timedelta = timedelta(0), **parameters: Any) -> dict[str, list[str]]:
    """Return the names of the targets that break each rule, some time later."""
    found: dict[str, list[str]] = {}
    for finding in check(world, later, **parameters):
        found.setdefault(finding.rule, []).append(finding.target.name)
    return found


def advice(world: World, rule: str, **parameters: Any) -> str:
    """Return the only command that mends what breaks a rule."""
    (command,) = (finding.remedy for finding in check(world, **parameters) if finding.rule == rule)
    return command
