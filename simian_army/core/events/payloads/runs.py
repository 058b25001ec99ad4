"""The payloads of the events that start, skip, announce or summarise a run."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime

from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.fields import (
    ARRAY,
    Payload,
    coded,
    flag,
    integer,
    json_object,
    json_or_none,
    rows,
    seconds,
    stored,
    text,
    texts,
    time,
    values,
)
from simian_army.core.model.entities import Json
from simian_army.core.model.owner_retests import RequestedRetest
from simian_army.core.model.reasons import Reason
from simian_army.core.model.unmet_needs import Need

SEE_REASON = "see the reason"
"""The text that is stored in place of a suggested fix when a denial has no known fix.

Do not reword it: stored values are compared with this exact string.
"""


class DecisionRow(Payload):
    """The decision of one guard. See ``Decision``."""

    guard: str = text("guard")
    allowed: bool = flag("allowed", default=True)
    reason: str = text("reason")
    coded_reason: Reason = coded("reason")
    lifted_by: str = text("lifted_by", optional=True)


class IneligibleRow(Payload):
    """One reason why targets were not eligible for a fault, and the number of targets that it applied to.

    If ``guard`` is empty, the row is a total for all the reasons that are not listed separately.
    ``target`` is set only if the run was restricted to one target or group, and had nothing eligible.
    """

    guard: str = text("guard")
    target: str = text("name", optional=True)
    reason: str = text("reason")
    coded_reason: Reason = coded("reason")
    count: int = integer("count")


class SelectedRow(Payload):
    """The display name and ID of a target that a run selected."""

    name: str = text("name")
    id: str = text("id")


class WarningRow(SelectedRow):
    """A warning about one of the faults that a run selected."""

    warning: str = text("warning")


class DeniedRow(SelectedRow):
    """A denied fault. ``changes`` holds the suggested fix for each guard's denial.

    ``reached`` has the other workloads that it would affect, unless an earlier row names them for the same ``fault``.
    Only `simian inject` has ``needs``. Events written by early versions of Simian Army have no ``group``.
    """

    group: str | None = stored("group", (str,), None)
    decisions: Sequence[DecisionRow] = rows("verdicts", DecisionRow)
    changes: Mapping[str, str] = json_object("changes")
    fault: str = text("fault", optional=True)
    reached: Sequence[str] = texts("reached", optional=True)
    needs: tuple[Need, ...] = values("needs", tuple[Need, ...], ())

    def change_for(self, guard: str) -> str:
        """Return the suggested fix for this guard's denial, or an empty string if there is none."""
        change = str(self.changes.get(guard, ""))
        return "" if change == SEE_REASON else change


class SelectionData(EventData):
    """How many targets a run found, how many were eligible, and how many faults the run may inject.

    ``reports_only`` is true if the run's monkey is read-only.
    """

    found: int = integer("candidates")
    eligible: int = integer("eligible")
    wanted: int = integer("want")
    not_eligible: Sequence[IneligibleRow] = rows("spared", IneligibleRow)
    reports_only: bool = flag("reports")


class RunData(SelectionData):
    """The payload of a FIRED event, which records the start of a run.

    ``at`` is the run's scheduled time, ``seed`` is its random seed, and ``digest`` is a hash of the targets it found.

    - ``due``: the groups that were due for a fault. ``announced``: the targets whose owners were notified in advance.
    - ``gaps``: the namespaces, regions or servers that could not be read.
    - ``skipped``: how many of a read-only monkey's eligible targets it does not check.
    - ``is_single``: the run is for one target or group.
    - ``is_rehearsal``: this is a dry run, started from the CLI by a process that was not the fleet's leader.
    - ``reason``: the ``--reason`` of a command that ran without an agent.
    - ``is_scheduled``: the monkey's schedule started the run. Earlier versions did not record this.
    - ``retest``: the failure that the run repeats at its owner's request, if any. ``must_close``: see ``Run``.
    """

    at: datetime = time("at")
    seed: str = text("seed")
    digest: str = text("digest")
    due: Sequence[str] = texts("due")
    exposure: Json | None = json_or_none("exposure")
    gaps: Sequence[str] = texts("gaps")
    skipped: int = integer("skipped", optional=True)
    is_single: bool = flag("single")
    is_rehearsal: bool = flag("rehearsal")
    is_scheduled: bool = flag("scheduled", optional=True)
    reason: str = text("reason", optional=True)
    announced: Sequence[str] = texts("announced")
    retest: RequestedRetest | None = values("retest", RequestedRetest, None)
    must_close: Sequence[tuple[str, str]] = values("must_close", tuple[tuple[str, str], ...], ())


