"""Run the guards (safety checks) for a fault. If a guard raises an exception or times out, the fault is denied."""

from collections.abc import Callable, Collection, Iterator, Sequence
from datetime import datetime
from functools import partial
from typing import overload

from simian_army.core.model.entities import Decision, Fix
from simian_army.core.plugins.protocols import Guard, Scene
from simian_army.core.util.errors import PluginError
from simian_army.core.util.threads import Late, TimeLimited
from simian_army.core.util.values import Value, replace
from simian_army.engine.decisions.guard_options import FLAGS, GuardOptions, HistoryStart

MAX_REASON = 1000
"""The maximum length, in characters, of the reason in a third-party guard's decision.

Longer reasons are truncated.
"""


PLUGINS = "safety.guards"
"""The configuration key for third-party guards."""


class Guards(Sequence[Guard]):
    """The guards, in the order in which they are called. ``options`` holds the ``GuardOptions`` of each guard.

    Some subsets are precomputed from those options. ``early`` guards are called before targets are selected,
    ``when_recorded`` guards when a fault is written to the ledger, and ``while_held`` guards while it is active.
    ``temporary`` names the guards whose denials expire on their own, and ``annotations`` the keys that any guard reads.
    """

    def __init__(self, guards: Sequence[Guard] = ()) -> None:
        self._guards = tuple(guards)
        self.options = tuple(map(GuardOptions.of, self._guards))
        self.early = self._those_with("early")
        self.when_recorded = self._those_with("when_recorded")
        self.while_held = self._those_with("while_held")
        self.temporary = frozenset(guard.name for guard in self._those_with("temporary"))
        self.annotations = tuple(dict.fromkeys(key for options in self.options for key in options.annotations))

    def read_ahead(self) -> None:
        """Let each guard start prefetching any data that does not depend on the target."""
        for options in self.options:
            if options.read_ahead:
                options.read_ahead()

    def _those_with(self, flag: str) -> tuple[Guard, ...]:
        pairs = zip(self._guards, self.options, strict=True)
        return tuple(guard for guard, options in pairs if getattr(options, flag))

    @overload
    def __getitem__(self, index: int) -> Guard: ...

    @overload
    def __getitem__(self, index: slice) -> Sequence[Guard]: ...

    def __getitem__(self, index: int | slice) -> Guard | Sequence[Guard]:
        return self._guards[index]

    def __iter__(self) -> Iterator[Guard]:
        return iter(self._guards)

    def __len__(self) -> int:
        return len(self._guards)


def ask_guards(guards: Sequence[Guard], scene: Scene) -> tuple[Decision, ...]:
    """Return every guard's decision, in order.

    The remaining guards are still called after a denial, so that the ledger records every reason.
    """
    return tuple(ask_guard(guard, scene) for guard in guards)


def ask_guard(guard: Guard, scene: Scene) -> Decision:
    """Return a guard's decision. If the guard raises an exception or returns an invalid value, return a denial."""
    decision = _call_guard(guard, scene)
    if decision.allowed:
        return decision
    setting = GuardOptions.of(guard).setting
    return replace(decision, setting=setting) if setting else decision


def _call_guard(guard: Guard, scene: Scene) -> Decision:
    if scene.fault.is_test and GuardOptions.of(guard).faults_only:
        return Decision(
            guard.name, allowed=True, reason="not applicable: resilience tests do not disrupt existing pods"
        )
    try:
        decision = guard(scene)
    except Exception as error:  # noqa: BLE001 - a guard may raise anything, which denies the fault
        return Decision(guard.name, allowed=False, reason=f"guard failed: {type(error).__name__}: {error}")
    if isinstance(decision, Decision) and isinstance(decision.allowed, bool):
        return decision
    problem = "but `allowed` must be True or False" if isinstance(decision, Decision) else "which is not a Verdict"
    # Plug-in authors know the class by its public name.
    returned = repr(decision).replace("Decision(", "Verdict(", 1) if type(decision) is Decision else repr(decision)
    return Decision(guard.name, allowed=False, reason=f"guard failed: returned {returned}, {problem}")


def denials(decisions: Sequence[Decision]) -> tuple[Decision, ...]:
    """Return the decisions that are denials. One that replaces those of several guards is returned once."""
    return tuple({id(decision): decision for decision in decisions if not decision.allowed}.values())


