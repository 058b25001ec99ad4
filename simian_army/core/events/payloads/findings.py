"""The payloads of conformity findings and of changes to them."""

from collections.abc import Sequence
from datetime import datetime

from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.fields import (
    Payload,
    coded,
    integer,
    part,
    text,
    texts,
    time,
    values,
)
from simian_army.core.events.payloads.results import CaseRow
from simian_army.core.model.reasons import Reason


class AwaitedRow(Payload):
    """A pending run that starts once a workload's rollout has been stable for long enough.

    ``kind``, ``name`` and ``scope`` identify the workload, and ``revision`` is the revision that was rolled out.
    """

    run: str = text("run")
    at: datetime = time("at")
    revision: str = text("revision")
    kind: str = text("kind")
    name: str = text("name")
    scope: str = text("scope")


class FindingData(EventData):
    """The payload of a FOUND event, which records a ``Finding``.

    These fields are set only for some findings:

    - ``state``: the finding's state, if a monkey reported the finding.
    - ``awaited``: the pending run that a rollout has triggered.
    - ``case``: the details of a rollback.
    - ``cause``: the number that identifies the remedy (corrective action) closed with `simian analyse --done`.
    """

    rule: str = text("rule")
    severity: str = text("severity")
    detail: str = text("detail")
    coded_detail: Reason = coded("detail")
    state: str = text("state", optional=True)
    remedy: str = text("remedy", optional=True)
    proof: str = text("proof", optional=True)
    group: str = text("group")
    awaited: AwaitedRow = part("awaited", AwaitedRow)
    case: CaseRow = part("case", CaseRow)
    cause: int = integer("number")

    def without_target(self) -> FindingData:
        """Return the finding as a run's summary lists it."""
        return self.without("target")


class ReferenceData(FindingData):
    """The payload of a FOUND event that stands for those of a run's findings that earlier rows already hold.

    ``row_ranges`` has the first and last number of each range of such rows. Alternatively, ``same_as`` is the row of an
    earlier reference that lists them.
    """

    row_ranges: Sequence[tuple[int, int]] = values("repeats", tuple[tuple[int, int], ...], ())
    same_as: int = integer("repeats_same_as")

    @property
    def is_reference(self) -> bool:
        """False if the event is an ordinary finding."""
        return bool(self.same_as or self.row_ranges)


class WriteOffData(FindingData):
    """The payload of a FOUND event that writes off a ``route`` which failed under the ``fault`` with this ID.

    ``closed`` names the workloads whose failure this closes, because this was their only failed route. If a
    deleted workload is written off, ``route`` is that workload's name.
    """

    fault: str = text("fault")
    route: str = text("route")
    closed: Sequence[str] = texts("closed")


class ChangeData(EventData):
    """The payload of a CHANGED event: how many findings are new since the last run, and how many are resolved."""

    new: int = integer("new")
    gone: int = integer("gone")
    severity: str = text("severity")
    detail: str = text("detail")
