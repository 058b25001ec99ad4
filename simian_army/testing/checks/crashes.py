"""Simulate a crash or a lost response at every platform call, and check that the fault can still be reverted."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from itertools import count, takewhile

from simian_army.core.model.entities import Evidence
from simian_army.core.util.errors import NOTHING_CHANGED, SimianError
from simian_army.testing.diff import changed_paths, path_text, revert_errors
from simian_army.testing.lifecycle import FaultHarness, Nonconformity, expect
from simian_army.testing.port_failures import CallWatcher, Failure, ProcessDied, TooManyCalls

type _Scenario = Callable[[FaultHarness, CallWatcher], None]


def check_crash_points(harness: FaultHarness) -> None:
    """If the process crashes partway through `inject` or `revert`, the fault's mark still identifies any changes left
    behind, and the next revert undoes them.
    """
    # dying after each call also covers dying before the next
    _fail_at_each_call(harness, _die_while_injecting, Failure.PROCESS_DIES)
    if harness.kind().reversible:
        _fail_at_each_call(harness, _die_while_reverting, Failure.PROCESS_DIES)


def check_timeouts(harness: FaultHarness) -> None:
    """The fault handles a timeout or an outage during any call to the platform.

    The fault must raise only `simian_army` errors, must not retry forever, and must still be revertible afterwards. It
    may raise `Refused`, `Conflict`, `Gone` or `Forbidden` only if nothing was changed.
    """
    _time_out_at_each_call(harness, _lose_answer_while_preparing)
    _time_out_at_each_call(harness, _lose_answer_while_observing)
    _time_out_at_each_call(harness, _lose_answer_while_injecting)
    if harness.kind().reversible:
        _time_out_at_each_call(harness, _lose_answer_while_reverting)


def _time_out_at_each_call(harness: FaultHarness, scenario: _Scenario) -> None:
    """Simulate each kind of timeout at each call, except where it would only repeat the previous run."""
    for lost in _fail_at_each_call(harness, scenario, Failure.ANSWER_LOST):
        # Without a response, a read looks the same whether or not it reached the platform.
        unreachable = lost if lost.has_lost_a_read else _fail_at(harness, scenario, Failure.UNREACHABLE, lost.at)
        has_later_calls = len(unreachable.calls) > lost.at + 1
        if has_later_calls:
            _fail_at(harness, scenario, Failure.UNREACHABLE_FROM_NOW_ON, lost.at)


def _fail_at_each_call(harness: FaultHarness, scenario: _Scenario, failure: Failure) -> list[CallWatcher]:
    """Run the scenario repeatedly, simulating the failure at each platform call in turn."""
    runs = (_fail_at(harness, scenario, failure, at) for at in count())
    return list(takewhile(lambda watcher: watcher.at < len(watcher.calls), runs))


def _fail_at(harness: FaultHarness, scenario: _Scenario, failure: Failure, at: int) -> CallWatcher:
    watcher = replace(harness.probe(), failure=failure, at=at)
    scenario(harness, watcher)
    harness.clear()
    return watcher


def _die_while_injecting(harness: FaultHarness, watcher: CallWatcher) -> None:
    fault = harness.prepared()
    before = harness.world.look()
    mark = harness.mark(fault)
    with suppress(ProcessDied):
        harness.kind(watcher).inject(fault, mark)
    when = f"while injecting, {_failed_call(watcher)}"
    if not harness.kind().reversible:
        result = harness.revert(fault, mark)
        expect(result.holds, f"{when}: the revert failed: {result.detail}")
        return
    changed = [path for path in changed_paths(before, harness.world.look()) if path[0] in before]
    expect(
        not changed or mark.run in harness.runs(),
        f"{when}: {', '.join(map(path_text, changed[:3]))} changed, but there is no fault mark (annotation or tag); "
        "write the mark before the change, or in the same request",
    )
    harness.restored(fault, mark, before, when)


def _die_while_reverting(harness: FaultHarness, watcher: CallWatcher) -> None:
    fault = harness.prepared()
    before = harness.world.look()
    mark = harness.mark(fault)
    harness.kind().inject(fault, mark)
    with suppress(ProcessDied):
        harness.kind(watcher).revert(harness.written(fault), mark)
    harness.restored(fault, mark, before, f"while reverting, {_failed_call(watcher)}")


def _lose_answer_while_preparing(harness: FaultHarness, watcher: CallWatcher) -> None:
    fault = harness.fault()
    writes = harness.world.writes()
    kind = harness.kind(watcher)
    _result_or_error(lambda: kind.prepare(fault), "preparing", watcher)
    expect(
        harness.world.writes() == writes,
        f"prepare() must be read-only, but wrote to the platform after {_failed_call(watcher)}",
    )


def _lose_answer_while_observing(harness: FaultHarness, watcher: CallWatcher) -> None:
    fault = harness.prepared()
    kind = harness.kind(watcher)
    result = _result_or_error(lambda: kind.observe(fault), "observing", watcher)
    call_failed = len(watcher.calls) > watcher.at
    guessed = call_failed and isinstance(result, Evidence) and result.holds
    expect(
        not guessed,
        f"after {_failed_call(watcher)}, observe() reported an effect even though the fault was never injected",
    )


def _lose_answer_while_injecting(harness: FaultHarness, watcher: CallWatcher) -> None:
    fault = harness.prepared()
    before = harness.world.look()
    mark = harness.mark(fault)
    kind = harness.kind(watcher)
    result = _result_or_error(lambda: kind.inject(fault, mark), "injecting", watcher)
    when = f"while injecting, {_failed_call(watcher)}"
    if isinstance(result, NOTHING_CHANGED):
        changes = revert_errors(before, before, before, harness.world.look())
        changes += ["the fault's annotation or tag was written"] if mark.run in harness.runs() else []
        refusal = f"{type(result).__name__} ({result})"
        expect(
            not changes,
            f"{when}: inject() raised {refusal}. This exception is allowed only if nothing has changed, but the check "
            f"found these changes: {'; '.join(changes[:3])}",
        )
    if kind.reversible:
        harness.restored(fault, mark, before, when)


def _lose_answer_while_reverting(harness: FaultHarness, watcher: CallWatcher) -> None:
    fault = harness.prepared()
    before = harness.world.look()
    mark = harness.mark(fault)
    harness.kind().inject(fault, mark)
    kind = harness.kind(watcher)
    recorded = harness.written(fault)
    result = _result_or_error(lambda: kind.revert(recorded, mark), "reverting", watcher)
    when = f"while reverting, {_failed_call(watcher)}"
    if isinstance(result, Evidence) and result.holds:
        harness.check_restored(mark, before, when)
    harness.restored(fault, mark, before, f"{when}; on the next attempt")


def _result_or_error(method: Callable[[], object], doing: str, watcher: CallWatcher) -> object:
    """Return the method's result, or the SimianError that it raises.

    Raises:
        Nonconformity: the method raises any other exception, or keeps retrying until it has made more than
            ``MAX_CALLS`` calls to the platform.
    """
    try:
        return method()
    except SimianError as error:
        return error
    except TooManyCalls:
        raise Nonconformity(
            f"while {doing}, {_failed_call(watcher)}: the plug-in kept retrying until it exceeded the call limit"
        ) from None
    except Exception as error:  # a fault kind may raise anything
        message = f"the plug-in raised {type(error).__name__} ({error}), which is not a SimianError"
        raise Nonconformity(f"while {doing}, {_failed_call(watcher)}: {message}") from error


def _failed_call(watcher: CallWatcher) -> str:
    name = f" ({watcher.calls[watcher.at]})" if len(watcher.calls) > watcher.at >= 0 else ""
    return f"call {watcher.at + 1}{name} {watcher.failure}"
