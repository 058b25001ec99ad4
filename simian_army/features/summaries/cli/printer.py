"""Print a namespace's summary. Every sentence and command is built here, and only validated names are copied."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any, NamedTuple

from simian_army.core.util.printed_commands import Destination, thread_destination
from simian_army.core.util.text import age, counted
from simian_army.core.util.times import TimeForm, format_time, zone_name
from simian_army.core.util.values import Value
from simian_army.features.summaries.cli.reading import PublishedSummary
from simian_army.features.summaries.entries import to_view
from simian_army.features.summaries.texts import code_text
from simian_army.results.base.phrases import workload_names
from simian_army.results.base.result import qualified
from simian_army.results.fleet.namespace_summary import (
    MAX_FAULTS,
    MAX_INDIRECT_FAULTS,
    PastFault,
    Screening,
    SummaryDenial,
    WorkloadSummary,
)
from simian_army.results.fleet.summary_codes import ELIGIBLE, OPTED_IN
from simian_army.results.fleet.workload_view import WorkloadView, describe_fault
from simian_army.results.resilience.published import CLOCK_SKEW
from simian_army.terminal import output
from simian_army.terminal.kubectl.cluster import Cluster, printed
from simian_army.terminal.workloads import print_conditions, print_plans, print_results

LABEL_DELAY = "A new label can take five minutes to show here."


class WorkloadFault(NamedTuple):
    """A fault, and the workload whose entry lists it."""

    workload: WorkloadSummary
    fault: PastFault


class SummaryPrinter(Value):
    """Prints parts of one summary, as text or as one JSON object per line."""

    cluster: Cluster
    published: PublishedSummary
    now: datetime
    as_json: bool

    def print_source(self) -> None:
        """Print the summary's origin, age and gaps to stderr."""
        summary = self.published.summary
        updated = self._updated
        changed = f"it last changed {age(self.now - updated)} ago" if updated else "its age is unknown"
        output.note(
            f"From the summary that fleet {summary.fleet} publishes in namespace {self.published.namespace}; "
            f"{changed}. Anyone who can edit ConfigMaps there can alter it."
        )
        if summary.omitted_workloads:
            output.note(f"The summary omits {counted(summary.omitted_workloads, 'workload')} that did not fit.")
        if not summary.is_complete:
            output.note("The agent could not read everything, so the summary may be incomplete or outdated.")

    def print_decisions(self, workloads: Sequence[WorkloadSummary]) -> None:
        """Print each workload's view."""
        for workload in workloads:
            if self.as_json:
                output.dump(self._workload_json(workload))
            else:
                self._print_workload(workload)

    def print_faults(self, faults: Sequence[WorkloadFault], workloads: Sequence[WorkloadSummary]) -> None:
        """Print faults with their results, and say which of these workloads' faults a summary does not have."""
        if self.as_json:
            for workload, fault in faults:
                output.dump({"workload": self._name(workload), **_fault_json(fault), "summary": self._source_json()})
        elif faults:
            output.table((f"at ({zone_name()})", "run", "result", "what"), map(self._fault_row, faults))
        else:
            output.say("no faults match")
        days = self.published.summary.history_days
        output.note(
            f"A summary has at most the last {MAX_FAULTS} faults of each workload, and {MAX_INDIRECT_FAULTS} on its "
            f"indirect dependencies, from the past {days} days."
        )
        if omitted := sum(workload.omitted_faults for workload in workloads):
            output.note(f"This one omits {counted(omitted, 'earlier fault')} that did not fit.")

    @property
    def _updated(self) -> datetime | None:
        """When the summary last changed; None if that is unknown. A time in the future must not look fresh."""
        updated = self.published.updated
        return updated if updated and updated <= self.now + CLOCK_SKEW else None

    def _name(self, workload: WorkloadSummary) -> str:
        return f"{self.published.namespace}/{workload.kind}/{workload.name}"

    def _short_name(self, workload: WorkloadSummary) -> str:
        namesakes = [other for other in self.published.summary.workloads if other.name == workload.name]
        return workload_names(map(self._name, namesakes))[self._name(workload)]

    def _view(self, workload: WorkloadSummary) -> WorkloadView:
        return to_view(self._name(workload), workload, is_complete=self.published.summary.is_complete)

    def _opt_in_command(self, workload: WorkloadSummary, label: str) -> str:
        words = ("label", workload.kind.lower(), workload.name, f"{label}=enabled", "--overwrite")
        return printed(self.cluster.kubectl(*words, namespace=self.published.namespace))

    # Text

    def _print_workload(self, workload: WorkloadSummary) -> None:
        # The commands in the advice must name the reader's own context and kubeconfig.
        with thread_destination(Destination(context=self.cluster.context, kubectl_flags=printed(self.cluster.flags))):
            view = self._view(workload)
            output.say(view.headline(self._short_name(workload)), "bold")
            if view.consent and view.consent.code == OPTED_IN and view.consent.label:
                output.say(f"It has opted in with the label {view.consent.label}.")
            print_conditions(view)
        print_plans(view.plans, self.now)
        labels = [plan.label for plan in view.plans if plan.label]
        for label in dict.fromkeys(labels):
            output.remedy(self._opt_in_command(workload, label), "To opt in", 0)
        if labels:
            output.say(LABEL_DELAY)
        if workload.denial:
            self._print_denial(workload.denial)
        print_results(view)
        if workload.faults:
            output.remedy(self.cluster.plugin("audit", "--target", view.workload), "To see its recent faults", 0)

    def _print_denial(self, denial: SummaryDenial) -> None:
        monkey = f" of monkey {denial.monkey}" if denial.monkey else ""
        output.say(f"Latest denial: run {denial.run}{monkey}, {self._when(denial.at)}")
        for code in denial.codes:
            output.say(f"  {code}: {code_text(code)}")

    def _when(self, moment: datetime) -> str:
        return f"{format_time(moment, TimeForm.WEEKDAY_SECOND)} ({age(self.now - moment)} ago)"

    def _fault_row(self, entry: WorkloadFault) -> tuple[str, ...]:
        workload, fault = entry
        what = f"{self._short_name(workload)}: {describe_fault(fault)}; {_result_text(fault)}"
        return (
            format_time(fault.at, in_table=True),
            fault.run,
            qualified(fault.result, fault.shown_qualifier),
            what,
        )

    # JSON

    def _source_json(self) -> dict[str, Any]:
        summary = self.published.summary
        updated = self._updated
        return {
            "fleet": summary.fleet,
            "updated": updated and updated.isoformat(),
            "age_seconds": updated and max(0, int((self.now - updated).total_seconds())),
            "complete": summary.is_complete,
            "omitted_workloads": summary.omitted_workloads,
        }

    def _workload_json(self, workload: WorkloadSummary) -> dict[str, Any]:
        return {
            "workload": self._name(workload),
            **self._view(workload).as_json(),
            "monkeys": [self._screening_json(workload, screening) for screening in workload.screenings],
            "denial": workload.denial and _denial_json(workload.denial),
            "faults": [_fault_json(fault) for fault in workload.faults],
            "omitted_faults": workload.omitted_faults,
            "summary": self._source_json(),
        }

    def _screening_json(self, workload: WorkloadSummary, screening: Screening) -> dict[str, Any]:
        return {
            "monkey": screening.monkey,
            "eligible": screening.code == ELIGIBLE,
            "dry_run": screening.dry_run,
            **_code_json(screening.code),
            "opt_in": self._opt_in_command(workload, screening.label) if screening.label else None,
        }


def _result_text(fault: PastFault) -> str:
    return code_text(fault.code) + (f" (cause: {fault.cause})" if fault.cause else "")


def _code_json(code: str) -> dict[str, str]:
    return {"code": code, "reason": code_text(code)}


def _denial_json(denial: SummaryDenial) -> dict[str, Any]:
    reasons = [_code_json(code) for code in denial.codes]
    return {"at": denial.at.isoformat(), "run": denial.run, "monkey": denial.monkey or None, "reasons": reasons}


def _fault_json(fault: PastFault) -> dict[str, Any]:
    return {
        "at": fault.at.isoformat(),
        "run": fault.run,
        "monkey": fault.monkey or None,
        "fault": fault.fault,
        "target": fault.target,
        "role": fault.role,
        "via": [hop or None for hop in fault.via],
        "restarted_pods": fault.restarted_pods,
        "result": fault.result,
        "qualifier": fault.shown_qualifier,
        "cause": fault.cause or None,
        **_code_json(fault.code),
    }
