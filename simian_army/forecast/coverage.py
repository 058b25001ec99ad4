"""Build the coverage table: each workload's latest results, and why the guards keep it from having others."""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime

from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Fault, Selector, Target
from simian_army.core.model.resilience.names import DEPENDENCY, RESILIENCE, TEST_POD
from simian_army.core.model.targets import WORKLOAD_KINDS, group_label, owners_of
from simian_army.core.model.tested_workloads import REVISION
from simian_army.core.plugins.discovery import DEFAULT_FAULT
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.engine.conformity.findings import KUBERNETES
from simian_army.engine.conformity.pod_monkeys import DEFAULT_USE, ReplicaBudget, matcher_of, pod_of
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.advice import has_opted_out
from simian_army.engine.decisions.guards import ask_guard
from simian_army.engine.screen import OPT_IN
from simian_army.forecast.labelled_faults import labelled_faults
from simian_army.results.fleet.coverage import (
    TESTS,
    Cell,
    Coverage,
    WorkloadCoverage,
    cell_of,
    cells_of_tests,
    unresolved_weaknesses,
)
from simian_army.results.fleet.latest_results import Denial, PastResult
from simian_army.results.resilience.history import WorkloadTests
from simian_army.results.resilience.self_reports import SelfReport
from simian_army.safety.protected import protection

TESTABLE_KINDS = ("deployment", "rollout")

# The faults that game days and `simian test` can inject without a configured monkey, as (monkey type, fault) pairs.
#
# The coverage table always checks whether a Kubernetes workload has opted in to those that apply to its kind.
ANY_FAULT = (DEFAULT_USE, DEFAULT_FAULT)
ANY_TEST = (RESILIENCE, TEST_POD)

UNKNOWN_DEPENDENCIES = "no dependency is known, but none is ruled out; test with --request or --dependency"
SCALED_TO_ZERO = "the workload is scaled to zero, so it has no pod to test"
NO_LABEL = f"`simian test` requires the label simian-army/{RESILIENCE}=enabled"


def _on_kubernetes(monkey: ConfiguredMonkey) -> bool:
    return monkey.platform.name == KUBERNETES


class _Candidate(Value):
    """A workload in the coverage table, together with one representative pod or instance (``member``).

    On Kubernetes, ``member`` is built from the workload's pod template, if it has one.
    """

    workload: Target
    member: Target


class ConfiguredFault(Value):
    """A fault kind that one monkey injects into one kind of target."""

    kind: str
    monkey: ConfiguredMonkey
    target_kind: str
    matches: Callable[[Target], bool]

    def applies_to(self, candidate: _Candidate) -> bool:
        """Return whether this kind of fault can affect the workload.

        The effect may be indirect, through the workload's nodes, Services or configuration.
        """
        if self.monkey.platform.name != candidate.workload.platform:
            return False
        is_indirect = _on_kubernetes(self.monkey) and self.target_kind not in (
            *WORKLOAD_KINDS,
            "rollout",
            "job",
            "cronjob",
        )
        return is_indirect or self.target_in(candidate) is not None

    def target_in(self, candidate: _Candidate) -> Target | None:
        """Return the object that this fault would target: the workload itself, or its representative pod or instance.

        Return None if the fault targets some other kind of object.
        """
        return next((each for each in (candidate.member, candidate.workload) if each.kind == self.target_kind), None)

    def may_select(self, candidate: _Candidate) -> bool:
        """Return False if the monkey's selector excludes the workload.

        Only Kubernetes workloads need this check. On other platforms, excluded workloads are never listed.
        """
        target = self.target_in(candidate)
        return target is None or not _on_kubernetes(self.monkey) or self.matches(target)


def configured_faults(context: CheckContext) -> list[ConfiguredFault]:
    """Return each fault of each monkey, once for each kind of target."""
    return [
        ConfiguredFault(kind, monkey, selector.kind, _may_match(selector))
        for monkey in context.monkeys.values()
        for kind in monkey.plugin.needs.faults
        for selector in monkey.selectors
        if selector.kind in context.kinds.options[kind].target_kinds
    ]


def _may_match(selector: Selector) -> Callable[[Target], bool]:
    """Return the selector's test without its nodes and zones, since a workload's pods may run in any of them."""
    return matcher_of(replace(selector, placement=()) if selector.kind == "pod" else selector)