class ThirdPartyGuard:
    """Runs a third-party guard in a thread with a time limit.

    Its decisions always carry its configured name, so that it cannot impersonate another guard.
    """

    def __init__(self, name: str, make: Callable[[], Guard], limit: float = 0) -> None:
        """Start a worker thread for the third-party guard, and call ``make`` in that thread to create the guard.

        Raises:
            PluginError: ``make`` did not return a guard, or took longer than ``limit`` seconds.
            Exception: any error from the guard's constructor.
        """
        self.name = name
        self._thread = TimeLimited(limit)
        self._guard = self._thread.do(make)
        self._history_error = ""
        self._looks_back_to: HistoryStart | None = None
        options = self._thread.do(self._read_options)
        self.early = options.early
        self.when_recorded = options.when_recorded
        self.while_held = options.while_held
        self.same_later = options.same_later
        self.temporary = options.temporary
        self.annotations = options.annotations

    def __call__(self, scene: Scene) -> Decision:
        """Return the guard's decision, or a denial if the guard fails or times out."""
        if self._history_error:
            return self._denial(self._history_error)
        try:
            return self._thread.do(partial(self._decision, scene))
        except Late as late:
            return self._denial(str(late), final=True)  # a hung guard cannot allow any other target either
        except Exception as error:  # noqa: BLE001 - a guard may raise anything, even an error that cannot be printed
            return self._denial(str(error) if isinstance(error, PluginError) else type(error).__name__)

    def looks_back_to(self, now: datetime) -> datetime:
        """Return the earliest time from which the plug-in needs the fault history.

        If the plug-in raises an error or times out, return ``now``, and deny all faults until a later call succeeds.
        """
        looks_back_to = self._looks_back_to
        if looks_back_to is None:
            return now
        try:
            since = self._thread.do(lambda: min(now, looks_back_to(now)))  # min() raises for a non-datetime
        except Exception as error:  # noqa: BLE001 - a third-party guard may raise anything
            self._history_error = f"cannot determine how much fault history the guard needs: {type(error).__name__}"
            return now
        self._history_error = ""
        return since

    def _read_options(self) -> GuardOptions:
        guard: object = self._guard
        if not callable(guard):
            raise PluginError("not a guard: expected a callable that takes a Scene")
        options = GuardOptions.of(guard)
        wrong = next((name for name in FLAGS if not isinstance(getattr(options, name), bool)), "")
        if wrong:
            raise PluginError(f"the guard's attribute `{wrong}` must be True or False")
        self._looks_back_to = options.looks_back_to
        return replace(options, annotations=_annotation_keys(options.annotations))

    def _decision(self, scene: Scene) -> Decision:
        decision = _call_guard(self._guard, scene)
        if type(decision) is not Decision or not isinstance(decision.reason, str):
            return self._denial("the plug-in did not return a valid Verdict")
        fix = decision.fix if _is_valid_fix(decision.fix) else None
        reason = decision.reason[:MAX_REASON]
        return Decision(self.name, decision.allowed is True, reason, final=decision.final is True, fix=fix, key=PLUGINS)

    def _denial(self, problem: str, *, final: bool = False) -> Decision:
        return Decision(self.name, allowed=False, reason=f"guard failed: {problem}", final=final)


def _annotation_keys(declared: object) -> tuple[str, ...]:
    """Return the keys in a plug-in's ``annotations``. A single string is one key, not a sequence of letters."""
    keys = [declared] if isinstance(declared, str) else declared or ()
    if not isinstance(keys, Collection) or not all(isinstance(key, str) for key in keys):
        raise PluginError("the guard's attribute `annotations` must list annotation keys, such as ['example.com/tier']")
    return tuple(keys)


def _is_valid_fix(fix: object) -> bool:
    """Return True if a plug-in's ``Fix`` is safe to print: its fields have valid types and lengths."""
    if type(fix) is not Fix or not isinstance(fix.place, tuple) or len(fix.place) != 2:
        return False
    if fix.kept:  # only the opt-in guard knows which faults a label turns off
        return False
    texts = (fix.change, fix.text, fix.key, fix.value or "", *fix.place)
    return all(isinstance(text, str) and len(text) <= MAX_REASON for text in texts)


class MissingGuard(Value):
    """A stand-in for a configured guard that cannot be loaded. It denies every fault."""

    name: str
    error: str

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault."""
        del scene
        return Decision(self.name, allowed=False, reason=f"this guard cannot be loaded: {self.error}", final=True)
