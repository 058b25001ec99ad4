"""Read ``simian-army:`` as another spelling of ``simian-army/`` in the AWS tags that users set.

AWS rejects a ``/`` in the tags of an instance that exposes them in its metadata. Targets get their labels in the usual
spelling, so that guards and rules need to know only one.
"""

from collections.abc import Iterable, Mapping

from simian_army.core.model.entities import Target
from simian_army.core.util.values import replace

USES_COLON = "usesColon"
"""The key in ``Target.facts`` that is set if advice about the target should spell its tags with a colon."""

_SLASH = "simian-army/"
_COLON = "simian-army:"

_WRITTEN_BY_US = ("held", "fault", "fleet", "run", "deadline")
"""The marks. The IAM policy allows only their usual spelling, and a user's tag must not pass for one."""


def spellings(key: str) -> tuple[str, ...]:
    """Return each spelling of a tag's key, the usual one first."""
    prefix = key[: len(_SLASH)]
    name = key[len(_SLASH) :]
    is_set_by_users = prefix in (_SLASH, _COLON) and name.partition(".")[0] not in _WRITTEN_BY_US
    return (_SLASH + name, _COLON + name) if is_set_by_users else (key,)


def uses_colon(keys: Iterable[str]) -> bool:
    """Return True if any of these tag keys has the other spelling."""
    return any(key.startswith(_COLON) for key in keys)


def spelled_for(target: Target, key: str) -> str:
    """Return a tag's key as advice about this target should spell it."""
    return spellings(key)[-1] if target.facts.get(USES_COLON) else key


def usual_tags(tags: Mapping[str, str]) -> Mapping[str, str]:
    """Return the tags in the usual spelling. If two spellings disagree, the stricter value wins."""
    if not uses_colon(tags):
        return tags
    merged = dict[str, str]()
    for key, value in tags.items():
        usual, *others = spellings(key)
        values = [tags[each] for each in (usual, *others) if each in tags]
        merged |= _stricter(usual, *values) if len(set(values)) > 1 else {usual: value}
    return merged


def with_usual_tags(target: Target, *, needs_colon: bool = False) -> Target:
    """Return the target with its own and its parents' tags in the usual spelling.

    Advice about it uses the colon if any of those tags does, or if it ``needs_colon``.
    """
    tag_sets = [target.labels, *(level.labels or {} for level in target.levels)]
    if not (needs_colon or any(map(uses_colon, tag_sets))):
        return target
    levels = tuple(replace(level, labels=level.labels and usual_tags(level.labels)) for level in target.levels)
    return replace(target, labels=usual_tags(target.labels), levels=levels, facts={**target.facts, USES_COLON: True})


def _stricter(key: str, with_slash: str, with_colon: str) -> dict[str, str]:
    """Return the tags that stand for two different values of one key."""
    name = key.removeprefix(_SLASH).partition(".")[0]
    values = (with_slash, with_colon)
    if name in ("conformity", "exempt"):  # these tags can only skip checks
        return {}
    if name == "opt-out":
        return {key: with_colon if with_slash == "false" else with_slash}
    if name in ("calendar", "spare-on"):  # neither is stricter, so keep both: the opt-in guard denies a stray spelling
        return dict(zip(spellings(key), values, strict=True))
    if "disabled" in values:
        return {key: "disabled"}
    return {key: with_colon if with_slash == "enabled" else with_slash}
