"""Find and revert leftover faults by scanning targets for marks.

A mark is a signed record, such as an annotation or tag, that an active fault leaves on its target. If a mark's
signature is invalid, the scan writes a warning and does not revert that fault.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress

from msgspec import field

from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.fault_events import fault_of, run_of
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Mark, Target
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.text import quoted
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.engine.record import mark_of
from simian_army.recovery.ledger_warnings import LedgerWarning
from simian_army.recovery.orphans import MARK, FaultStatus, OrphanedFault, Orphans, run_of_mark

type MarkedTarget = tuple[Target, Mark | None]
"""A target and its mark (the signed record of its active fault).

The mark is None if its signature is not valid for this fleet and target.
"""


class ScanStart(Value):
    """A snapshot of the known faults, taken when a recovery scan starts.

    - ``last_seq``: the sequence number of the ledger's last row.
    - ``known``: the (run ID, target ID) of each fault that this process is handling or that is active in the ledger.
    - ``scopes``: for each platform, the scopes (such as namespaces) to search in addition to the configured ones.
    """

    last_seq: int
    known: frozenset[tuple[str, str]]
    scopes: Mapping[str, Collection[str]] = field(default_factory=dict)


class MarkScan(Value):
    """Finds leftover faults by the marks (signed records) that they left on their targets.

    A mark is trusted only if it was signed with the configured key, for this fleet and for the target that carries it.
    """

    platforms: Mapping[str, Platform]
    orphans: Orphans

    def revert_orphans(self, start: ScanStart) -> int:
        """Revert leftover faults that the ledger does not list as active, and return how many were found.

        Each fault leaves a mark, such as an annotation or tag, on its target. This method searches every platform for
        those marks, and warns about any that are invalid.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        return sum(self._scan_platform(name, start) for name in self.platforms)

    def _scan_platform(self, name: str, start: ScanStart) -> int:
        marked_targets = self._marked_targets(name, start.scopes.get(name, ()))
        count = 0
        for target, mark in marked_targets:
            if mark is None:
                self._warn_of_false_mark(target, marked_targets, start)
            elif (mark.run, target.id) not in start.known:
                count += self._revert_if_orphan(target, mark, start)
        return count

    def _marked_targets(self, name: str, scopes: Collection[str]) -> Sequence[MarkedTarget]:
        """Return the platform's targets that carry a mark (a fault's signed record, such as an annotation).

        If the listing fails, write a warning and return the targets found so far.
        """
        marked_targets: list[MarkedTarget] = []
        warnings = self.orphans.warnings
        subject = f"the marks on {name}"
        try:
            for marked_target in self.platforms[name].marked(scopes):
                marked_targets.append(marked_target)  # noqa: PERF402 - extend() would lose those before an error
        except PlatformError as error:
            warnings.unreadable(subject, str(error))
        else:
            warnings.readable(subject)
        warnings.targets_listed()
        return marked_targets

    def _revert_if_orphan(self, target: Target, mark: Mark, start: ScanStart) -> bool:
        """Revert the fault recorded in ``mark``, unless the ledger shows that the fault is over or being handled."""
        history = self.orphans.history((mark.run, target.id), start.last_seq)
        if history.changing or history.status in (FaultStatus.OPEN, FaultStatus.CLOSED):
            return False
        run = run_of_mark(mark)
        if history.status is FaultStatus.REVERTED:
            self.orphans.warnings.write(_replayed(target, mark, run))
            return False
        why = f"the target has a fault annotation or tag from run {mark.run}, but that run is not in the ledger"
        if history.status is FaultStatus.UNPROVED:
            why = (
                f"run {mark.run} is recorded as {history.end_phase}, but its annotation or tag is on the target, so "
                "the fault probably took effect after the run ended"
            )
        fault = self.orphans.context.kinds.classify(Fault(mark.kind, target, undo=mark.undo))
        return self.orphans.revert(OrphanedFault(run, fault, mark, MARK, why), history)

    def _warn_of_false_mark(self, target: Target, marked_targets: Sequence[MarkedTarget], start: ScanStart) -> None:
        text = mark_text(target)
        if not text and target.id in {target_id for _, target_id in start.known}:
            return  # only the label is left, and the revert of the target's active fault will remove it
        origin = self._original_target(target, text, marked_targets) if text else ""
        self.orphans.warnings.write(_copied(target, text, origin) if origin else _forged(target, text))

    def _original_target(self, target: Target, text: str, marked_targets: Sequence[MarkedTarget]) -> str:
        """Given a fault mark that is not valid for ``target``, find the target that it may have been copied from.

        Return that target's name, or an empty string if none is found.
        """
        mark = marks.from_text(text)
        if mark is None:
            return ""
        for other_target, other_mark in marked_targets:
            if other_mark == mark:
                return str(other_target)
        for event in self.orphans.context.ledger.query(run=mark.run, phase=Phase.INTENDED):
            if event.target != target.id and self._was_signed_for(event, mark):
                intent = IntentData.of(event)
                return f"{intent.target_kind} {intent.name}"
        return ""

    def _was_signed_for(self, intent: AuditEvent, mark: Mark) -> bool:
        with suppress(KeyError, TypeError, ValueError, Refused):
            fault, deadline = fault_of(intent)
            return mark_of(self.orphans.context, run_of(intent), fault, deadline).mac == mark.mac
        return False


