"""Choose faults and targets at random. The same seed and candidates always give the same choice.

This is step 3 of a monkey's run (see ``engine.py``). A monkey normally selects from one pool of all eligible targets.
If it has a per-group fault frequency, such as one fault per group every five days, it selects from each group
separately.
"""

import hashlib
from base64 import b32encode
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from random import Random
from typing import NamedTuple

from msgspec import field

from simian_army.core.events.event import Run
from simian_army.core.model.entities import Fault, Finding, Pace, Target
from simian_army.core.model.targets import selection_group_of
from simian_army.core.plugins.protocols import AnnouncedScope, ConfiguredMonkey
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value, replace
from simian_army.engine.context import CheckContext, SelectContext
from simian_army.engine.due_after import Due
from simian_army.engine.model import Candidates, CheckedFault
from simian_army.engine.screen import screen_targets
from simian_army.results.fleet.ramp_up import Exposure
from simian_army.scheduler.pacing import GUARD, Pacing

MAX_DENIED = 100
"""The number of denied faults after which a run gives up.

The limit exists because checking each fault takes several API requests.
"""


def new_run(context: SelectContext, monkey: ConfiguredMonkey, at: datetime, request: int | None = None) -> Run:
    """Create a monkey's run for the time ``at``. The same time and seed always give the same run ID."""
    identifier = run_id(context, monkey.name, at)
    dry_run = context.is_dry_run(monkey)
    run = Run(identifier, monkey.name, at, context.seed, request=request, dry_run=dry_run)
    run = replace(
        run, required_probes=monkey.required_probes, required_limits=monkey.required_limits, reason=monkey.reason
    )
    run = replace(run, retest=monkey.retest, must_close=monkey.must_close)
    return replace(run, only_in=monkey.only_in, measures=monkey.measures, waiver=monkey.waiver)


def run_id(context: SelectContext, name: str, at: datetime) -> str:
    """Return a deterministic run ID, derived from the fleet, the monkey's name, the time and the seed."""
    text = f"{context.fleet}/{name}/{at.isoformat()}/{context.seed}"
    # Lower-case base32 is valid in Kubernetes names, such as those of the watchdog's Secrets.
    return b32encode(hashlib.sha256(text.encode()).digest()).decode().lower()[:10]


def random_of(run: Run, purpose: str = "") -> Random:
    """Return a reproducible random number generator for this run. Each ``purpose`` gets its own sequence."""
    suffix = f"/{purpose}" if purpose else ""
    return Random(f"{run.seed}/{run.entry}/{run.at.isoformat()}{suffix}")  # noqa: S311 - replayable, not secret


class SelectionGroup(NamedTuple):
    """The faults proposed for one group of targets, generated lazily. At most ``want`` of them are injected."""

    want: int
    proposals: Iterable[Fault | Finding]


class Selection(Value):
    """The faults proposed for one run, divided into ``groups``. At most ``want`` faults are injected in total.

    - ``candidates``: the targets that were found, and those among them that are currently eligible.
    - ``due``: the groups that have priority because they have gone too long without a fault.
    - ``exposure``: the current limit on the number of targets, for a monkey that ramps up in stages.
    - ``rates``: each group's average number of faults per run; None if faults are spread evenly over all targets.
    - ``announced``: the workloads whose owners were notified in advance. If set, the run targets only these workloads.
    """

    candidates: Candidates
    groups: Sequence[SelectionGroup]
    want: int
    due: Due = field(default_factory=Due)
    exposure: Exposure = field(default_factory=Exposure)
    rates: Mapping[str, float] | None = None
    announced: Sequence[str] = ()


class RunRules(NamedTuple):
    """The rules for selecting one run's targets.

    ``due`` lists the groups that are overdue for a fault, ``exposure`` limits the number of targets, and ``pacing``
    sets how often each group is targeted.
    """

    due: Due
    exposure: Exposure
    pacing: Pacing


