"""Publish the summary of an attended test on its workload, with the credentials of the user who ran the test."""

from collections.abc import Sequence
from contextlib import ExitStack, suppress
from datetime import datetime
from typing import Literal

from simian_army.app.cluster import kubernetes_of
from simian_army.app.context import Context
from simian_army.app.platforms import connect
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import Code
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.util.errors import Conflict, Forbidden, Gone, Refused, SimianError, Unknown
from simian_army.core.util.text import one_line
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import PLATFORM
from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS, at
from simian_army.platforms.kubernetes.objects.subjects import subject_facts
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.workload_annotation import ChangedSpec, ChangesSpec, annotate_workload
from simian_army.platforms.kubernetes.workloads.health import motion
from simian_army.results.fleet.coverage import MAX_AGE
from simian_army.results.resilience.closing import without_doubtful_passes
from simian_army.results.resilience.published import ANNOTATION, Summary, parse_summary, write_summary
from simian_army.results.runs.view import view_ended_run

type PublicationState = Literal[
    "published", "stopped", "forbidden", "changes spec", "changed spec", "unknown", "failed"
]

ATTEMPTS = 3
"""How often to read and patch the workload. Any status update in between fails the patch's precondition."""

_HANDS_OFF = frozenset({Code.HALTED, Code.HALT_UNKNOWN, Code.DENIED, Code.CONSENT_UNCHECKED})
"""The reasons for ending a test that also forbid touching its workload."""


class Publication(Value):
    """The outcome of an attempt to publish a summary, and a message for the user."""

    outcome: PublicationState
    message: str


def publish_summary(context: Context, events: Sequence[AuditEvent]) -> Publication | None:
    """Write a finished run's results to its workload's annotation. Failures are returned, and never raised.

    Return None if `resilience.publish` is off, or if no test has a result, as in a dry run.
    """
    tested = next((event for event in events if event.phase is Phase.TESTED), None)
    fault = next(iter(view_ended_run(events).record.injected), None)
    if not (context.loaded.settings.resilience.publish and tested and fault and (report := fault.report)):
        return None
    if all(test.result == "not tested" for test in report.tests):
        return None
    if fault.why.code in _HANDS_OFF:
        return _unpublished(context, "stopped", "a halt or a guard stopped the test")
    return _publish(context, _workload(events), report, tested.at)


def _publish(context: Context, workload: Target, report: ResilienceReport, time: datetime) -> Publication | None:
    name = f"{workload.kind} {workload.scope}/{workload.name}"
    try:
        with ExitStack() as closing:
            connected = connect(context.loaded, context.clock, closing)
            cluster = kubernetes_of(connected.platforms)
            if cluster is None or PLATFORM in connected.servers:  # an embedded cluster ends with its connection
                return None
            summary = _write(cluster, workload, report, time)
    except SimianError as error:
        return _explain(context, name, error)
    message = f"Published a summary in the annotation {ANNOTATION} of {name}."
    if summary and (still_open := _passed_but_open(summary, report)):
        message += (
            f" It still lists {', '.join(still_open)}, which an earlier test found on other routes or under other "
            "conditions."
        )
    return Publication("published", message)


def _passed_but_open(summary: Summary, report: ResilienceReport) -> list[str]:
    """Return the listed weaknesses that this run has passed. If a colleague found them, the ledger may lack them."""
    passed = {(test.title, each) for test in without_doubtful_passes(report).tests for each in test.ruled_out}
    listed = ((test.title, each) for test in summary.tests for each in test.weaknesses)
    return [f"{weakness} ({title})" for title, weakness in listed if (title, weakness) in passed]


def _explain(context: Context, name: str, error: SimianError) -> Publication:
    problem = one_line(str(error), 400)
    match error:
        case Forbidden():
            return _unpublished(context, "forbidden", f"you may not patch {name}")
        case ChangesSpec():
            return _unpublished(context, "changes spec", f"if {name} were annotated, {problem}")
        case ChangedSpec():
            return Publication("changed spec", f"Warning: {name} was annotated, and {problem}. Check for a rollout.")
        case Unknown():
            return Publication("unknown", f"The summary may not have been published: {problem}")
    return _unpublished(context, "failed", f"cannot annotate {name}: {problem}")


def _write(cluster: Kubernetes, workload: Target, report: ResilienceReport, time: datetime) -> Summary | None:
    for _ in range(ATTEMPTS):
        if (obj := cluster.get(workload)) is None:
            raise Gone("the workload was deleted or recreated")
        # The controller would copy the summary to the new ReplicaSet, and a rollback could be delayed.
        if report.revision not in ("", subject_facts(workload.kind, obj)["revision"]):
            raise Refused("a new revision was deployed during the test")
        if workload.kind == "deployment" and (change := motion("Deployment", obj)):
            raise Refused(change)
        earlier = str((at(obj, ANNOTATIONS) or {}).get(ANNOTATION, ""))
        text = write_summary(report, workload.id, time, earlier, MAX_AGE)
        with suppress(Conflict):
            annotate_workload(cluster, workload, obj, ANNOTATION, text)
            return parse_summary(text, time)
    raise Refused("the workload keeps changing")


def _workload(events: Sequence[AuditEvent]) -> Target:
    intent = next(event for event in events if event.phase is Phase.INTENDED)
    data = IntentData.of(intent)
    return Target(PLATFORM, data.target_kind, intent.target, data.name, data.scope, data.group, None, {})


def _unpublished(context: Context, outcome: PublicationState, reason: str) -> Publication:
    is_shared = context.ledger.database.file is None
    return Publication(outcome, f"The result stays {'in the ledger' if is_shared else 'on this machine'}: {reason}.")
