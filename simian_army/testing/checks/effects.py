"""Check that a fault changes only what it declares, and that its revert undoes those changes."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import COMPLETED, Evidence
from simian_army.core.util.errors import SimianError
from simian_army.testing.diff import changed_paths, path_text
from simian_army.testing.lifecycle import FaultHarness, expect, expect_unchanged


def check_prepare(harness: FaultHarness) -> None:
    """`prepare` and `observe` do not write to the platform."""
    fault = harness.fault()
    kind = harness.kind()
    before = harness.world.look()
    writes = harness.world.writes()
    fault = replace(fault, undo=kind.prepare(fault))
    expect(harness.world.writes() == writes, "prepare() must be read-only, but it wrote to the platform")
    kind.observe(fault)
    expect(harness.world.writes() == writes, "observe() must be read-only, but it wrote to the platform")
    expect_unchanged(before, harness.world.look(), "prepare()")


def check_write_ahead(harness: FaultHarness) -> None:
    """A new process can revert the fault from its stored undo data.

    The data is stored twice: as the JSON result of `prepare`, and in the target's mark (an annotation or tag). Each
    copy must be sufficient on its own.
    """
    for source in ("record", "mark"):
        fault = harness.prepared()
        before = harness.world.look()
        mark = harness.mark(fault)
        harness.kind().inject(fault, mark)
        expect(
            mark.run in harness.runs(),
            "inject() did not mark the target with an annotation or tag, so the fault would stay active after a crash",
        )
        found = harness.world.found(FaultOptions.of(harness.kind()).marked_kinds)
        genuine = [target.id for target, found_mark in found if found_mark is not None and found_mark.run == mark.run]
        expect(
            fault.target.id in genuine,
            "inject() did not mark the target with a correctly signed annotation or tag",
        )
        known = fault if source == "record" else replace(fault, params={}, undo=dict(mark.undo))
        harness.restored(known, mark, before, f"using only the {source}")


def check_restores(harness: FaultHarness) -> None:
    """`inject` makes a change, and the `restores` attribute lists each field changed on existing objects."""
    fault = harness.prepared()
    before = harness.world.look()
    harness.kind().inject(fault, harness.mark(fault))
    changed = changed_paths(before, harness.world.look())
    restores = harness.kind().restores
    # A fault that has already completed, such as a crash, may leave nothing to restore.
    expect(changed or harness.seen(fault).ending == COMPLETED, "inject() did not change anything")
    undeclared = [path for path in changed if path[0] in before and not _is_below(".".join(path[1:]), restores)]
    expect(
        not undeclared,
        f"inject() changed fields that `restores` does not declare: {', '.join(map(path_text, undeclared[:5]))}",
    )


def _is_below(path: str, parents: Sequence[str]) -> bool:
    return any(f"{path}.".startswith(f"{parent}.") for parent in parents)


def check_effect(harness: FaultHarness) -> None:
    """In every test case, `observe` reports the effect while the fault is active, and at no other time."""
    for variant in (harness, *harness.others):
        _check_effect_of(variant)


def _check_effect_of(harness: FaultHarness) -> None:
    fault = harness.prepared()
    kind = harness.kind()
    expect(not harness.seen(fault).holds, "observe() reported an effect before the fault was injected")
    mark = harness.mark(fault)
    kind.inject(fault, mark)
    result = harness.settled(lambda: kind.observe(fault))
    expect(result.holds, f"the fault was injected, but observe() reported no effect: {result.detail}")
    if kind.reversible:
        harness.revert(fault, mark)
        expect(not harness.seen(fault).holds, "observe() reported an effect after the fault was reverted")


def check_inject_twice(harness: FaultHarness) -> None:
    """A second `inject` has no further effect, and a single revert undoes both injections."""
    fault = harness.prepared()
    before = harness.world.look()
    kind = harness.kind()
    mark = harness.mark(fault)
    kind.inject(fault, mark)
    injected = harness.world.look()
    with suppress(SimianError):  # refusing the second inject is also acceptable
        kind.inject(fault, mark)
    expect_unchanged(injected, harness.world.look(), "a second inject() call")
    if kind.reversible:
        harness.restored(fault, mark, before, "injected twice")


def check_revert_twice(harness: FaultHarness) -> None:
    """A second `revert` succeeds and writes nothing."""
    fault, mark = harness.struck()
    harness.revert(fault, mark)
    after = harness.world.look()
    writes = harness.world.writes()
    result = harness.revert(fault, mark)
    expect(result.holds, f"a second revert failed: {result.detail}")
    expect(harness.world.writes() == writes, "a second revert wrote to the platform instead of being a no-op")
    expect_unchanged(after, harness.world.look(), "a second revert")


def check_revert_without_inject(harness: FaultHarness) -> None:
    """A `revert` without `inject` succeeds and writes nothing."""
    fault = harness.prepared()
    before = harness.world.look()
    writes = harness.world.writes()
    result = harness.revert(fault, harness.mark(fault))
    expect(result.holds, f"revert() failed for a fault that was never injected: {result.detail}")
    expect(harness.world.writes() == writes, "revert() wrote to the platform, although no fault was injected")
    expect_unchanged(before, harness.world.look(), "no fault was injected, but revert()")


def check_revert_many(harness: FaultHarness) -> None:
    """`revert_all` reverts several faults in one call, and returns evidence for each."""
    first = harness.fault()
    second = harness.fault()
    before = harness.world.look()
    kind = harness.kind()
    faults = [replace(fault, undo=kind.prepare(fault)) for fault in (first, second)]
    held = [(harness.written(fault), harness.mark(fault)) for fault in faults]
    for fault, (_, mark) in zip(faults, held, strict=True):
        kind.inject(fault, mark)
    results: list[Evidence] = []
    revert_many = FaultOptions.of(kind).revert_all
    assert revert_many  # noqa: S101 - this check only runs for kinds with revert_all

    def revert_all() -> Evidence:
        results[:] = revert_many(held)
        return _combine(results)

    combined = harness.settled(revert_all)
    expect(len(results) == len(held), f"revert_all() returned {len(results)} results for {len(held)} faults")
    expect(combined.holds, f"revert_all() failed: {combined.detail}")
    left = changed_paths(before, harness.world.look())
    expect(not left, f"revert_all() reported success, but did not restore {', '.join(map(path_text, left[:5]))}")
    expect(not harness.world.marks(), "revert_all() reported success, but left a fault's annotation or tag behind")


def _combine(results: Sequence[Evidence]) -> Evidence:
    """Merge several results into one that succeeds only if all of them succeeded.

    The merged result counts as in progress if some results are in progress and all the others succeeded.
    """
    failed = [result for result in results if not result.holds]
    under_way = bool(failed) and all(result.under_way for result in failed)
    return Evidence(not failed, "; ".join(result.detail for result in failed), under_way=under_way)
