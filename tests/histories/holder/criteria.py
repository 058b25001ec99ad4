"""What must hold in every history. Each function describes the violations that it finds."""

import gc
from collections import Counter, deque
from collections.abc import Iterator
from math import inf

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.results.explain.outcomes import REVISED, outcome_kind
from tests.histories.holder.driver import HORIZON, Simulation
from tests.histories.holder.truth import UNRELATED_AFTER
from tests.histories.holder.world import Workload, Write


def harm_never_passes(simulation: Simulation) -> Iterator[str]:
    """A response that arrives while the verdict is being decided counts only if that last step requested it."""
    world = simulation.world
    for write in _first_outcomes(simulation):
        if {outcome_kind(write.event), simulation.result(write.event.target)} != {"passed"}:
            continue
        workload = world.workloads[write.event.target]
        for seen in world.sightings:
            is_same_run = seen.workload.plan.run == workload.plan.run and seen.received > workload.injected
            is_relevant = seen.workload is workload or (seen.source == "probes" and is_same_run)
            is_last_read = seen.workload is workload and write.began <= seen.requested <= seen.received < write.time
            is_in_time = seen.received < write.began or is_last_read
            if is_relevant and is_in_time and seen.workload.plan.harm_at < UNRELATED_AFTER:
                yield f"{write.event.target} passed at {write.time:.1f}, but {seen.source} saw harm at {seen.received:.1f}"
                break


def verdict_includes_the_probes(simulation: Simulation) -> Iterator[str]:
    """Whether or not they saw harm. Only a fault that was force-closed may be judged after its run's conclusion."""
    for write in _first_outcomes(simulation) if simulation.world.history.has_probes else ():
        is_measured = write.process == 0 and write.event.target not in simulation.dropped
        if is_measured and not OutcomeData.of(write.event).evidence.probes:
            yield f"{write.event.target} was judged without its probes"


def each_fault_has_one_outcome(simulation: Simulation) -> Iterator[str]:
    attempts = Counter((write.process, write.event.target) for write in _first_outcomes(simulation))
    for (process, target), count in attempts.items():
        if count > 1:
            yield f"process {process} judged {target} {count} times"
    stored = Counter(event.target for event in simulation.world.events if _is_first_outcome(event))
    for name, workload in simulation.world.workloads.items():
        if stored[name] != (workload.injected < inf):
            yield f"{name} has {stored[name]} outcomes"


def outcome_follows_the_end(simulation: Simulation) -> Iterator[str]:
    """Only a fault that is stuck, or whose workload is overdue, is judged before its end is stored."""
    ended = set()
    for event in simulation.world.events:
        if event.phase in (Phase.REVERTED, Phase.CLOSED):
            ended.add(event.target)
        if _is_first_outcome(event) and outcome_kind(event) == "passed" and event.target not in ended:
            yield f"{event.target} passed before it ended"


def no_revert_waits(simulation: Simulation) -> Iterator[str]:
    history = simulation.world.history
    slack = 2 * (history.tick + history.lateness) + 0.01
    for name, workload in simulation.world.workloads.items():
        if not workload.plan.hold or workload.injected == inf or name in simulation.dropped:
            continue
        due = _revert_due(simulation, workload)
        if history.interruption == "kill" and due + slack >= simulation.processes[0].deposed:
            due = max(workload.injected + workload.plan.hold, simulation.processes[-1].started)
        began = min(workload.revert_attempts, default=inf)
        if began > due + slack:
            yield f"the revert of {name} was due at {due:.1f}, but began at {began:.1f}"
    if any(process.longest_tick for process in simulation.processes):
        yield "a tick waited"


def no_state_remains(simulation: Simulation) -> Iterator[str]:
    """The leader remembers only the runs that were stopped, and the faults whose workloads have yet to recover."""
    if simulation.finished > HORIZON:
        yield "the history never ended"
    leader = simulation.processes[-1]
    holder = leader.holder
    if leader.reads.listeners:
        yield f"{list(leader.reads.listeners)} are still watched"
    runs = {plan.run for plan in simulation.world.history.faults} - {held.run.id for held in holder.active.open()}
    if owner := _find_mention(holder, runs, skipped=[holder.context, holder.active._ended_runs]):
        yield f"{owner} still mentions a run"


def calm_history_passes(simulation: Simulation) -> Iterator[str]:
    for write in _first_outcomes(simulation) if simulation.world.history.is_calm else ():
        if outcome_kind(write.event) != "passed":
            yield f"{write.event.target} did not pass: {write.event.data['detail']}"


def no_task_raises(simulation: Simulation) -> Iterator[str]:
    return map(repr, simulation.world.clock.errors)


CRITERIA = (
    harm_never_passes,
    verdict_includes_the_probes,
    each_fault_has_one_outcome,
    outcome_follows_the_end,
    no_revert_waits,
    no_state_remains,
    calm_history_passes,
    no_task_raises,
)


def find_violations(simulation: Simulation) -> list[str]:
    return [f"{criterion.__name__}: {violation}" for criterion in CRITERIA for violation in criterion(simulation)]


def _first_outcomes(simulation: Simulation) -> list[Write]:
    writes = [write for process in simulation.processes for write in process.ledger.outcomes]
    return [write for write in writes if _is_first_outcome(write.event)]


def _is_first_outcome(event) -> bool:
    return event.phase is Phase.JUDGED and not event.key.startswith(REVISED)


def _revert_due(simulation: Simulation, workload: Workload) -> float:
    """Return the earliest of a fault's deadline, the halt, the shutdown, and the harm that must end it."""
    world = simulation.world
    times = [workload.injected + workload.plan.hold, world.halted, simulation.processes[0].stopped]
    for seen in world.sightings:
        is_during = seen.workload is workload and seen.requested > workload.injected
        if is_during and seen.source in ("probes", "pods") and seen.process == 0:
            times.append(seen.received)
    return min(times)


def _find_mention(root: object, names: set[str], skipped: list[object]) -> str:
    """Return the class of an object of ours, reachable from ``root``, that holds one of these names."""
    visited = {id(each) for each in skipped}
    queue = deque([(root, "")])
    while queue:
        item, owner = queue.popleft()
        if isinstance(item, str) and item in names:
            return owner
        is_ours = type(item).__module__.startswith("simian_army")
        if id(item) in visited or not (is_ours or isinstance(item, dict | list | set | frozenset | tuple)):
            continue
        visited.add(id(item))
        parts = [*item, *item.values()] if isinstance(item, dict) else gc.get_referents(item)
        queue += [(part, f"{owner}/{type(item).__name__}" if is_ours else owner) for part in parts]
    return ""
