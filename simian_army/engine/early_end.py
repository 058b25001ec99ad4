"""Detect when an active fault must end before its deadline.

This happens if faults are halted, if the target is no longer opted in, or if the agent process was paused.
"""

import threading
from collections import defaultdict
from collections.abc import Callable, Iterable

from msgspec import Struct, field

from simian_army.core.events.backends import HaltState, HaltSwitch
from simian_army.core.events.event import HeldFault
from simian_army.core.events.ledger_outage import MAX_OUTAGE
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.waivers import waiving
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import SimianError
from simian_army.core.util.log import warn
from simian_army.core.util.values import replace
from simian_army.engine.callers import reread_callers
from simian_army.engine.check import allows_fault, check_namespace, find_reach, scopes_of
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.guards import ask_guards, denials
from simian_army.engine.open_fault import MAX_UNCHECKED, OpenFault
from simian_army.engine.partial_drains import after_evictions

MAX_HALT_UNKNOWN = MAX_OUTAGE
"""If the halt state cannot be read for this many seconds, all active faults are reverted, since a halt may be set."""

CONFIRM_EVERY = 10.0
"""Seconds between calls to a fault kind's ``confirm`` method while its fault is active.

The calls act as a heartbeat: a proxy pod ends its fault after 60 s without one, so a few of them may fail.
"""


class HaltCheck(Struct):
    """Tracks which halts (emergency stops) apply to the tracked faults. Call ``update`` to refresh it."""

    halts: HaltSwitch
    _states: dict[str, HaltState] = field(default_factory=dict)

    def update(self, targets: Iterable[Target]) -> None:
        """Refresh the halts (emergency stops) that apply to these targets.

        This method never blocks: it uses the most recently read state of each halt.
        """
        self.halts.refresh()
        scopes: defaultdict[str, set[str]] = defaultdict(set)
        for target in targets:
            scopes[target.platform].add(target.scope)
        self._states = {
            platform: self.halts.last_read(platform, names - {""}, MAX_HALT_UNKNOWN)
            for platform, names in scopes.items()
        }

    def reason(self, target: Target) -> Reason:
        """Return a ``Reason`` that describes the halt (emergency stop) affecting this target, or ``NO_REASON``."""
        state = self._states.get(target.platform)
        halt = state.halt_for(target.scope) if state else None
        if halt is None:
            return NO_REASON
        if halt.doubt:
            return Reason(Code.HALT_UNKNOWN, f"{halt}, for {MAX_HALT_UNKNOWN:g} s")
        return Reason(Code.HALTED, str(halt), scope=halt.scope)


def objection_to(
    context: CheckContext, monkey_of_step: Callable[[str, str], ConfiguredMonkey | None], held: HeldFault
) -> Reason:
    """Return why an active fault must end, or an empty reason if it may continue.

    The fault must end if a guard now denies it, or if its monkey was removed from the configuration. Game day steps
    create their own monkeys, which ``monkey_of_step`` looks up by monkey name and fault kind.

    Raises:
        PlatformError: the platform could not be read.
    """
    name = held.run.entry
    monkey = context.monkeys.get(name) or monkey_of_step(name, held.fault.kind)
    if monkey is None:
        return Reason(Code.DENIED, f"monkey {name} is no longer in the configuration")
    monkey = replace(monkey, only_in=held.run.only_in)
    return consent_objection(context, monkey, held)


def has_opted_in(
    context: CheckContext, monkey_of_step: Callable[[str, str], ConfiguredMonkey | None], held: HeldFault, other: Target
) -> bool:
    """Return True if ``other``, such as a pod that calls the fault's target, has also opted in to this fault.

    This runs the ``opt-in`` guard as if ``other`` were the fault's target.
    """
    monkey = context.monkeys.get(held.run.entry) or monkey_of_step(held.run.entry, held.fault.kind)
    return monkey is not None and allows_fault(context, monkey, held.fault, other)