class CoverageTable(Value):
    """Builds the rows of the coverage table from the configuration and the latest results in the ledger."""

    context: CheckContext
    now: datetime
    faults: Sequence[ConfiguredFault]
    results: Mapping[str, Mapping[str, Sequence[PastResult]]]
    tests: Mapping[str, WorkloadTests]
    denials: Mapping[tuple[str, str, str], Denial]
    protected: tuple[str, ...]
    budget: ReplicaBudget
    read_self_report: Callable[[Target, WorkloadTests | None], SelfReport | None]
    read_dependencies: Callable[[Target], Sequence[str]]

    def build(self, workloads: Collection[Target], gaps: Sequence[str], cluster: str) -> Coverage:
        """Return the table for these workloads. See ``Coverage`` for the other arguments."""
        names = _row_names(workloads)
        rows = [self._row(workload, names[group_label(workload)]) for workload in workloads]
        rows.sort(key=lambda row: (not row.weaknesses, not row.is_counted, row.name))
        tests = {test for row in rows for test in row.cells}
        columns = [*(test for test in TESTS if test in tests), *sorted(tests.difference(TESTS))]
        return Coverage(self.context.fleet, self.now, columns, rows, gaps, cluster)

    def _row(self, workload: Target, name: str) -> WorkloadCoverage:
        group = group_label(workload)
        is_in_cluster = workload.platform == KUBERNETES
        has_template = is_in_cluster and workload.kind != "pod"
        candidate = _Candidate(workload, pod_of(workload) if has_template else workload)
        faults = [fault for fault in self.faults if fault.applies_to(candidate)]
        is_testable = is_in_cluster and workload.kind in TESTABLE_KINDS
        uses = {(fault.monkey.use, fault.kind) for fault in faults}
        uses.update(((ANY_FAULT, ANY_TEST) if is_testable else (ANY_FAULT,)) if is_in_cluster else ())
        uses.update((use, kind) for use, kind in labelled_faults(candidate.member) if kind in self.context.kinds)
        consents = {(use, kind): self._consent(use, kind, candidate) for use, kind in uses}
        opted_in = any(decision.allowed for decision in consents.values())
        is_protected = opted_in and is_in_cluster and not protection(self.protected, workload.scope).allowed
        selecting = [
            each for each in faults if consents[each.monkey.use, each.kind].allowed and each.may_select(candidate)
        ]

        results = self.results.get(group, {})
        tests = self.tests.get(group)
        cells = {kind: cell_of(kind, found, workload, self.now) for kind, found in results.items()}
        if opted_in and is_testable and not is_protected:
            cells |= dict.fromkeys(TESTS, Cell("never run", "" if consents[ANY_TEST].allowed else NO_LABEL))
        if tests:
            declared = self.read_dependencies(workload)
            if not declared and tests.without_dependencies == (workload.facts.get(REVISION) or ""):
                cells.pop(DEPENDENCY, None)
            elif not declared and cells.get(DEPENDENCY) == Cell("never run"):
                cells[DEPENDENCY] = Cell("never run", UNKNOWN_DEPENDENCIES)
            cells |= cells_of_tests(tests, workload, self.now, declared)
        if waiting := self._why_tests_wait(group, selecting):
            cells |= {test: _with_reason(cells[test], waiting) for test in TESTS if test in cells}
        for fault in faults if opted_in else ():
            if fault.kind not in cells and not self.context.kinds.is_test(fault.kind):
                same_kind = [each for each in selecting if each.kind == fault.kind]
                consent = consents[fault.monkey.use, fault.kind]
                cells[fault.kind] = self._cell_without_result(same_kind, consent, candidate)
        weaknesses = list(unresolved_weaknesses(tests, results))
        return WorkloadCoverage(
            id=group,
            name=name,
            namespace=workload.scope,
            platform=workload.platform,
            owners=owners_of(candidate.member),
            opted_in=opted_in,
            revision=workload.facts.get(REVISION),
            cells=cells,
            weaknesses=tuple(each for each in weaknesses if not each.exempt),
            monkeys=tuple(dict.fromkeys(fault.monkey.name for fault in selecting if fault.target_in(candidate))),
            exempt_weaknesses=tuple(each for each in weaknesses if each.exempt),
            is_protected=is_protected,
            has_opted_out=has_opted_out(candidate.member),
            tests=tuple(tests.latest.values()) if tests else (),
            self_reported=self.read_self_report(workload, tests) if is_testable else None,
            uses_tests=bool(tests) or (is_testable and consents[ANY_TEST].allowed),
        )

    def _why_tests_wait(self, group: str, faults: Sequence[ConfiguredFault]) -> str:
        """Return why the workload's latest scheduled test was denied or cut short by a fault; empty if it was not."""
        scheduled = [fault for fault in faults if self.context.kinds.is_test(fault.kind)]
        attempts = [denial for fault in scheduled if (denial := self._latest_denial(group, fault))]
        if (tests := self.tests.get(group)) and tests.last_run:
            attempts.append(Denial(tests.last_run, tests.overlap))
        return _describe(max(attempts, key=lambda each: each.at)) if attempts else ""

    def _latest_denial(self, group: str, fault: ConfiguredFault) -> Denial | None:
        monkey = fault.monkey.name
        return self.denials.get((group, monkey, fault.kind)) or self.denials.get((group, monkey, ""))

    def _scene(self, use: str, monkey: str, kind: str, target: Target) -> Scene:
        fault = Fault(kind, target, is_test=self.context.kinds.is_test(kind))
        return Scene(self.now, self.context.fleet, use, monkey, fault, dry_run=self.context.dry_run)

    def _consent(self, use: str, kind: str, candidate: _Candidate) -> Decision:
        guard = next(guard for guard in self.context.guards.early if guard.name == OPT_IN)
        target = candidate.workload if self.context.kinds.is_test(kind) else candidate.member
        return ask_guard(guard, self._scene(use, "", kind, target))

    def _cell_without_result(self, faults: Sequence[ConfiguredFault], consent: Decision, candidate: _Candidate) -> Cell:
        """Return a cell that explains why a fault has never run on a workload.

        ``faults`` has one entry for each monkey that injects that fault.
        """
        if not faults:
            return Cell("never run", "no monkey selects this workload" if consent.allowed else consent.reason)
        cells = [self._why_not_run(fault, candidate) for fault in faults]
        return next((cell for cell in cells if cell.state != "denied"), cells[0])

    def _why_not_run(self, fault: ConfiguredFault, candidate: _Candidate) -> Cell:
        monkey = fault.monkey
        target = fault.target_in(candidate)
        if target and target.kind == "pod" and target.facts.get("replicas") == 0:
            return Cell("never run", SCALED_TO_ZERO)
        if target and (decision := self._lasting_denial(fault, target)):
            return Cell("denied", f"{decision.guard}: {explain(decision)}")
        denial = self._latest_denial(group_label(candidate.workload), fault)
        if denial and not denial.is_temporary:
            return Cell("denied", f"{denial.reason} (on {format_time(denial.at, TimeForm.DATE)})", at=denial.at)
        if denial and not target:  # the guards cannot be checked again, and even a budget can deny a drain forever
            return Cell("never run", _describe(denial), at=denial.at)
        return Cell("never run", f"monkey {monkey.name} is in dry-run mode" if self.context.is_dry_run(monkey) else "")

    def _lasting_denial(self, fault: ConfiguredFault, target: Target) -> Decision | None:
        """Return the decision of a guard that always denies this fault, or None if no guard does.

        Such a denial lasts until the configuration or the workload's manifest is changed.
        """
        scene = self._scene(fault.monkey.use, fault.monkey.name, fault.kind, target)
        guards = self.context.guards
        decisions = (ask_guard(guard, scene) for guard in guards.early if guard.name not in guards.temporary)
        denial = next((decision for decision in decisions if not decision.allowed), None)
        return denial or (self.budget.denial(scene) if target.kind == "pod" else None)


def _row_names(workloads: Collection[Target]) -> dict[str, str]:
    """Map each workload's ID to its name without the kind, unless two would share that name.

    JSON has these names, so unlike ``workload_names``, they keep an AWS workload's account and region.
    """
    names = dict[str, str]()
    for workload in workloads:
        name = workload.group.removeprefix(f"{workload.scope}/").partition("/")[2] or workload.name
        names[group_label(workload)] = f"{workload.scope}/{name}" if workload.scope else name
    counts = Counter(names.values())
    return {group: name if counts[name] == 1 else group for group, name in names.items()}


def _describe(denial: Denial) -> str:
    """Return a denial's reason, as a past event if the denial may have expired."""
    if not denial.is_temporary:
        return denial.reason
    return f"the last attempt, on {format_time(denial.at, TimeForm.DATE)}, was denied by {denial.reason}"


def _with_reason(cell: Cell, reason: str) -> Cell:
    """Return a test's cell, with the reason why it has no current result."""
    is_due = cell.state in ("never run", "outdated") or cell.is_outdated
    details = dict.fromkeys(filter(None, (cell.detail, reason)))
    return replace(cell, detail="; ".join(details)) if is_due else cell