def select_targets(context: SelectContext, monkey: ConfiguredMonkey, run: Run, candidates: Candidates) -> Selection:
    """Return the faults that the monkey proposes, and how many of them this run may inject."""
    due = Due()
    if monkey.plugin.needs.faults:
        due = context.due_after.among(monkey.name, candidates.eligible, context.clock.now())
    exposure = context.stages.of(monkey.name, len(candidates.eligible))
    return select_by_rules(monkey, run, candidates, RunRules(due, exposure, context.pacing))


def only_announced(
    context: CheckContext, monkey: ConfiguredMonkey, selection: Selection, announced: AnnouncedScope
) -> Selection:
    """Restrict the selection to the targets whose owners were notified of this run in advance.

    The number of faults to inject is not recalculated. It should match the announcement, which was based on the full
    list of targets.
    """

    def announced_only(proposals: Iterable[Fault | Finding]) -> Iterator[Fault | Finding]:
        return (fault for fault in proposals if announced.includes(fault.target))

    targets = [target for target in selection.candidates.found if announced.includes(target)]
    eligible = [target for target in selection.candidates.eligible if announced.includes(target)]
    spared = screen_targets(context, monkey, targets).spared  # count denials for these targets only
    candidates = replace(selection.candidates, found=targets, eligible=eligible, spared=spared)
    groups = [SelectionGroup(group.want, announced_only(group.proposals)) for group in selection.groups]
    return replace(selection, candidates=candidates, groups=groups, announced=announced.names)


def select_by_rules(monkey: ConfiguredMonkey, run: Run, candidates: Candidates, rules: RunRules) -> Selection:
    """Select a run's targets. If the monkey has a per-group fault frequency, select from each group separately."""
    # A paced monkey returns a pace even for an empty group, which avoids a slow check of up to 10,000 groups here.
    if not candidates.eligible or pace_of(monkey, ()) is None:
        return _select_among_all(monkey, run, candidates, rules)
    return _select_by_group(monkey, run, candidates, rules)


def pace_of(monkey: ConfiguredMonkey, members: Sequence[Target]) -> Pace | str | None:
    """Return the monkey's fault frequency for a group. ``members`` are the targets in that group.

    If the group should never be targeted, return the reason as a string. If no frequency is configured, return None.
    """
    if monkey.pace is not None:
        return monkey.pace
    return monkey.group_pace(members)


class SelectedFaults:
    """Iterates over a run's proposed faults, and stops once the guards have allowed as many as the run needs.

    After checking each fault, call ``count`` to report whether it was allowed. Faults are generated lazily, because
    ordering ten thousand targets in advance would be slow.
    """

    def __init__(self, selection: Selection) -> None:
        self.findings: list[Finding] = []
        self._selection = selection
        self._allowed = self._denied = 0
        self._is_final = False
        self._skipped_groups = set[str]()
        self._denied_kinds = set[tuple[str, str]]()  # pairs of a group and a kind of fault

    def count(self, checked: CheckedFault) -> None:
        """Record the guards' decision on the most recently yielded fault, and skip the faults that it also settles."""
        self._allowed += checked.taken
        self._denied += not checked.taken
        self._is_final = checked.final
        if checked.ended_group:
            self._skipped_groups.add(checked.ended_group)
        if checked.is_group_denied:
            self._denied_kinds.add((checked.fault.target.group, checked.fault.kind))

    def __iter__(self) -> Iterator[Fault]:
        """Yield faults group by group, up to each group's limit, and stop once the run's overall limit is reached."""
        for group in self._selection.groups:
            has_started = self._allowed or self._denied
            if has_started and self._is_finished(self._selection.want):
                return
            yield from self._faults_of(group)

    def _faults_of(self, group: SelectionGroup) -> Iterator[Fault]:
        want = min(self._allowed + group.want, self._selection.want)
        slots: set[str] = set()  # each slot gets at most one fault
        for fault in self._without_findings(group.proposals):
            if self._allowed >= want:
                return
            slot = fault.slot or fault.target.id
            is_denied = (fault.target.group, fault.kind) in self._denied_kinds
            if is_denied or slot in slots or fault.target.group in self._skipped_groups:
                continue
            allowed_before = self._allowed
            yield fault
            if self._allowed > allowed_before:
                slots.add(slot)
            if self._is_finished(want):
                return

    def _is_finished(self, want: int) -> bool:
        return self._allowed >= want or self._denied >= MAX_DENIED or self._is_final

    def _without_findings(self, proposals: Iterable[Fault | Finding]) -> Iterator[Fault]:
        for proposal in proposals:
            if isinstance(proposal, Finding):
                self.findings.append(proposal)
            else:
                yield proposal


