"""Judge a history twice, undisturbed and with its restart, and compare the results.

Harm that fails the undisturbed run must also fail the other one, unless the truth has a reason why it cannot.
"""

from collections.abc import Iterator
from dataclasses import replace
from math import inf

from simian_army.core.events.severity import is_bad_outcome
from simian_army.counters.waiting import AFTER_FAILURE
from tests.histories.holder.criteria import find_violations
from tests.histories.holder.driver import simulate
from tests.histories.holder.truth import RECOVERY_LIMIT, UNRELATED_AFTER, History
from tests.histories.holder.world import Workload

MAY_PASS = ("the revert failed less often", "the harm followed the verdict", "Prometheus was unreliable")
"""The reasons for which a failure may even become a pass. No process could have read the harm."""

NODE_CLOCK_SKEW = 5.0
"""A process that did not watch a pod cannot tell whether a crash this close to the injection preceded it."""

PROBING = 30.0
"""The fewest seconds for which probes run after a fault."""


class Comparison:
    def __init__(self, history: History) -> None:
        self.history = history
        self.undisturbed = simulate(replace(history, interruption=""))
        self.disturbed = simulate(history)
        self.workloads = [each for each in self.disturbed.world.workloads.values() if each.injected < inf]

    def violations(self) -> list[str]:
        violations = find_violations(self.disturbed)
        for workload, result, reason in self.weakened():
            if not reason or (result == "passed" and reason not in MAY_PASS):
                violations.append(f"{workload.plan.name} failed undisturbed, but {result or 'has no result'}: {reason}")
        for workload in filter(self.is_sound, self.workloads):
            outcome = self.disturbed.outcome(workload.plan.name)
            if outcome and is_bad_outcome(outcome):
                violations.append(f"{workload.plan.name} is sound, but was blocked: {outcome.data['detail']}")
        return violations

    def failures(self) -> list[Workload]:
        """Return the workloads that failed the undisturbed run, and also got their fault in the other."""
        return [each for each in self.workloads if self.undisturbed.result(each.plan.name) == "failed"]

    def weakened(self) -> Iterator[tuple[Workload, str, str]]:
        """Yield each failure that the restart has weakened, with its new result and the reason, if there is one."""
        for workload in self.failures():
            result = self.disturbed.result(workload.plan.name)
            if result != "failed":
                yield workload, result, min(self._reasons(workload), key=_strictness, default="")

    def is_sound(self, workload: Workload) -> bool:
        plan = workload.plan
        return not (self._harmed(workload) or plan.failed_reverts or plan.recovers > RECOVERY_LIMIT)

    def _harmed(self, workload: Workload) -> list[Workload]:
        """Return the workloads whose harm counts against this one. The faults of a run share their probes."""
        workloads = self.disturbed.world.workloads.values()
        harmed = [each for each in workloads if each.plan.harm_in and each.plan.harm_at < UNRELATED_AFTER]
        probed = [each for each in harmed if (each.plan.harm_in, each.plan.run) == ("probes", workload.plan.run)]
        return [each for each in harmed if each is workload or each in probed]

    def _reasons(self, workload: Workload) -> Iterator[str]:
        """Yield, for each possible cause of a workload's failure, why it was missed; empty if there is no reason."""
        if workload.plan.failed_reverts:
            yield "the revert failed less often"
        if workload.plan.recovers > RECOVERY_LIMIT:
            yield self._why_not_late(workload)
        for harmed in self._harmed(workload):
            yield self._why_unseen(workload, harmed)

    def _why_not_late(self, workload: Workload) -> str:
        if self._is_unreliable("health"):
            return "reads were unreliable"
        recovered = workload.ended + workload.plan.recovers
        return "the recovery was not watched" if recovered <= self.disturbed.processes[-1].started + 2 else ""

    def _why_unseen(self, workload: Workload, harmed: Workload) -> str:
        source = harmed.plan.harm_in
        if self._was_seen(workload, harmed):
            return ""
        if harmed.harmed > self._watched_until(workload, source) - 3:
            return "the harm followed the verdict"
        if self._is_unreliable(source):
            return "Prometheus was unreliable" if source == "counters" else "reads were unreliable"
        if self.history.interruption == "interrupted command":
            return "no agent followed"
        return self._why_unseen_by_successor(workload, harmed)

    def _why_unseen_by_successor(self, workload: Workload, harmed: Workload) -> str:
        source = harmed.plan.harm_in
        if source == "counters" and self._is_wait_cut_short(workload):
            return "the run had failed before the scrape"
        has_watched = harmed.harmed > self.disturbed.processes[-1].started + 3
        if source == "probes" and not (has_watched and self.history.can_resume):
            return "no probe was running"
        return "the crash could not be dated" if self._is_undated(harmed) else ""

    def _was_seen(self, workload: Workload, harmed: Workload) -> bool:
        """Return True if a process saw the harm before the verdict, and lived to act on it."""
        killed = 0 if self.history.interruption == "kill" else None
        sightings = [seen for seen in self.disturbed.world.sightings if seen.workload is harmed]
        is_undated = self._is_undated(harmed)
        sightings = [seen for seen in sightings if seen.process != killed and not (seen.process and is_undated)]
        began = self._last_step(workload)
        return any(workload.injected < seen.received < began for seen in sightings)

    def _last_step(self, workload: Workload) -> float:
        """Return when the first attempt to judge a fault began."""
        writes = [write for process in self.disturbed.processes for write in process.ledger.outcomes]
        return min((write.began for write in writes if write.event.target == workload.plan.name), default=inf)

    def _watched_until(self, workload: Workload, source: str) -> float:
        """Return the time until which a source has to look for harm, however fast the reads are."""
        plan = workload.plan
        history = self.history
        is_evicted = history.platform == "kubernetes" and not plan.hold
        recovered = workload.ended + max(min(plan.recovers, RECOVERY_LIMIT), plan.terminates * is_evicted)
        scraped = recovered + history.scrapes_after * history.has_counters
        return scraped if source == "counters" else max(scraped, workload.ended + PROBING * history.has_probes)

    def _is_unreliable(self, source: str) -> bool:
        return source in (*self.history.slow, *self.history.failing, self.history.interrupted_in)

    def _is_wait_cut_short(self, workload: Workload) -> bool:
        """Return True if another fault has failed the run, which then does not wait for a late scrape."""
        others = [each.plan for each in self.workloads if each is not workload and each.plan.run == workload.plan.run]
        has_failed = any(self.disturbed.result(plan.name) == "failed" for plan in others)
        return has_failed and self.history.scrapes_after > AFTER_FAILURE

    def _is_undated(self, workload: Workload) -> bool:
        """Return True if the next process cannot date a crash to the fault or its recovery."""
        deadline = workload.ended + RECOVERY_LIMIT
        is_too_late = deadline < workload.harmed < self.disturbed.processes[-1].started
        is_too_early = workload.plan.harm_in == "pods" and workload.plan.harm_at < NODE_CLOCK_SKEW + 1
        return workload.plan.harm_in in ("pods", "cloud") and (is_too_early or is_too_late)


def _strictness(reason: str) -> tuple[bool, bool]:
    return bool(reason), reason in MAY_PASS
