"""Record why a fault could not be reverted, and suggest a kubectl command to repair the affected object."""

from simian_army.core.events.payloads.faults import EndData
from simian_army.core.model.entities import Evidence, Json
from simian_army.core.model.marks import LABEL, UNMARKED
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.printed_commands import is_kind, kubectl
from simian_army.core.util.values import Value


class RevertFailure(Value):
    """The reason why a fault could not be reverted.

    A fault may put its mark (a label and an annotation) on several objects. ``unmarked`` lists those that no longer
    have the mark.
    """

    reason: Reason
    unmarked: tuple[str, ...] = ()

    @classmethod
    def of(cls, evidence: Evidence) -> RevertFailure:
        """Build a ``RevertFailure`` from the result of an unsuccessful revert."""
        return cls(Reason(Code(evidence.code), evidence.detail), _unmarked(evidence.facts or {}))

    @classmethod
    def from_data(cls, data: EndData) -> RevertFailure:
        """Read a revert failure from a ``STUCK`` event's payload or from a watchdog record."""
        return cls(data.coded_detail, tuple(data.unmarked))

    def as_data(self) -> EndData:
        """Return the failure as event data, the inverse of ``from_data``."""
        return EndData(coded_detail=self.reason, unmarked=self.unmarked)

    def repair(self, kind: str, namespace: str, name: str) -> tuple[str, str]:
        """Return ``(instruction, kubectl command)`` for manually repairing an object after a failed revert.

        Both are empty if no repair is known. The command is built only from object and label names. It never includes
        the failure's message, which may contain untrusted text, or the object's field values, which may be secret.
        """
        # kubectl would read a value such as "pods,secrets" as several kinds.
        if not is_kind(kind):
            return "", ""
        option, scope = (" --namespace {}", [namespace]) if namespace else ("", [])
        if self.reason.code in (Code.LOST_MARK, Code.EFFECT_REMAINS):
            names = self.unmarked or name
            instruction = "Restore the fault's label so that the fault can be reverted"
            command = kubectl("label {} {} {}" + option, kind, names, f"{LABEL}=true", *scope)
        elif self.reason.code is Code.EDIT_CONFLICT:
            instruction = "To repair the object, manually undo the fault's changes"
            command = kubectl("edit {} {}" + option, kind, name, *scope)
        else:
            return "", ""
        return (instruction, command) if command else ("", "")


def _unmarked(facts: Json) -> tuple[str, ...]:
    names = facts.get(UNMARKED)
    return tuple(map(str, names)) if isinstance(names, list) else ()