def _select_among_all(monkey: ConfiguredMonkey, run: Run, candidates: Candidates, rules: RunRules) -> Selection:
    rng = random_of(run)
    wanted = _wanted(monkey, candidates, candidates.eligible, rng)
    proposals = rules.due.first(monkey.plugin.propose(candidates.eligible, rng), wanted)
    want = rules.exposure.cap(rules.due.want(wanted))
    return Selection(candidates, [SelectionGroup(want, proposals)], want, rules.due, rules.exposure)


def _select_by_group(monkey: ConfiguredMonkey, run: Run, candidates: Candidates, rules: RunRules) -> Selection:
    """Decide which groups are due for a fault in this run, and select faults for each of them separately.

    The selected groups are shuffled.
    """
    due, exposure, pacing = rules
    turn = pacing.turn(run)  # this run's place in the schedule; None for a manual run
    rng = random_of(run, "how many")
    spared = Counter(candidates.spared)  # the number of skipped targets, by guard and reason
    rates = dict[str, float]()  # the expected number of faults per group, for forecasts
    selected = dict[str, list[Target]]()
    for group, members in group_by(candidates.eligible, selection_group_of).items():
        pace = pace_of(monkey, members)
        if not isinstance(pace, Pace):  # it is then the reason why the group is never targeted, or None
            spared[GUARD, pace or "no fault frequency is set"] += len(members)
            continue
        rates[group] = pacing.rate(turn, pace) * monkey.plugin.want(members, rng)
        # An overdue group (see `due_after`) is never skipped.
        reason = "" if group in due.groups else pacing.reason_to_skip(turn, group, pace)
        if reason:
            spared[GUARD, reason] += len(members)
        else:
            selected[group] = members

    groups = _propose_by_group(monkey, run, candidates, selected, due)

    # A manual run has no turn, so every group was selected. Inject only as many faults as one group would get.
    sizes = [group.want for group in groups]
    want = sum(sizes) if turn else max(sizes, default=0)
    eligible = [target for target in candidates.eligible if selection_group_of(target) in selected]
    candidates = replace(candidates, eligible=eligible, spared=spared)
    return Selection(candidates, groups, exposure.cap(want), due, exposure, rates)


def _propose_by_group(
    monkey: ConfiguredMonkey, run: Run, candidates: Candidates, selected: dict[str, list[Target]], due: Due
) -> list[SelectionGroup]:
    """Return the monkey's proposals and the number of faults wanted for each selected group, in random order."""
    groups = list[SelectionGroup]()
    for group in sorted(selected, key=lambda group: random_of(run, f"order of {group}").random()):
        # Each group has its own generator, so that its selection does not depend on the other groups.
        rng = random_of(run, group)
        members = selected[group]
        minimum = 1 if group in due.groups else 0
        wanted = max(_wanted(monkey, candidates, members, rng), minimum)
        groups.append(SelectionGroup(wanted, monkey.plugin.propose(members, rng)))
    return groups


def _wanted(monkey: ConfiguredMonkey, candidates: Candidates, members: Sequence[Target], rng: Random) -> int:
    """Return how many targets to select.

    If the user named a target, the result is at least 1, even if the configured percentage rounds to 0.
    """
    wanted = monkey.plugin.want(members, rng)
    is_named_by_user = candidates.around and members  # `around` is set only if the run is limited to a target or group
    if is_named_by_user and monkey.plugin.needs.faults:
        return max(wanted, 1)
    return wanted
