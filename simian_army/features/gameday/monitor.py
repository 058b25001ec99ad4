"""Run the steady-state probes of a game day or of one step.

The probes always run in the process that runs the game day. Even if an agent injects the faults, the agent does not
need the probes' definitions and never receives their secrets.
"""

import math
import threading
from collections.abc import Callable, Sequence

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.evidence.fault_evidence import ProbeEvidence
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import replace
from simian_army.measuring import sampling
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.measuring.stored_timelines import find_milestones, read_timeline
from simian_army.measuring.timeline import SETTLES_WITHIN, FaultTimeline
from simian_army.results.base.measurements import Answer, Conclusion
from simian_army.results.explain.outcomes import fault_id
from simian_army.results.runs.run_results import steady_state_result


class SteadyStateMonitor(Struct):
    """Polls the probes in a thread, and sets ``problem`` as soon as one fails.

    ``write`` is the callback that records events. ``finish`` sets ``conclusion``, and ``gap`` if it was stopped.
    """

    record: SteadyStateRecord
    clock: Clock
    write: Callable[..., None]
    problem: str = ""
    earlier_runs: frozenset[str] = frozenset()  # runs that started before the measurement
    baseline_end: float = 0.0  # Unix time
    conclusion: Conclusion | None = None
    gap: str = ""
    _judged: set[str] = field(default_factory=set)
    _over: threading.Event = field(default_factory=threading.Event)
    _thread: threading.Thread | None = None

    def begin(self) -> str:
        """Measure the baseline before the first fault, and start monitoring if the baseline is healthy.

        Return the reason why no fault should be injected, or an empty string if the steady state holds.
        """
        problem = self.record.add_baseline().text
        self.baseline_end = self.clock.now().timestamp()
        self.write(*self.record.events(now=True))
        if not problem:
            self._thread = threading.Thread(target=self._measure, name="steady-state", daemon=True)
            self._thread.start()
        return problem

    def finish(
        self,
        stop: threading.Event,
        runs: Sequence[str] = (),
        is_halted: Callable[[], bool] = lambda: False,
        deadline: float = math.inf,
    ) -> Conclusion:
        """Finish monitoring after the last fault, then record and return whether the steady state held.

        The probes keep running until their result is final. Setting ``stop``, a halt or the monotonic ``deadline`` ends
        that wait early.
        """
        self._stop_sampling()
        started = self.clock.monotonic()
        while not stop.is_set():
            passed = self.clock.monotonic() - started
            self.record.add_sample("after", passed=passed)
            must_stop = self.record.must_stop(passed, has_failed=False, is_halted=is_halted())
            if must_stop or self.clock.monotonic() >= deadline or self.record.is_settled(passed, since_recovery=passed):
                break
            self.clock.wait(stop, sampling.EVERY)
        self.record.close()
        self.gap = "the measurement was stopped" if stop.is_set() or is_halted() else ""
        conclusion = self.conclusion = self._conclude()
        self.write(*self.record.events(now=True), self.record.conclusion_event(conclusion, runs))
        return conclusion

    def follow(self, event: AuditEvent) -> None:
        """Add an event of one of the measured runs to its fault's timeline."""
        fault = fault_id(event.run, event.target)
        if event.phase is Phase.INTENDED and not IntentData.of(event).is_restart:
            at = event.at.timestamp()
            for earlier in self._judged:
                self.record.update(earlier, lambda timeline: replace(timeline, superseded=min(timeline.superseded, at)))
            self.record.add_fault(self._start_timeline(event))
        elif event.phase is Phase.JUDGED and fault not in self._judged:
            self._judged.add(fault)
            self.record.speed_up()  # the workloads have just recovered
        elif event.phase is Phase.DENIED:
            self.record.drop_fault(fault)
        for milestone, at in find_milestones(event):
            self.record.note(fault, milestone, at)

    def evidence(self, fault: str) -> tuple[ProbeEvidence, ...]:
        """Return what the probes have shown so far about the fault with this ID."""
        conclusion = self.conclusion
        if conclusion is None:
            records = list(self.record.probes.values())
            conclusion = Conclusion("inconclusive", "", tuple(record.so_far() for record in records))
        return self.record.evidence(conclusion, fault)

    def still_failing(self) -> list[Answer]:
        """Return the latest result of each required probe whose outage had not ended when it was last measured."""
        return [record.latest for record in self.record.required_probes() if record.is_still_failing]

    def close(self) -> None:
        """Stop measuring."""
        self.record.close()
        self._stop_sampling()

    def state(self) -> tuple[str, str] | None:
        """If a probe has failed, return the resulting step state and a description of the failure; otherwise None."""
        if not self.problem:
            return None
        return next(((found.state, self.problem) for found in steady_state_result(self._conclude())), None)

    def _conclude(self) -> Conclusion:
        """Return the result so far. Without any fault, a violation must have another cause."""
        conclusion = self.record.conclude(self.gap)
        if conclusion.result != "broken" or self.record.timelines:
            return conclusion
        reason = sampling.ALREADY_FAILING.format(conclusion.reason)
        return replace(conclusion, result="inconclusive", reason=reason)

    def _start_timeline(self, intent: AuditEvent) -> FaultTimeline:
        timeline = read_timeline(intent)
        settles_within = SETTLES_WITHIN + timeline.criteria.lead_in  # a monitor does not wait for caches to expire
        return replace(
            timeline, baseline_end=self.baseline_end, settles_within=settles_within, follows_step=bool(self._judged)
        )

    def _stop_sampling(self) -> None:
        self._over.set()
        if self._thread:
            self._thread.join()

    def _measure(self) -> None:
        while not self._over.is_set():
            self.problem = self.problem or self.record.add_sample("during").text
            self.write(*self.record.events())
            self.clock.wait(self._over, sampling.EVERY)