def consent_objection(context: CheckContext, monkey: ConfiguredMonkey, held: HeldFault) -> Reason:
    """Check whether the guards still allow an active fault.

    Return the reason why the fault must end, or ``NO_REASON`` if it may continue.

    Raises:
        PlatformError: the platform could not be read.
    """
    fault = held.fault
    ends_because = context.kinds.options[fault.kind].ends_because
    # Run the fault kind's own check first, because it may report an outage that would make the reads below fail.
    if ends_because and (reason := ends_because(fault)):
        return Reason(Code.DENIED, reason)
    target = monkey.platform.read(fault.target)
    if target is None:
        return Reason(Code.DENIED, "the target no longer exists")

    callers = reread_callers(monkey, fault)
    fault = replace(fault, target=target)
    reach = find_reach(context, monkey, fault)
    now = context.clock.now()
    scene = Scene(
        now=now,
        fleet=context.fleet,
        use=monkey.use,
        entry=monkey.name,
        fault=fault,
        blast_radius=reach,
        dry_run=False,
        held=True,
        callers=callers,
        waived=held.waived,
        injected_at=held.injected_at,
        by_hand=monkey.by_hand,
    )
    if context.kinds.options[fault.kind].leaves_pods(fault):
        scene = after_evictions(scene)
    scopes = scene.partial.namespaces if scene.partial else scopes_of(fault, reach, callers)
    scene = replace(scene, scope_halts=context.halts.last_read(target.platform, scopes).scope_halts)
    denied = denials((*ask_guards(context.guards.while_held, scene), *check_namespace(monkey, scene)))
    if not denied:
        return NO_REASON

    text = "; ".join(f"{denial.guard}: {explain(denial)}" for denial in denied)
    for denial in denied:  # a halt takes precedence over the other denials
        if denial.code in (Code.HALTED, Code.HALT_UNKNOWN):
            return Reason(Code.HALTED, text, scope=denial.scope)
    return Reason(Code.DENIED, text)


def check_consent(open_fault: OpenFault, objection: Callable[[HeldFault], Reason]) -> Reason:
    """Recheck an active fault. Return the reason why it must end, or ``NO_REASON`` if it may continue.

    The ``objection`` callback performs the check. If it raises a ``SimianError``, the fault continues until the next
    check. Any other exception ends the fault.
    """
    try:
        reason = objection(open_fault.held)
    except SimianError as error:
        open_fault.problem = str(error)  # retried soon; `unchecked_since` limits for how long
        return NO_REASON
    except Exception as error:  # noqa: BLE001 - a third party's guard may raise anything, which ends the fault
        return Reason(
            Code.CONSENT_UNCHECKED,
            f"could not check whether the target is still opted in: {type(error).__name__}: {error}",
        )
    open_fault.unchecked_since = None
    open_fault.problem = ""
    return reason


class ConsentCheck(Struct):
    """Rechecks that each active fault is still allowed, for example that its target has not opted out.

    After each successful check, the fault's plug-in receives a heartbeat through its ``confirm`` method. ``lock``
    protects the state of the active faults.
    """

    context: CheckContext
    lock: threading.RLock

    def may_go_on(self, open_fault: OpenFault, objection: Callable[[HeldFault], Reason]) -> bool:
        """Return whether an active fault may continue.

        The ``objection`` callback returns a reason if the fault must end. That reason is stored in the fault's
        ``end_reason``.
        """
        if open_fault.end_reason:  # decided while this check waited for a thread
            return False
        reason = check_consent(open_fault, objection)
        with self.lock:
            open_fault.end(reason)
        if open_fault.end_reason:
            return False
        # Confirm only after a successful check: a fault whose consent is unknown must not be extended.
        if open_fault.unchecked_since is None:
            self._confirm(open_fault)
        return True

    def _confirm(self, open_fault: OpenFault) -> None:
        fault = open_fault.held.fault
        now = self.context.clock.monotonic()
        confirm = self.context.kinds.options[fault.kind].confirm
        if confirm is None or now < open_fault.next_confirm:
            return
        open_fault.next_confirm = now + CONFIRM_EVERY
        try:
            with waiving(open_fault.held.waived, open_fault.held.injected_at):
                confirm(fault)
        except Exception as error:  # noqa: BLE001 - a fault kind may raise anything, and this alone must end no fault
            warn("unconfirmed", target=str(fault.target), why=f"{type(error).__name__}: {error}")


class SleepDetector(Struct):
    """Detects that this process was paused, for example by SIGSTOP or a frozen container.

    Active faults go unchecked during a pause, and the watchdog may revert them. The detector uses the monotonic clock,
    so that a change to the system time is not mistaken for a pause.

    It cannot detect that the whole machine was suspended, since that stops the monotonic clock too. The leader lease
    covers that case, because its expiry is also checked against the wall clock.
    """

    clock: Clock
    _last: float = 0.0

    def __post_init__(self) -> None:
        self._last = self.clock.monotonic()

    def slept(self) -> Reason:
        """Check whether the process was paused, judging by the time since the previous call.

        If it was, return the reason for ending all active faults. Otherwise, return ``NO_REASON``.
        """
        now = self.clock.monotonic()
        elapsed = now - self._last
        self._last = now
        if elapsed < MAX_UNCHECKED:
            return NO_REASON
        text = f"the agent was unresponsive for {elapsed:.0f} s, so the safety checks did not run"
        return Reason(Code.CONSENT_UNCHECKED, text)
