"""The values passed between the engine's steps: candidates, checked faults, and the fired run."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from datetime import datetime
from operator import attrgetter

from simian_army.core.events.approvals import PendingApproval
from simian_army.core.events.event import Run
from simian_army.core.events.fault_events import decision_rows, finding_data
from simian_army.core.events.payloads.runs import DeniedRow, IneligibleRow, SelectedRow, SummaryData, WarningRow
from simian_army.core.model.entities import Decision, Fault, Finding, Fix, Identity, Target
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.targets import is_harmed
from simian_army.core.model.tested_workloads import Subject
from simian_army.core.model.unmet_needs import Need
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.errors import Forbidden
from simian_army.core.util.grouping import group_by
from simian_army.core.util.printed_commands import how_to_grant
from simian_army.core.util.values import Value, replace
from simian_army.engine.decisions.advice import CommandBuilder, changes
from simian_army.engine.decisions.guards import denials

DRY_RUN = "dry-run"
"""The name of the check that denies faults in a dry run. It is reported like a guard, and runs after all guards."""

NAMED = 20
"""The maximum number of denial reasons to list in a run summary. The rest are grouped under "other reasons"."""


class CheckedFault(Value):
    """A selected fault, together with the guards' decisions on it.

    - ``taken``: True if the fault was allowed. It was then injected, unless this is a dry run or it awaits approval.
    - ``waits``: the approval deadline; None unless the fault is awaiting approval.
    - ``scene``: the data that the guards checked. It is reset to None once the run has handled the fault.
    - ``approved``: who approved the fault, if approval was needed. ``needs_operator``: only `simian approve` can.
    - ``warnings``: the warnings to show before the injection. ``notes``: the sentences to show in the result.
    - ``tested``: snapshots of the workloads that must recover from the fault.
    - ``identity``: the cluster or account in which those workloads run, if known.
    - ``planned_tests``: the resilience tests to run, if the fault creates a test pod.
    - ``plan``: what the fault's extension will do. ``also_disrupts``: the further workloads that this disrupts.
    - ``needs``: all that a denied `simian inject` lacks.
    - ``ended_group``: a group in which the run must try no other target, because a webhook refused an eviction.
    """

    fault: Fault
    decisions: Sequence[Decision]
    taken: bool
    scene: Scene | None = None
    waits: datetime | None = None
    approved: str = ""
    warnings: Sequence[str] = ()
    tested: Sequence[Subject] = ()
    identity: Identity | None = None
    planned_tests: ResilienceReport | None = None
    plan: object = None
    also_disrupts: tuple[str, ...] = ()
    notes: Sequence[str] = ()
    needs: Sequence[Need] = ()
    ended_group: str = ""
    needs_operator: bool = False

    @property
    def final(self) -> bool:
        """True if the fault was denied for a reason that also applies to every other target in this run."""
        return any(decision.final for decision in denials(self.decisions))

    @property
    def is_group_denied(self) -> bool:
        """True if this kind of fault would also be denied on every other target in the target's group."""
        return any(decision.covers_group for decision in denials(self.decisions))

    def pending(self, run: Run, until: datetime) -> PendingApproval:
        """Return the request to approve this fault. It covers only the further workloads that the warnings name."""
        return PendingApproval(run, self.fault, until, self.also_disrupts[:NAMED], needs_operator=self.needs_operator)

    def denied(self, guard: str, reason: str, *, final: bool = False, fix: Fix | None = None) -> CheckedFault:
        """Return a copy of this result with an additional denial from ``guard``.

        If ``final`` is True, the run does not try any other target.
        """
        return replace(self, decisions=[*self.decisions, denial(guard, reason, final=final, fix=fix)], taken=False)


def denial(guard: str, reason: str, *, final: bool = False, fix: Fix | None = None) -> Decision:
    """Return a decision that denies a fault, attributed to the named guard or engine step."""
    return Decision(guard, allowed=False, reason=reason, final=final, fix=fix)


def permission_fix(error: Exception, fault: Fault) -> Fix | None:
    """Return how to grant a fault's permissions, or None unless the error is about a missing one."""
    return Fix("other", how_to_grant(fault.kind, fault.target.platform)) if isinstance(error, Forbidden) else None


class Candidates(Value):
    """The result of a monkey's search: the targets found, the eligible ones, and why the rest were excluded.

    - ``spared``: the number of denied targets, keyed by ``(guard, reason)``.
    - ``around``: the monkey's full list of targets, so that a percentage of a group is still based on all of the
      group's members. It is set only if the run is restricted to one target or group.
    - ``unwilling``: the groups, such as Deployments, in which no target has opted in.
    """

    found: Sequence[Target]
    eligible: Sequence[Target]
    spared: Counter[tuple[str, str]]
    around: Sequence[Target] = ()
    unwilling: frozenset[str] = frozenset()

    @staticmethod
    def none() -> Candidates:
        """Return a search result with no targets."""
        return Candidates((), (), Counter())

    def unscreened(self) -> Candidates:
        """Return a copy in which every target is eligible, which leaves all decisions to the full check."""
        return replace(self, eligible=self.found, spared=Counter())

    def peers(self) -> Mapping[str, Sequence[Target]]:
        """Return the monkey's targets by group. Targets without a group count as one group."""
        return group_by(self.around or self.found, lambda target: target.group)

    def scope_counts(self) -> Mapping[tuple[str, str], int]:
        """Return how many targets were found, by kind and scope."""
        return Counter(map(attrgetter("kind", "scope"), self.around or self.found))

    def reasons(self) -> list[IneligibleRow]:
        """Return one row for each reason why targets were denied, most frequent first.

        Each row has the guard, the reason and the number of targets.
        """
        counts = self.spared.most_common()
        target = str(self.found[0]) if self.around and self.found and not self.eligible else ""
        rows = [
            IneligibleRow(guard=guard, reason=reason, count=count, target=target)
            for (guard, reason), count in counts[:NAMED]
        ]
        if others := sum(count for _, count in counts[NAMED:]):
            rows.append(IneligibleRow(guard="", reason="other reasons", count=others))
        return rows


