"""``why`` and ``audit --target`` for a user who may not exec. They show the namespace's summary."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any

from simian_army.core.model.namespaced_names import NAMESPACE
from simian_army.core.model.targets import NAMESPACE_PREFIXES, SHORT_KINDS, group_as_target, is_called
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.text import quoted, suggest, whole_number
from simian_army.core.util.values import Value
from simian_army.features.summaries.cli.printer import SummaryPrinter, WorkloadFault
from simian_army.features.summaries.cli.reading import PublishedSummary, read_summaries
from simian_army.platforms.kubernetes.api.kinds import KINDS
from simian_army.results.fleet.namespace_summary import WorkloadSummary
from simian_army.terminal import output
from simian_army.terminal.kubectl.cluster import Cluster
from simian_army.terminal.kubectl.invocation import FleetCommand
from simian_army.terminal.options import in_namespace, moment_of


class Query(Value):
    """The workload that the user named. ``name`` is empty for all workloads of the namespace."""

    namespace: str
    name: str = ""

    def matches(self, workload: WorkloadSummary) -> bool:
        """Return True if the name refers to this workload. ``shop/web`` can be both a Deployment and a Service."""
        group = f"{self.namespace}/{workload.kind}/{workload.name}"
        return not self.name or is_called(self.name, group_as_target(group))


class FaultFilter(Value):
    """The options of ``audit`` that select faults."""

    run: str
    monkey: str
    since: datetime | None
    last: int | None

    def select(self, faults: Sequence[WorkloadFault]) -> list[WorkloadFault]:
        """Return the matching faults, oldest first."""
        selected = []
        for workload, fault in sorted(faults, key=lambda entry: entry.fault.at):
            is_recent = self.since is None or fault.at >= self.since
            if is_recent and self.run in ("", fault.run) and self.monkey in ("", fault.monkey):
                selected.append(WorkloadFault(workload, fault))
        return selected[-self.last :] if self.last else selected


def works_with_summary(command: FleetCommand) -> bool:
    """Return True if a summary has what the command shows."""
    names_target = bool(command.values.get("target") or command.values.get("namespace"))
    return command.name == "why" or (command.name == "audit" and names_target)


def show_summary(cluster: Cluster, command: FleetCommand, clock: Clock) -> int:
    """Run ``why`` or ``audit``. Return 0, or 1 if a summary is invalid.

    Raises:
        UsageError: an argument is invalid, or `why` names an unknown workload.
        PlatformError: there is no summary, or the workload may be missing from it.
    """
    query = _parse_query(command.values)
    fault_filter = _parse_filter(command.values, clock)
    summaries, problems = read_summaries(cluster, query.namespace)
    for problem in problems:
        output.print_error(problem)

    is_listed = False
    for published in summaries:
        workloads = list(filter(query.matches, published.summary.workloads))
        is_listed |= bool(workloads)
        printer = SummaryPrinter(cluster, published, clock.now(), as_json=bool(command.values.get("as_json")))
        if command.name == "why":
            printer.print_decisions(workloads)
        elif workloads:
            printer.print_faults(fault_filter.select(list(_faults_of(workloads))), workloads)
        printer.print_source()
    if problems:
        return PlatformError.exit_code
    if not is_listed:
        _report_missing(query, summaries, is_error=command.name == "why" and bool(query.name))
    return 0


def _faults_of(workloads: Sequence[WorkloadSummary]) -> Iterator[WorkloadFault]:
    for workload in workloads:
        yield from (WorkloadFault(workload, fault) for fault in (*workload.faults, *workload.indirect_faults))


def _report_missing(query: Query, summaries: Sequence[PublishedSummary], *, is_error: bool) -> None:
    """Explain why no summary lists the workload. Only a complete summary shows that no monkey finds it."""
    subject = quoted(query.name) if query.name else f"any workload in {query.namespace}"
    if any(published.summary.omitted_workloads or not published.summary.is_complete for published in summaries):
        raise PlatformError(f"the summary does not list {subject}, but is incomplete; ask an operator of the fleet")
    names: list[str] = []
    for published in summaries:
        names += [f"{query.namespace}/{workload.name}" for workload in published.summary.workloads]
    message = f"the summary does not list {subject}: it has the workloads that a monkey finds or a fault has reached"
    if query.name:
        message += f"; {suggest(query.name, names) or 'if you meant a pod, specify its workload'}"
    if is_error:
        raise UsageError(message)
    output.note(message)


def _parse_query(values: Mapping[str, Any]) -> Query:
    target = values.get("target")
    words = " ".join(target) if isinstance(target, list | tuple) else target
    name = in_namespace(words if isinstance(words, str) else "", values.get("namespace"))
    if not values.get("namespace"):
        prefix = next((prefix for prefix in NAMESPACE_PREFIXES if name.startswith(prefix)), "")
        name = name.removeprefix(prefix)
    namespace = values.get("namespace") or name.rpartition(" ")[2].partition("/")[0]
    lacks_namespace = (namespace in KINDS or namespace in SHORT_KINDS) or (" " in name and "/" not in name)
    if not NAMESPACE.fullmatch(namespace) or (lacks_namespace and not values.get("namespace")):
        raise UsageError("specify a workload and its namespace, such as `shop/web` or `deployment/web -n shop`")
    return Query(namespace, "" if name == namespace else name)


def _parse_filter(values: Mapping[str, Any], clock: Clock) -> FaultFilter:
    if values.get("phase"):
        raise UsageError("--phase needs the ledger, and therefore pods/exec; a summary lists only faults and results")
    since = moment_of(values["since"], clock) if values.get("since") else None
    last = whole_number(values.get("last", ""))
    if "last" in values and not last:
        raise UsageError(f"--last {quoted(values['last'])}: expected a positive number")
    return FaultFilter(values.get("run", ""), values.get("monkey", ""), since, last)
