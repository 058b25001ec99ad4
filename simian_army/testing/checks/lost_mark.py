"""Check that a revert does not falsely report success if the fault's mark (annotation or tag) has been removed."""

from contextlib import suppress

from simian_army.testing.diff import changed_paths, path_text
from simian_army.testing.lifecycle import FaultHarness, Nonconformity


def check_mark_lost(harness: FaultHarness) -> None:
    """If the fault's annotation or tag is removed, the revert must either undo the fault or report failure."""
    left: list[str] = []
    with suppress(Exception):  # an exception is not a false success; other checks cover errors
        left = _left_after_success(harness)
    if left:
        raise Nonconformity(
            f"{harness.kind().name}: after the fault's annotation or tag was removed, revert() reported success even "
            f"though {', '.join(left[:5])}. revert() should undo the change, or return holds=False if it cannot "
            "confirm that the fault caused the change"
        )


def _left_after_success(harness: FaultHarness) -> list[str]:
    fault = harness.prepared()
    before = harness.world.look()
    mark = harness.mark(fault)
    harness.kind().inject(fault, mark)
    harness.world.strip(fault.target)
    if not harness.revert(fault, mark).holds:
        return []
    left = [f"{path_text(path)} was not restored" for path in changed_paths(before, harness.world.look())]
    return [*left, "observe() still reported the effect"] if harness.seen(fault).holds else left
