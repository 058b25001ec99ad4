"""Check that a revert preserves concurrent changes by other writers, and that forged marks are ignored."""

from dataclasses import dataclass, replace
from typing import Any

from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.marks import RETAINED
from simian_army.core.util.errors import SimianError, Unknown
from simian_army.testing.diff import FOREIGN_VALUE, changed_paths, fields_of, revert_errors
from simian_army.testing.lifecycle import FaultHarness, expect, expect_unchanged


def check_changed_meanwhile(harness: FaultHarness) -> None:
    """If another writer changes a field that the fault set, the revert keeps and reports that change.

    The revert must still remove the fault's mark.
    """
    fault, mark = harness.struck()
    usual_detail = harness.revert(fault, mark).detail
    held = _inject(harness)
    harness.world.change(held.fault.target, held.before)
    changed = harness.world.look()
    result = _revert(harness, held, "another writer changed the target during the fault")
    if _same_field_changed(held, changed):
        expect(
            result.detail != usual_detail,
            f"another writer changed the same field, but the revert did not report the conflict: {result.detail!r}",
        )


def check_gone_meanwhile(harness: FaultHarness) -> None:
    """The fault handles a target that is deleted before or after the injection.

    Injecting into a deleted target is refused. If the target is deleted while the fault is active, the revert succeeds,
    cleans up the fault's other objects, and does not touch a new object with the target's name.
    """
    if harness.kind().reversible:
        held = _inject(harness)
        harness.world.remove(held.fault.target)
        expect(not harness.seen(held.fault).holds, "the target was deleted, but observe() still reported the effect")
        _revert(harness, held, "the target was deleted")
    _expect_refused_when_gone(harness)


def _expect_refused_when_gone(harness: FaultHarness) -> None:
    fault = harness.prepared()
    harness.world.remove(fault.target)
    before = harness.world.look()
    refusal: SimianError | None = None
    try:
        harness.kind().prepare(fault)
        harness.kind().inject(fault, harness.mark(fault))
    except SimianError as error:
        refusal = error
    expect(refusal is not None, "the target was deleted, but neither prepare() nor inject() raised an error")
    expect(
        not isinstance(refusal, Unknown),
        f"the target was deleted, but inject() raised Unknown instead of Gone or Refused: {refusal}",
    )
    expect_unchanged(before, harness.world.look(), "the target was deleted, but inject()")
    harness.kind().observe(fault)


def check_mark_forged(harness: FaultHarness) -> None:
    """A mark with an invalid signature is ignored, and `inject` never overwrites an existing mark."""
    held = _inject(harness)
    harness.world.forge(held.fault.target, _forge(held.mark))
    _revert(harness, held, "the fault's annotation or tag was forged", unmarked=False)
    _expect_marks_kept(harness)


def _expect_marks_kept(harness: FaultHarness) -> None:
    """Check that ``inject`` does not overwrite a fault annotation or tag left on the target by another run.

    ``inject`` may either raise an error without changing anything, or succeed and preserve the existing annotation or
    tag.
    """
    fault = harness.fault()
    harness.world.forge(fault.target, _forge(replace(harness.mark(fault), undo={"stranger": 1})))
    before = harness.world.look()
    marks = list(harness.world.marks())
    try:
        fault = replace(fault, undo=harness.kind().prepare(fault))
        harness.kind().inject(fault, harness.mark(fault, "others2345"))
    except SimianError:
        expect_unchanged(
            before,
            harness.world.look(),
            "inject() correctly rejected a target that already had an active fault, but still",
        )
    kept = [mark for mark in harness.world.marks() if mark in marks]
    expect(kept == marks, "inject() overwrote the annotation or tag of another fault")


@dataclass(frozen=True, slots=True)
class _Held:
    """An injected fault, with snapshots of the test platform from before and after ``inject``."""

    fault: Fault
    mark: Mark
    before: Json
    injected: Json


def _inject(harness: FaultHarness) -> _Held:
    fault = harness.prepared()
    before = harness.world.look()
    mark = harness.mark(fault)
    harness.kind().inject(fault, mark)
    return _Held(fault, mark, before, harness.world.look())


def _revert(harness: FaultHarness, held: _Held, event: str, *, unmarked: bool = True) -> Evidence:
    """Revert the fault, and check that the revert undoes the fault's changes but preserves those of other writers.

    ``event`` describes what happened before the revert, for error messages. If ``unmarked`` is true, also check that
    the mark was removed.
    """
    changed = harness.world.look()
    result = harness.revert(held.fault, held.mark)
    expect(result.holds, f"after {event}, the revert failed: {result.detail}")
    # a backup outlives the fault if another writer's value has replaced the original
    retained = (result.facts or {}).get(RETAINED, ()) if _same_field_changed(held, changed) else ()
    after = {name: obj for name, obj in harness.world.look().items() if name in held.before or name not in retained}
    errors = revert_errors(held.before, held.injected, changed, after)
    expect(not errors, f"after {event}, the revert left incorrect values: {'; '.join(errors[:5])}")
    if unmarked:
        harness.unmarked(held.mark, f"after {event}, the revert reported success")
    return result


def _same_field_changed(held: _Held, changed: Json) -> bool:
    """Return whether another writer changed a field that the fault had changed."""
    injected_fields = fields_of(held.injected)
    changed_fields = fields_of(changed)
    return any(
        injected_fields.get(path) != changed_fields.get(path) for path in changed_paths(held.before, held.injected)
    )


def _forge(mark: Mark) -> Mark:
    """Return a forged copy of ``mark``, with altered undo data and an invalid signature."""
    return replace(mark, undo=_change_values(dict(mark.undo)), mac=mark.mac[::-1])


def _change_values(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _change_values(item) for key, item in value.items()}
    if isinstance(value, bool) or value is None:
        return not value
    if isinstance(value, int):
        return value + 7
    return [_change_values(item) for item in value] if isinstance(value, list) else FOREIGN_VALUE
