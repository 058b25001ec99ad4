"""Match names, such as those of namespaces and owners, against patterns like ``shop-*`` and ``!shop-test``."""

from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase

from simian_army.core.util.values import Value

_WILDCARDS = frozenset("*?[")
_ANY = ((), ("*",))


class Scopes(Value):
    """A filter that allows a scope, such as a namespace, only if every pattern list allows its name.

    A list allows a name that matches one of the list's patterns and is not excluded by a ``!pattern``. A list with only
    exclusions allows all other names.
    """

    lists: tuple[tuple[str, ...], ...]

    def __contains__(self, name: str) -> bool:
        """Return True if the patterns allow ``name``, which is a scope such as a namespace."""
        return all(matches_patterns(name, patterns) for patterns in self.lists if patterns not in _ANY)

    def exact(self) -> tuple[str, ...] | None:
        """Return the allowed scopes (such as namespaces) in sorted order, if the patterns name them without wildcards.

        Return None if the set is open-ended, for example if the only pattern is ``shop-*``.
        """
        for number, patterns in enumerate(self.lists):
            included = _included(patterns)
            if included and _WILDCARDS.isdisjoint("".join(included)):
                # Matching each name against the list that it came from would take quadratic time.
                exclusions = tuple(pattern for pattern in patterns if pattern.startswith("!"))
                rest = Scopes((exclusions, *self.lists[:number], *self.lists[number + 1 :]))
                return tuple(sorted(rest.among(included)))
        return None

    def among(self, names: Iterable[str]) -> frozenset[str]:
        """Return only the names that the patterns allow."""
        return frozenset(name for name in set(names) if name in self)


def matches_patterns(name: str, patterns: Sequence[str]) -> bool:
    """Return True if the name matches one of the patterns and none of the ``!`` exclusions.

    If the list contains only exclusions, every name that is not excluded matches.
    """
    included = _included(patterns)
    if any(fnmatchcase(name, pattern[1:]) for pattern in patterns if pattern.startswith("!")):
        return False
    return not included or any(fnmatchcase(name, pattern) for pattern in included)


def _included(patterns: Sequence[str]) -> list[str]:
    return [pattern for pattern in patterns if not pattern.startswith("!")]


def is_any_of(owners: Iterable[str], patterns: Sequence[str]) -> bool:
    """Return True if any of these owners matches the patterns, such as ``team-*``."""
    return any(matches_patterns(owner, patterns) for owner in owners)