class Neighbours(Value):
    """An index of the targets that a monkey found, shared by all checks in a run.

    The checks use it to look up the targets in a group, such as a Deployment's pods, and to count the targets in a
    scope, such as a namespace. Targets whose ID is in ``hidden`` are left out.
    """

    groups: Mapping[str, Sequence[Target]]
    scope_sizes: Mapping[tuple[str, str], int]
    hidden: frozenset[str] = frozenset()

    @classmethod
    def of(cls, candidates: Candidates) -> Neighbours:
        """Build the index from the targets that a monkey found."""
        return cls(candidates.peers(), candidates.scope_counts())

    def peers(self, target: Target) -> Sequence[Target]:
        """Return the monkey's targets that are in the same group as ``target``, such as the pods of one Deployment."""
        members = self.groups.get(target.group, ())
        return [member for member in members if member.id not in self.hidden] if self.hidden else members

    def scope_size(self, target: Target) -> int:
        """Count the monkey's targets that have the same kind and scope as ``target``, such as pods in one namespace.

        Targets that a simulated fault has removed (``hidden``) are not counted.
        """
        size = self.scope_sizes.get((target.kind, target.scope), 0)
        if not self.hidden:
            return size
        hidden = list[Target]()
        for members in self.groups.values():
            hidden += [member for member in members if member.id in self.hidden]
        return size - sum((member.kind, member.scope) == (target.kind, target.scope) for member in hidden)


class FiredRun(Value):
    """The selections and actions of one run of a monkey.

    - ``want``: the maximum number of faults that the run was allowed to inject.
    - ``error``: the reason why the run ended early, if it did.
    - ``reports``: True if the monkey is read-only, and only reports findings.
    - ``gaps``: the namespaces, regions or servers that could not be read.
    """

    run: Run
    candidates: Candidates
    want: int = 0
    checked_faults: Sequence[CheckedFault] = ()
    findings: Sequence[Finding] = ()
    error: str = ""
    reports: bool = False
    gaps: Sequence[str] = ()

    @property
    def taken(self) -> Sequence[CheckedFault]:
        """Return the faults that were injected, or that would have been injected if this were not a dry run."""
        return [
            checked_fault for checked_fault in self.checked_faults if checked_fault.taken and not checked_fault.waits
        ]

    @property
    def waiting(self) -> Sequence[PendingApproval]:
        """Return the faults that are awaiting approval."""
        return [
            checked_fault.pending(self.run, checked_fault.waits)
            for checked_fault in self.checked_faults
            if checked_fault.waits
        ]

    @property
    def denied(self) -> Sequence[CheckedFault]:
        """Return the faults that were denied."""
        return [checked_fault for checked_fault in self.checked_faults if not checked_fault.taken]

    def summary(self) -> SummaryData:
        """Summarise the run for display and for the ledger, with target counts and the reasons for any denials."""
        denials_per_guard = Counter[str]()
        warnings = list[WarningRow]()
        for checked_fault in self.checked_faults:
            if checked_fault.taken:
                warnings += _warning_rows(checked_fault)
            else:
                denials_per_guard.update(decision.guard for decision in denials(checked_fault.decisions))
        return SummaryData(
            found=len(self.candidates.found),
            eligible=len(self.candidates.eligible),
            wanted=self.want,
            taken=len(self.taken),
            waiting=[pending.as_json() for pending in self.waiting],
            not_eligible=self.candidates.reasons(),
            denied_by=dict(denials_per_guard.most_common()),
            denied=_denied_rows(self.denied),
            warnings=warnings,
            reports_only=self.reports,
            findings=[
                SelectedRow(name=str(finding.target), id=finding.target.id) | finding_data(finding)
                for finding in self.findings
            ],
        )


def _warning_rows(checked_fault: CheckedFault) -> list[WarningRow]:
    target = checked_fault.fault.target
    return [WarningRow(name=str(target), id=target.id, warning=warning) for warning in checked_fault.warnings]


def _denied_rows(denied: Sequence[CheckedFault]) -> list[DeniedRow]:
    """Return a row for each fault. An affected workload is named once, because it may run on hundreds of nodes."""
    rows = list[DeniedRow]()
    named = defaultdict[str, set[str]](set)
    for checked_fault in denied:
        fault = checked_fault.fault
        harmed = {other.group for other in fault.others if is_harmed(other)}
        if fault.target.scope:  # tenants can read a GameDay object's result
            harmed = {group for group in harmed if group.startswith(f"{fault.target.scope}/")}
        reached = harmed - named[fault.kind] - {"", fault.target.group}
        named[fault.kind] |= reached
        rows.append(_denied_row(checked_fault) | DeniedRow(fault=fault.kind, reached=sorted(reached)))
    return rows


def _denied_row(checked_fault: CheckedFault) -> DeniedRow:
    target = checked_fault.fault.target
    decisions = denials(checked_fault.decisions)
    return DeniedRow(
        name=str(target),
        id=target.id,
        group=target.group,
        decisions=decision_rows(decisions),
        changes={fix.guard: fix.change for fix in changes(target, decisions, CommandBuilder())},
        needs=tuple(checked_fault.needs),
    )
