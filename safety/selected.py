"""The ``select`` guard: applies the target selection criteria that the platform's API cannot filter on."""

from collections.abc import Mapping
from datetime import datetime, timedelta
from functools import lru_cache
from typing import ClassVar

from msgspec import field

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.kubernetes.label_selectors import LabelMatcher, compile_query, query_keys
from simian_army.core.model.targets import annotation_key
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.patterns import matches_patterns
from simian_army.core.util.text import age, quoted, span
from simian_army.core.util.values import Value

NAME = "select"
ZERO = timedelta(0)
BARE = "none"
NAMESPACE = "Namespace"


class SelectQueries(Value):
    """The criteria in a monkey's ``select`` section that ``SelectGuard`` checks.

    ``annotations`` and ``namespace_labels`` use label selector syntax. ``owners`` holds case-insensitive patterns for
    the kind of the target's top-level owner, where ``none`` matches a target without an owner.
    """

    annotations: str = ""
    namespace_labels: str = ""
    owners: tuple[str, ...] = ()
    min_age: timedelta = ZERO


class SelectGuard(Value):
    """Deny faults on targets that do not match `select`, in cases where the platform's API cannot filter them out.

    For example, the Kubernetes API cannot filter by annotation or by age. ``monkeys`` maps each monkey's name to its
    criteria.
    """

    name: ClassVar[str] = NAME
    setting: ClassVar[str] = "monkeys[].select"
    tenant_text: ClassVar[str] = "the monkey's `select` section excludes the workload"
    early: ClassVar[bool] = True
    monkeys: Mapping[str, SelectQueries] = field(default_factory=dict)

    @property
    def annotations(self) -> list[str]:
        """The annotations that the monkeys select by."""
        return [key for queries in self.monkeys.values() for key in query_keys(queries.annotations)]

    def __call__(self, scene: Scene) -> Decision:
        """Check the target against the monkey's ``select`` filters.

        A denial reports which filter excluded the target, along with the target's actual value.
        """
        queries = self.monkeys.get(scene.entry)
        if queries is None:
            return _decision(scene.entry, "")
        return _decision(scene.entry, _exclusion(queries, scene.fault.target, scene.now))

    def differs(self, target: Target, now: datetime) -> bool:
        """Return True if the target must be checked individually, instead of sharing a decision with similar targets.

        This is necessary if its age is unknown, or is below the ``select.min_age`` of at least one monkey.
        """
        return target.created is None or self.changes(target, now) is not None

    def changes(self, target: Target, now: datetime) -> datetime | None:
        """Return the time at which the target will be old enough for every monkey's ``select.min_age``.

        Return None if the target is already old enough or its age is unknown.
        """
        highest_min_age = max((queries.min_age for queries in self.monkeys.values()), default=ZERO)
        if not target.created or highest_min_age <= ZERO:
            return None
        old_enough_at = target.created + highest_min_age
        return old_enough_at if old_enough_at > now else None


def lasting_exclusion(queries: SelectQueries, target: Target) -> str:
    """Explain why the target is excluded whatever its age, or return an empty string if it is not."""
    if queries.annotations and (actual := _mismatch(queries.annotations, target.labels, annotations=True)):
        return f"the target's annotations do not match {queries.annotations} (select.annotations): {actual}"
    if queries.namespace_labels and (reason := _namespace_exclusion(queries.namespace_labels, target)):
        return reason
    if queries.owners and not _owner_matches(_owner(target), queries.owners):
        return f"the target's top-level owner is {_owner(target)}, but select.owners is {', '.join(queries.owners)}"
    return ""


def _exclusion(queries: SelectQueries, target: Target, now: datetime) -> str:
    """Explain why the target is excluded, or return an empty string if it is selected."""
    if reason := lasting_exclusion(queries, target):
        return reason
    if queries.min_age <= ZERO:  # return early, so that clock skew cannot exclude a brand-new target
        return ""
    if target.created is None:
        return f"the target's age is unknown, so select.min_age ({span(queries.min_age)}) cannot be checked"
    target_age = now - target.created
    if target_age < queries.min_age:
        return f"the target is {age(target_age)} old, but select.min_age is {span(queries.min_age)}"
    return ""


def _namespace_exclusion(query: str, target: Target) -> str:
    level = next((level for level in reversed(target.levels) if level.kind == NAMESPACE), None)
    if level is None:
        return f"the target is not namespaced, so it cannot match select.namespace_labels ({query})"
    if level.labels is None:
        return f"cannot check select.namespace_labels ({query}): the labels of namespace {level.name} cannot be read"
    if actual := _mismatch(query, level.labels):
        return f"the labels of namespace {level.name} do not match {query} (select.namespace_labels): {actual}"
    return ""


def _owner(target: Target) -> str:
    """Return the kind of the target's top-level owner. A workload without an owner is its own top-level owner."""
    return target.group.removeprefix(f"{target.scope}/").partition("/")[0] or BARE


@lru_cache(maxsize=1024)
def _owner_matches(owner: str, patterns: tuple[str, ...]) -> bool:
    return matches_patterns(owner.casefold(), [pattern.casefold() for pattern in patterns])


def _mismatch(query: str, labels: Mapping[str, str], *, annotations: bool = False) -> str:
    """If the labels do not match the query, describe their actual values. Otherwise return an empty string."""
    matches, keys = _parse(query, annotations=annotations)
    values = {key: labels[stored_key] for key, stored_key in keys if stored_key in labels}
    if matches(values):
        return ""

    descriptions = []
    for key, _ in keys:
        value = quoted(values[key]) if key in values else "missing"
        descriptions.append(f"{key} is {value}")
    return ", ".join(descriptions)


@lru_cache(maxsize=256)
def _parse(query: str, *, annotations: bool) -> tuple[LabelMatcher, tuple[tuple[str, str], ...]]:
    """Compile a label selector, and return ``(matcher, pairs)``.

    Each pair holds a key from the selector and the corresponding key in ``Target.labels``. The two keys differ only for
    annotations, which are stored among the labels with the prefix ``annotation:``.
    """
    matcher = compile_query(query)
    pairs = tuple((key, annotation_key(key) if annotations else key) for key in query_keys(query))
    return matcher, pairs


@lru_cache(maxsize=4096)
def _decision(entry: str, exclusion: str) -> Decision:
    if exclusion:
        fix = Fix("setting", f"change the `select` section of monkey {entry}", "monkeys.select")
        return Decision(NAME, allowed=False, reason=f"not selected by {entry}: {exclusion}", fix=fix)
    return Decision(NAME, allowed=True, reason=f"selected by {entry}")
