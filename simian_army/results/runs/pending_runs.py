"""Describe a run that awaits approval. Every output shows this description, so that no approver decides blindly."""

from collections.abc import Iterator, Sequence
from datetime import datetime

from simian_army.core.events.approvals import PendingApproval, pending_approvals, read_approvers
from simian_army.core.events.backends import Ledger
from simian_army.core.model.entities import Json
from simian_army.core.model.params import declared_params, describe_params, find_admin_values
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.grouping import group_by
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import span
from simian_army.core.util.times import format_time
from simian_army.core.util.values import Value, replace
from simian_army.results.base.explanation import Advice
from simian_army.results.base.phrases import monkey_text, workload_names


class PendingRun(Value):
    """A run's faults that await approval, and the operators who have approved it so far."""

    faults: Sequence[PendingApproval]
    approvers: Sequence[str] = ()

    @property
    def id(self) -> str:
        """The run's ID."""
        return self.faults[0].run.id

    @property
    def headline(self) -> str:
        """A sentence that names the run and its deadline."""
        first = self.faults[0]
        return f"Run {self.id} ({monkey_text(first.run.entry)}) is awaiting approval until {format_time(first.until)}."

    @property
    def next(self) -> list[Advice]:
        """The commands that approve and reject the run."""
        commands = dict.fromkeys(pending.command for pending in self.faults)
        return [*(Advice("To approve it", each) for each in commands), how_to_reject(self.id)]

    def rows(self, *, is_public: bool = False) -> Iterator[tuple[str, str]]:
        """Yield the label and text of each fact. ``is_public`` also hides the values of administrators' parameters."""
        first = self.faults[0]
        if first.has_unknown_requester:
            yield "requester", f"unknown (a GameDay object in namespace {first.run.only_in})"
        else:
            yield "requester", first.requester or "not recorded"
        yield "reason", first.run.reason or "none given"
        yield from self._fault_rows(is_public=is_public)
        affected = sorted({workload for pending in self.faults for workload in pending.affected})
        if affected and not is_public:  # a notification may reach a tenant
            yield "affects", ", ".join(workload_names(affected).values())
        for caller in dict.fromkeys(caller for pending in self.faults for caller in pending.restarts):
            yield "restarts", caller
        if first.run.waiver:
            yield "waiver", str(first.run.waiver)
        if first.needs_operator and first.approvers_needed > 1:
            yield "approvers", f"{first.approvers_needed} are needed; so far: {', '.join(self.approvers) or 'none'}"

    def _fault_rows(self, *, is_public: bool) -> Iterator[tuple[str, str]]:
        """Yield the rows of each distinct fault, with all of its targets."""
        targets = dict[tuple[str, str, str], list[str]]()
        for fault in (pending.fault for pending in self.faults):
            params = describe_fault_params(fault.kind, fault.params, is_public=is_public)
            hold = span(fault.hold) if fault.hold else ""
            targets.setdefault((fault.kind, params, hold), []).append(str(fault.target))
        for (kind, params, hold), names in targets.items():
            yield "fault", f"{kind} on {', '.join(names)}"
            if params:
                yield "parameters", params
            if hold:
                yield "hold", hold


def pending_runs(ledger: Ledger, now: datetime) -> list[PendingRun]:
    """Return the runs that await approval, oldest first.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    faults = group_by(pending_approvals(ledger, now), lambda pending: pending.run.id)
    return [PendingRun(waiting, read_approvers(ledger, run)) for run, waiting in faults.items()]


def how_to_reject(run: str) -> Advice:
    """Return the command that rejects a pending run."""
    return Advice("To reject it", simian("revert {}", run))


def describe_fault_params(kind: str, params: Json, *, is_public: bool = False) -> str:
    """Return a fault's parameters without their secrets. ``is_public`` also hides those for administrators."""
    plugin = installed("fault").get(kind)
    if not (plugin and plugin.make):  # without the declarations, any value may be a secret
        return ", ".join(f"{name}=(hidden)" for name in params)
    declared = declared_params(plugin.options.params)
    for name in find_admin_values(declared, params) if is_public else ():
        declared[name] = replace(declared[name], is_secret=True)
    return describe_params(declared, params)