class SummaryData(SelectionData):
    """A run's summary, stored as the payload of a DENIED or CLOSED event that has no target.

    A summary is written if a user requested the run, or if an explanation is needed for faults that were not injected.

    ``taken`` is the number of faults that were allowed, and ``denied_by`` counts the denials by guard.
    """

    taken: int = integer("taken")
    waiting: Sequence[Json] = stored("waiting", ARRAY, (), encode=list)
    denied_by: Mapping[str, int] = json_object("refused")
    denied: Sequence[DeniedRow] = rows("drawn", DeniedRow)
    warnings: Sequence[WarningRow] = rows("warnings", WarningRow)
    findings: Sequence[SelectedRow] = rows("findings", SelectedRow)

    @property
    def is_summary(self) -> bool:
        """True if the event contains a run summary.

        Checking the event type is not enough: a DENIED or CLOSED event may instead describe a single fault or revert.
        """
        return "taken" in self.data

    @property
    def omits_findings(self) -> bool:
        """True if a read-only monkey's summary was stored without its findings, which the run's FOUND events hold."""
        return self.reports_only and "findings" not in self.data

    @property
    def omits_denials(self) -> bool:
        """True if a response was stored without its denied faults, which the run's DENIED event holds."""
        return bool(self.denied_by) and "drawn" not in self.data

    def for_storage(self) -> SummaryData:
        """Return the summary without what the run's other events hold. The ledger restores it when the run is read."""
        summary = self.without("drawn") if self.denied_by else self
        return summary.without("findings") if self.reports_only else summary

    def denials(self) -> Iterator[tuple[DeniedRow, DecisionRow]]:
        """Yield a ``(fault, decision)`` pair for each guard decision that denied a fault."""
        return ((fault, decision) for fault in self.denied for decision in fault.decisions if not decision.allowed)


class SkipData(EventData):
    """The payload of a SKIPPED event that has no target.

    Such an event records that a run was skipped, or that a request or a game day was refused.

    ``at`` is when the run was due. If a CLI command sent the request, that command exits with ``exit_code``.
    ``refusal`` is the part of the reason that is safe to show in a GameDay resource's status.
    """

    reason: str = text("reason")
    coded_reason: Reason = coded("reason")
    at: datetime = time("at")
    exit_code: int | None = stored("code", (int,), None)
    refusal: str = text("refusal")


class FailureData(EventData):
    """The payload of a FAILED event, which records the error that ended a run."""

    error: str = text("error")


class AnnouncedFaultRow(Payload):
    """The stored form of an ``AnnouncedFault``."""

    kind: str = text("kind")
    place: str = text("place")


class AnnouncedWorkloadRow(Payload):
    """The stored form of an ``AnnouncedWorkload``."""

    name: str = text("name")
    place: str = text("place")
    spare: str = text("spare")


class AnnouncementData(EventData):
    """The payload of an ANNOUNCED event, which records that workload owners were warned of an upcoming run.

    ``at`` is the time of the run, and ``when`` is the same time formatted in the fleet's time zone. See
    ``Announcement`` for details.
    """

    for_run: str = text("for_run")
    at: datetime = time("at")
    fault: str = text("kind")
    faults: Sequence[AnnouncedFaultRow] = rows("faults", AnnouncedFaultRow)
    hold: float = seconds("hold")
    workloads: Sequence[AnnouncedWorkloadRow] = rows("workloads", AnnouncedWorkloadRow)
    when: str = text("when")
    retest: RequestedRetest | None = values("retest", RequestedRetest, None)
    detail: str = text("detail")