def mark_text(target: Target) -> str:
    """Return the raw, unverified text of a target's fault mark, from ``Target.facts`` or else from its labels."""
    text = target.facts.get("mark")
    if isinstance(text, str):
        return text
    return "\n".join(f"{key}={target.labels[key]}" for key in sorted(target.labels) if key.startswith(marks.ANNOTATION))


def describe_unverified(target: Target) -> str:
    """Name a target whose mark cannot be verified, and the fault that the mark claims to belong to."""
    mark = marks.from_text(mark_text(target))
    claim = f", from {marks.describe(mark)}" if mark else ""
    return (
        f"{target} has a mark that this configuration's key did not sign{claim}; revert it with the configuration that "
        f"injected it, or undo any changes yourself and remove {marks.LABEL} and {marks.ANNOTATION}"
    )


def scopes_by_platform(pairs: Iterable[tuple[str, str]]) -> dict[str, frozenset[str]]:
    """Group (platform, scope) pairs by platform. A scope is, for example, a Kubernetes namespace.

    Empty scopes are omitted, because targets without a scope, such as nodes, are always scanned.
    """
    scopes: dict[str, set[str]] = {}
    for platform, scope in pairs:
        scopes.setdefault(platform, set()).update({scope} - {""})
    return {platform: frozenset(names) for platform, names in scopes.items()}


def _replayed(target: Target, mark: Mark, run: Run) -> LedgerWarning:
    detail = (
        f"ignoring the fault annotation or tag on {target}, because the fault ({mark.kind}, run {mark.run}) "
        "was already reverted. The object was probably restored from an old copy. Check who restored it and what "
        f"else changed, then remove {marks.LABEL} and {marks.ANNOTATION}"
    )
    return LedgerWarning("replayed-mark", marks.to_text(mark), detail, target, run)


def _copied(target: Target, text: str, origin: str) -> LedgerWarning:
    detail = (
        f"{target} has a fault annotation or tag copied from {origin}; the copy is ignored. Check who copied it, then "
        f"remove {marks.LABEL} and {marks.ANNOTATION}"
    )
    return LedgerWarning("copied-mark", text, detail, target)


def _forged(target: Target, text: str) -> LedgerWarning:
    problem = "a fault annotation or tag with an invalid signature" if text else f"a stray {marks.LABEL} label"
    origin = ""
    if mark := marks.from_text(text):
        deadline = format_time(mark.deadline, TimeForm.DATE_MINUTE)
        fault = f"{quoted(mark.kind)} (fleet {quoted(mark.fleet)}, deadline {deadline})"
        origin = (
            f"The annotation or tag refers to the fault {fault}, and may have been left by a Simian Army installation "
            "with a different fleet key or fleet name. "
        )
    detail = (
        f"ignoring {problem} on {target}. {origin}Check the target, undo any changes manually, then remove "
        f"{marks.LABEL} and {marks.ANNOTATION}"
    )
    return LedgerWarning("forged-mark", text, detail, target)
