"""Adapters for the sources that still keep their own tables."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from simian_army.core.events import Phase
from simian_army.core.payloads.faults import EffectData
from simian_army.core.values import Value, replace
from simian_army.engine.evidence.findings import Findings, Key
from simian_army.engine.evidence.real_work import RealWorkWatch
from simian_army.engine.tracked_fault import Signals, TrackedFault


class UnmovedCounters(Value):
    """Presents ``RealWorkWatch`` as a ``Source``."""

    watch: RealWorkWatch | None
    records: Mapping[Key, TrackedFault]
    write: Callable[..., None]

    def poll(self, tracked: TrackedFault, signals: Signals) -> bool:
        if self.watch is None or tracked.ended.is_stuck:
            return False
        if tracked.waits_for & {"recovery", "pods", "cloud"}:
            return True
        is_reading = self.watch.must_wait(tracked.ended, self._callers, has_failed=signals.has_failed)
        if self.watch.has_failed(tracked.ended):
            tracked.has_failed = True
        if tracked.has_effect and (note := self.watch.take_note(tracked.key)):
            data = EffectData(fault=tracked.fault.kind, detail=note, is_obstacle=True, is_about_counters=True)
            self.write(self.watch.context.event_factory.create(Phase.OBSERVED, tracked.run, tracked.fault.target, data))
        return is_reading

    def add_evidence(self, tracked: TrackedFault, findings: Findings) -> Findings:
        return replace(findings, work=self.watch.take_evidence(tracked.key)) if self.watch else findings

    def release(self, tracked: TrackedFault) -> None:
        pass

    def _callers(self, key: Key) -> list[str] | None:
        tracked = self.records.get(key)
        return tracked.callers if tracked else None
