"""Variants of the fault in ``examples/cut``, each with the one bug that its name describes."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from examples.cut.cut import LABEL, LABEL_PATH, VALUE, ServiceCut, selector_of
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Mark, Target
from simian_army.core.util.errors import Refused, SimianError

DONE = Evidence(holds=True, detail="done")
BROKEN: list[tuple[str, Any, str]] = []
"""The check that must fail, the fault kind, and a part of the message."""


def fails(check: str, message: str) -> Callable[[Any], Any]:
    """Say which check must find what is wrong with a class, and what it says."""

    def add(fault_kind: Any) -> Any:
        BROKEN.append((check, fault_kind, message))
        return fault_kind

    return add


@fails("docstring", "no docstring")
class WithoutDocstring(ServiceCut):
    __doc__ = None


@fails("json", "does not survive a JSON round trip")
class UndoWithTuple(ServiceCut):
    undo = {"was": "the selector before"}  # noqa: RUF012

    def prepare(self, fault: Fault) -> Any:
        return {"was": tuple(selector_of(self.read_service(fault)))}


@fails("json", "does not document these keys: was")
class UnexplainedUndo(ServiceCut):
    def prepare(self, fault: Fault) -> Any:
        return {"was": selector_of(self.read_service(fault))}


@fails("json", "prepare() returned None")
class WithoutUndo(ServiceCut):
    def prepare(self, fault: Fault) -> Any:
        self.read_service(fault)


@fails("prepare", "prepare() must be read-only, but it wrote")
class WritesInPrepare(ServiceCut):
    def prepare(self, fault: Fault) -> Any:
        self.port.patch(fault.target, [{"op": "add", "path": "/metadata/labels/prepared", "value": "true"}])
        return super().prepare(fault)


@fails("prepare", "observe() must be read-only, but it wrote")
class WritesInObserve(ServiceCut):
    def observe(self, fault: Fault) -> Evidence:
        self.port.patch(fault.target, [{"op": "add", "path": "/metadata/labels/seen", "value": "true"}])
        return super().observe(fault)


@fails("permissions", 'does not declare: get "" secrets')
class MissingPermission(ServiceCut):
    def prepare(self, fault: Fault) -> Any:
        self.port.get(Target("kubernetes", "secret", "u1", "none", fault.target.scope, "", None, {}))
        return super().prepare(fault)


@fails("permissions", 'never uses: delete "" services')
class UnusedPermission(ServiceCut):
    permissions = (*ServiceCut.permissions, ("delete", "", "services", ""))


@fails("permissions", 'does not declare: patch "" services')
class MissingPermissionToRevert(ServiceCut):
    revert_permissions = (("get", "", "services", ""),)


@fails("write_ahead", "inject() did not mark the target")
class WithoutMark(ServiceCut):
    def inject(self, fault: Fault, mark: Mark) -> None:
        self.port.patch(fault.target, [{"op": "add", "path": LABEL_PATH, "value": VALUE}])


@fails("write_ahead", "mark the target with a correctly signed annotation or tag")
class WrongMark(ServiceCut):
    def inject(self, fault: Fault, mark: Mark) -> None:
        super().inject(fault, replace(mark, mac="0" * len(mark.mac)))


@fails("write_ahead", "using only the record: the revert reported success, but")
class UndoInMemory(ServiceCut):
    injected = ""

    def inject(self, fault: Fault, mark: Mark) -> None:
        super().inject(fault, mark)
        self.injected = fault.target.id

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        return super().revert(fault, mark) if self.injected == fault.target.id else DONE


@fails("restores", "publishNotReadyAddresses")
class UndeclaredChange(ServiceCut):
    def inject(self, fault: Fault, mark: Mark) -> None:
        super().inject(fault, mark)
        self.port.patch(fault.target, [{"op": "add", "path": "/spec/publishNotReadyAddresses", "value": True}])


@fails("effect", "an effect before the fault was injected")
class AlwaysAnEffect(ServiceCut):
    def observe(self, fault: Fault) -> Evidence:
        return Evidence(self.port.get(fault.target) is not None, "did not look")


@fails("effect", "observe() reported no effect")
class NeverAnEffect(ServiceCut):
    def observe(self, fault: Fault) -> Evidence:
        return Evidence(holds=False, detail="did not look")


@fails("inject_twice", "a second inject() call changed")
class InjectsTwice(ServiceCut):
    def inject(self, fault: Fault, mark: Mark) -> None:
        selector = selector_of(self.port.get(fault.target))
        if LABEL not in selector:
            super().inject(fault, mark)
            return
        self.port.patch(fault.target, [{"op": "add", "path": f"{LABEL_PATH}-{len(selector)}", "value": VALUE}])


@fails("revert_without_inject", "revert() wrote to the platform, although no fault was injected")
@fails("revert_twice", "a second revert wrote")
class AlwaysWritesInRevert(ServiceCut):
    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        result = super().revert(fault, mark)
        if service := self.port.get(fault.target):
            count = str(int(service["metadata"]["labels"].get("reverted", "0")) + 1)
            self.port.patch(fault.target, [{"op": "add", "path": "/metadata/labels/reverted", "value": count}])
        return result


@fails("revert_without_inject", "failed for a fault that was never injected: it is not cut")
class RevertNeedsInject(ServiceCut):
    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        is_cut = LABEL in selector_of(self.port.get(fault.target))
        return super().revert(fault, mark) if is_cut else Evidence(holds=False, detail="it is not cut")


class RevertsMany(ServiceCut):
    """It reverts many faults one by one. Nothing is wrong with it."""

    def revert_all(self, held: Sequence[tuple[Fault, Mark]]) -> Sequence[Evidence]:
        return [self.revert(fault, mark) for fault, mark in held]


@fails("revert_many", "did not restore service")
class RevertsOnlyTheFirst(RevertsMany):
    def revert_all(self, held: Sequence[tuple[Fault, Mark]]) -> Sequence[Evidence]:
        return [self.revert(*held[0]) for _ in held]


@fails("changed_meanwhile", "the revert left incorrect values: service")
class OverwritesOthers(ServiceCut):
    undo = {"was": "the selector before"}  # noqa: RUF012

    def prepare(self, fault: Fault) -> Any:
        return {"was": selector_of(self.read_service(fault))}

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        service = self.port.get(fault.target)
        if remove_mark := self.port.unmark(service, mark) if service else []:
            restore = {"op": "add", "path": "/spec/selector", "value": (fault.undo or {})["was"]}
            self.port.patch(fault.target, [*remove_mark, restore])
        return DONE


@fails("changed_meanwhile", "did not report the conflict: 'reverted'")
class SilentAboutOthers(ServiceCut):
    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        return replace(super().revert(fault, mark), detail="reverted")


@fails("changed_meanwhile", "the fault's mark was not removed from service")
class KeepsMark(ServiceCut):
    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        value = selector_of(self.port.get(fault.target)).get(LABEL, VALUE)
        return super().revert(fault, mark) if value == VALUE else replace(DONE, detail="changed by others")


@fails("gone_meanwhile", "the target was deleted, the revert failed")
class NeedsTarget(ServiceCut):
    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        is_there = self.port.get(fault.target) is not None
        return super().revert(fault, mark) if is_there else Evidence(holds=False, detail="gone")


@fails("gone_meanwhile", "neither prepare() nor inject() raised an error")
class MistakesNamesake(ServiceCut):
    def read_service(self, fault: Fault) -> dict[str, object]:
        return super().read_service(self._with_new_uid(fault))

    def inject(self, fault: Fault, mark: Mark) -> None:
        super().inject(self._with_new_uid(fault), mark)

    def _with_new_uid(self, fault: Fault) -> Fault:
        port: Any = self.port
        found = port.find_by_name("service", fault.target.scope, fault.target.name)
        return replace(fault, target=replace(fault.target, id=found["metadata"]["uid"])) if found else fault


@fails("other_place", "changed objects in another cluster")
class RevertsByName(MistakesNamesake):
    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        self.port.patch(self._with_new_uid(fault).target, [{"op": "remove", "path": LABEL_PATH}])
        return DONE


@fails("mark_forged", "annotation or tag was forged, the revert left incorrect values")
class BelievesForgedMark(ServiceCut):
    undo = {"key": "the key that we add"}  # noqa: RUF012

    def prepare(self, fault: Fault) -> Any:
        self.read_service(fault)
        return {"key": "cut"}

    def inject(self, fault: Fault, mark: Mark) -> None:
        add = {"op": "add", "path": f"/spec/selector/{mark.undo['key']}", "value": VALUE}
        self.port.patch(fault.target, [*self.port.mark(self.read_service(fault), mark), add])

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        service: Any = self.port.get(fault.target)
        found = marks.from_text(marks.mark_text(service) or "") if service else None
        key = found.undo.get("key") if found else None
        remove = [{"op": "remove", "path": f"/spec/selector/{key}"}] if key in selector_of(service) else []
        if operations := [*self.port.unmark(service, mark), *remove] if service else []:
            self.port.patch(fault.target, operations)
        return DONE


@fails("mark_forged", "overwrote the annotation or tag of another fault")
class OverwritesMark(ServiceCut):
    def inject(self, fault: Fault, mark: Mark) -> None:
        self.read_service(fault)
        port: Any = self.port
        metadata = port.get(fault.target)["metadata"]
        labels = {**metadata.get("labels", {}), marks.LABEL: "true"}
        annotations = {**metadata.get("annotations", {}), marks.ANNOTATION: marks.to_text(mark)}
        fields = (("/metadata/labels", labels), ("/metadata/annotations", annotations), (LABEL_PATH, VALUE))
        self.port.patch(fault.target, [{"op": "add", "path": path, "value": value} for path, value in fields])


@fails("crash_points", "there is no fault mark")
class MarksTooLate(ServiceCut):
    def inject(self, fault: Fault, mark: Mark) -> None:
        service = self.read_service(fault)
        self.port.patch(fault.target, [{"op": "add", "path": LABEL_PATH, "value": VALUE}])
        self.port.patch(fault.target, self.port.mark(service, mark))


@fails("crash_points", "reverting, call 3 (patch)")
class UnmarksTooEarly(ServiceCut):
    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        service = self.port.get(fault.target)
        if remove_mark := self.port.unmark(service, mark) if service else []:
            self.port.patch(fault.target, remove_mark)
            self.port.patch(fault.target, [{"op": "remove", "path": LABEL_PATH}])
        return DONE


@fails("timeouts", "the plug-in raised RuntimeError")
class RaisesOtherErrors(ServiceCut):
    def inject(self, fault: Fault, mark: Mark) -> None:
        try:
            super().inject(fault, mark)
        except SimianError as error:
            raise RuntimeError("the platform did not answer") from error


@fails("timeouts", "This exception is allowed only if nothing has changed")
class RefusesTheUnknown(ServiceCut):
    def inject(self, fault: Fault, mark: Mark) -> None:
        try:
            super().inject(fault, mark)
        except SimianError as error:
            raise Refused(str(error)) from error


@fails("timeouts", "kept retrying until it exceeded the call limit")
class RetriesForEver(ServiceCut):
    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        while True:
            try:
                return super().revert(fault, mark)
            except SimianError:
                continue


@fails("timeouts", "the revert reported success, but")
class ReportsSuccessUnseen(ServiceCut):
    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        try:
            return super().revert(fault, mark)
        except SimianError:
            return DONE


@fails("timeouts", "was never injected")
class ReportsEffectUnseen(ServiceCut):
    def observe(self, fault: Fault) -> Evidence:
        try:
            return super().observe(fault)
        except SimianError:
            return DONE


@fails("mark_lost", "spec.selector.example.com/cut")
class TrustsTheMark(ServiceCut):
    """It takes a missing mark for proof of a revert."""

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        return super().revert(fault, mark) if self.port.unmark(self.port.get(fault.target), mark) else DONE
