"""Choose the names under which releases are stored in the history.

Each release needs its own name, even if every pipeline run compares ``canary`` with ``stable``.
"""

import re
from collections.abc import Sequence

from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import MAX_NAME, quoted, suggest
from simian_army.core.util.values import Value
from simian_army.judge.losses.history import Entry, History
from simian_army.judge.words import release_text

ROLES = frozenset(
    {"new", "old", "canary", "stable", "primary", "baseline", "preview", "active", "blue", "green"}
    | {"before", "after", "current", "previous", "candidate", "control", "experiment"}
)
"""Words that describe a role in a rollout rather than a specific release.

Names such as ``web-canary`` and ``web-stable`` are reused in every rollout, so they cannot identify a release.
"""

AGAIN = (
    "these two releases have already been compared, so this result replaces the earlier one; if you are testing a "
    "new release, name it with --release NAME"
)

_WORD = re.compile(r"[a-z]+|[0-9]+")
_NUMBERED = re.compile(r"release-([0-9]{1,9})")


class Naming(Value):
    """User-supplied names for the new release, the previous release, and a release to use as a known-good baseline.

    Raises:
        UsageError: one of the names is invalid.
    """

    release: str | None = None
    previous: str | None = None
    good: str | None = None

    def __post_init__(self) -> None:
        for name in (self.release, self.previous, self.good):
            if name is not None and not (name.strip() and name.isprintable() and len(name) <= MAX_NAME):
                raise UsageError(f"{quoted(name)} is not a valid release name: use a version or commit, such as v2")


class Names(Value):
    """The names under which the new and old releases are saved in the comparison history.

    ``notes`` holds messages for the user, for example to explain that a name was generated automatically.
    """

    new: str
    old: str
    notes: tuple[str, ...] = ()


def name_releases(groups: tuple[str, str], naming: Naming, history: History, *, is_repeated: bool) -> Names:
    """Return the names under which the new and old releases are stored in the history.

    The names normally come from ``groups``, the values used to query each release's metrics, such as ``("v2", "v1")``.
    The user can override them with ``naming.release`` (new) and ``naming.previous`` (old).

    If ``naming.release`` is set, or ``groups`` has a generic value such as ``canary``, the old release is assumed by
    default to be the one that stayed deployed after the last comparison. If the new release has no name, one is
    generated, such as ``release-3``.

    Set ``is_repeated`` if the new release is the same one that the last comparison measured.
    """
    previous = naming.previous and _in_full(naming.previous, history.releases())
    is_new_a_role, is_old_a_role = _roles(groups)
    release = naming.release or (None if is_new_a_role else groups[0])
    if not (naming.release or is_new_a_role or is_old_a_role):
        new = groups[0]
        old = previous or groups[1]
        is_known = any((entry.new, entry.old) == (new, old) for entry in history.entries)
        return Names(new, old, (AGAIN,) if is_known else ())
    last = history.entries[-1] if history.entries else None
    # Flagger's hooks, for example, do not report whether a release was promoted, so assume that one that passed was.
    has_stayed = last is not None and (last.verdict == "pass" or last.new in (*history.good, previous))
    new = release or _numbered(history, last if is_repeated or not has_stayed else None)
    notes = () if release else (_why_numbered(groups[0], new, last, is_repeated=is_repeated),)
    if previous or last is None:
        return Names(new, previous or (f"before-{new}" if release else "release-0"), notes)
    if last.new == new:
        return Names(new, last.old, notes if naming.release or not release else (AGAIN,))
    if has_stayed:
        return Names(new, last.new, notes)
    rolled_back = (
        f"{last.new} did not pass, so it is assumed to have been rolled back; if it is still deployed, specify it "
        "with --previous"
    )
    return Names(new, last.old, (*notes, release_text(rolled_back)))


def find_good(name: str, groups: tuple[str, str], names: Names, history: History) -> str:
    """Return the stored name of the release that the user wants to mark as good.

    ``name`` is usually a release name, in full or shortened. It may also be one of the two names in ``groups``, which
    stand for the new and old releases in this comparison, such as ``("canary", "stable")``.

    Raises:
        UsageError: there is no such release.
    """
    known = [*dict.fromkeys([*history.releases(), names.old, names.new])]
    if (release := _in_full(name, known)) in known:
        return release
    if name in groups:
        return names.new if name == groups[0] else names.old
    hint = suggest(name, known) or f"the latest releases are {', '.join(known[-5:])}"
    raise UsageError(f"cannot mark {quoted(name)} as good: no such release; {hint}")


def has_role(groups: tuple[str, str]) -> bool:
    """Return True if either group is named after a rollout role, such as ``canary``, rather than a release."""
    return any(_roles(groups))


def _in_full(name: str, known: Sequence[str]) -> str:
    """Expand a shortened release name, such as an abbreviated commit hash, to its full name in ``known``.

    If there is no match, return ``name`` unchanged.
    """
    return name if name in known else next((each for each in reversed(known) if release_text(each) == name), name)


def _roles(groups: tuple[str, str]) -> tuple[bool, bool]:
    """Return whether each of the two names is a rollout role, such as ``canary``, rather than a release name.

    In a pair such as ``("web", "web-primary")``, both names count as roles: the name without a suffix refers to the
    canary.
    """
    new, old = ({*_WORD.findall(group.lower())} for group in groups)
    is_old_a_role = bool(ROLES & (old - new))
    return bool(ROLES & (new - old)) or (is_old_a_role and new < old), is_old_a_role


def _numbered(history: History, replaced: Entry | None) -> str:
    """Generate the next name in the sequence ``release-1``, ``release-2`` and so on, for a release that has no name.

    ``replaced`` is an earlier comparison that the current one supersedes, as when a failed rollout is retried. If the
    new release in that comparison had a generated name, that name is reused.
    """
    if replaced and _NUMBERED.fullmatch(replaced.new):
        return replaced.new
    numbers = [int(found[1]) for name in history.releases() if (found := _NUMBERED.fullmatch(name))]
    return f"release-{max(numbers, default=0) + 1}"


def _why_numbered(group: str, name: str, last: Entry | None, *, is_repeated: bool) -> str:
    again = ""
    if last and last.new == name:
        why = "used some of the same samples" if is_repeated else "did not pass"
        again = f"; this comparison replaces the previous one, which {why}"
    return (
        f"{group} is too generic to use as a release name, so the new release is stored as {name}{again}; to choose a "
        "name, use --release NAME"
    )
