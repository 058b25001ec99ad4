"""Find the AWS workloads that have results, although no monkey may select them. A fault by hand needs no monkey."""

import re
from collections.abc import Iterable, Mapping

from simian_army.core.model.entities import Selector, Target
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.errors import PlatformError

_GROUP = re.compile(r"\d{12}/[^/]+/([^/]+)/")

_TARGET_KINDS: Mapping[str, tuple[str, ...]] = {
    "AutoScalingGroup": ("instance", "asg"),
    "Tag": ("instance",),
    "Service": ("task", "service"),
    "DBCluster": ("database",),
    "DBInstance": ("database",),
    "ReplicationGroup": ("cache",),
    "LoadBalancer": ("load-balancer",),
}
"""The kinds of target in each kind of group. The second finds a group that has lost all its members."""


def find_tested(platforms: Mapping[str, Platform], groups: Iterable[str]) -> tuple[list[Target], list[str]]:
    """Return the targets of those of these groups that exist on AWS, and what could not be read."""
    if "aws" not in platforms:
        return [], []
    missing = {group for group in groups if is_searchable(group)}
    targets = list[Target]()
    gaps = list[str]()
    searched = set[Selector]()
    for group in sorted(missing):
        scope = "/".join(group.split("/")[:2])
        for selector in (Selector(kind, (scope,)) for kind in _kinds(group)):
            if selector in searched or any(target.group == group for target in targets):
                continue
            searched.add(selector)
            try:
                targets += [target for target in platforms["aws"].find(selector) if target.group in missing]
            except PlatformError as error:
                gaps.append(str(error))
    return targets, gaps


def is_searchable(group: str) -> bool:
    """Return True if ``find_tested`` can find this group."""
    return bool(_kinds(group))


def _kinds(group: str) -> tuple[str, ...]:
    match = _GROUP.match(group)
    return _TARGET_KINDS.get(match[1], ()) if match else ()
