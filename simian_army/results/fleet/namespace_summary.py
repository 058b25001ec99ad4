"""The summary that the agent publishes in each namespace, for engineers who can read nothing else of the fleet.

It has no free text, only names, times and the codes of `summary_codes.py`, because messages can name other tenants'
workloads and quote their errors. Tenants can also edit it, so a summary that breaks any limit is rejected as a whole.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Annotated, Any, Literal

import msgspec
from msgspec import NODEFAULT, Meta, field, structs

from simian_army.core.evidence.causes import CauseCode
from simian_army.core.evidence.fault_evidence import PARTLY_MEASURED, Qualifier
from simian_army.core.util.conversion import decode
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value, replace
from simian_army.results.explain.retest_status import RetestStatus

MAX_SIZE = 256 * 1024
"""The maximum size in bytes: a quarter of a ConfigMap's limit, and enough for 100 workloads with ten faults each."""

MAX_FAULTS = 10
"""How many of a workload's latest faults are listed."""

MAX_INDIRECT_FAULTS = 5
"""How many faults on a workload's indirect dependencies are listed. They never displace its other faults."""

HISTORY_DAYS = 90
"""How far back faults and denials are listed. It covers ten weekly faults, and limits what a new leader must read."""

_YEARS = range(2000, 3000)  # converting a time near the year 1 or 9999 to another zone overflows

_Word = Annotated[str, Meta(pattern=r"\A[a-z0-9][a-z0-9._-]{0,62}\Z")]
_OptionalWord = Annotated[str, Meta(pattern=r"\A([a-z0-9][a-z0-9._-]{0,62})?\Z")]
_Kind = Annotated[str, Meta(pattern=r"\A[A-Za-z][A-Za-z0-9]{0,62}\Z")]
_Name = Annotated[str, Meta(pattern=r"\A[a-z0-9][a-z0-9.-]{0,252}\Z")]
_OptionalName = Annotated[str, Meta(pattern=r"\A([a-z0-9][a-z0-9.-]{0,252})?\Z")]
_Target = Annotated[str, Meta(pattern=r"\A([a-z-]{1,40} [A-Za-z0-9][A-Za-z0-9./:_-]{0,320})?\Z")]
_Hop = Annotated[str, Meta(pattern=r"\A([A-Za-z][A-Za-z0-9]{0,62}/[a-z0-9][a-z0-9.-]{0,252})?\Z")]
_OptInLabel = Annotated[str, Meta(pattern=r"\A(simian-army/[a-z0-9][a-z0-9._-]{0,62})?\Z")]
_Time = Annotated[datetime, Meta(tz=True)]
_Count = Annotated[int, Meta(ge=0, le=10**9)]

type Role = Literal["target", "affected", "caller", "indirect-caller"]
"""How a fault reached a workload: as its target, indirectly such as through a node, or through a dependency."""

type FaultResult = Literal["passed", "failed", "inconclusive", "not tested", "running"]


class Screening(Value, omit_defaults=True):
    """The part of a ``Plan`` that every version of the plug-in reads."""

    monkey: _Word
    code: _Word
    label: _OptInLabel = ""
    dry_run: bool = False


class Consent(Value, omit_defaults=True):
    """A workload's consent to at least one fault. ``label`` is the label that decides it, or that is missing."""

    code: _Word
    label: _OptInLabel = ""


class Plan(Value, omit_defaults=True):
    """The ``faults`` with which a monkey may reach a workload. ``code`` is ``eligible``, or says what denies them.

    - ``label``: the label that would opt the workload in, if one would.
    - ``target``: the faults' target, such as ``service shop/web``, unless that is the workload itself.
    - ``restarts``: True if the monkey also evicts the pods of this caller, before and after the fault.
    - ``next_run``: None if the faults are denied, or if the monkey has no schedule.
    """

    monkey: _OptionalWord
    code: _Word
    label: _OptInLabel = ""
    dry_run: bool = False
    faults: tuple[_Word, ...] = ()
    role: Role = "target"
    target: _Target = ""
    restarts: bool = False
    needs_approval: bool = False
    after_rollouts: bool = False
    next_run: _Time | None = None

    def __post_init__(self) -> None:
        check_time(self.next_run)


class PendingFault(Value):
    """A fault that awaits approval ``until`` a deadline."""

    run: _Word
    fault: _Word
    target: _Target
    role: Role
    until: _Time

    def __post_init__(self) -> None:
        check_time(self.until)


class SummaryFailure(Value, omit_defaults=True):
    """A failure that is open or blocks its workload. ``cause`` and the fields after it are those of its cause."""

    at: _Time
    run: _Word
    fault: _OptionalWord
    is_open: bool = False
    is_analysed: bool = False
    cause: CauseCode = CauseCode.UNKNOWN
    is_inferred: bool = False
    is_caller: bool = False
    pod: _OptionalName = ""
    container: _OptionalName = ""

    def __post_init__(self) -> None:
        check_time(self.at)


class SummaryDenial(Value):
    """A fault that a monkey selected, with a code for each guard that denied it."""

    at: _Time
    run: _Word
    monkey: _OptionalWord
    codes: tuple[_Word, ...]

    def __post_init__(self) -> None:
        check_time(self.at)


class PastFault(Value, omit_defaults=True):
    """A fault that reached a workload. ``target`` has the form ``pod shop/web-1``, and ``code`` explains ``result``.

    - ``restarted_pods``: how many of a caller's pods the run evicted to restart it.
    - ``via``: an indirect caller's path, such as ``Deployment/web``. A workload in another namespace has an empty name.
    - ``cause``: the ``CauseCode`` of the workload's own failure, if one was recorded.
    - ``until``: the deadline of a fault that has not been reverted yet.
    """

    at: _Time
    run: _Word
    monkey: _OptionalWord
    fault: _OptionalWord
    target: _Target
    role: Role
    result: FaultResult
    code: _Word
    restarted_pods: _Count = 0
    via: tuple[_Hop, ...] = ()
    qualifier: Qualifier = ""
    cause: _OptionalWord = ""
    is_partly_measured: bool = False
    until: _Time | None = None

    def __post_init__(self) -> None:
        check_time(self.at)
        check_time(self.until)

    @property
    def shown_qualifier(self) -> str:
        """The text in parentheses after ``passed``, if any."""
        return PARTLY_MEASURED if self.is_partly_measured else self.qualifier


class WorkloadSummary(Value, omit_defaults=True):
    """The codes of one workload's view. ``faults`` are oldest first, and ``omitted_faults`` earlier ones did not fit.

    Only ``indirect_faults`` has the role ``indirect-caller``, for which earlier versions would reject ``faults``.
    """

    kind: _Kind
    name: _Name
    screenings: tuple[Screening, ...] = ()
    denial: SummaryDenial | None = None
    faults: Annotated[tuple[PastFault, ...], Meta(max_length=MAX_FAULTS)] = ()
    omitted_faults: _Count = 0
    indirect_faults: Annotated[tuple[PastFault, ...], Meta(max_length=MAX_INDIRECT_FAULTS)] = ()
    consent: Consent | None = None
    plans: tuple[Plan, ...] = ()
    is_halted: bool = False
    blocked_by: tuple[_Word, ...] = ()
    pending: tuple[PendingFault, ...] = ()
    failures: tuple[SummaryFailure, ...] = ()
    retest: RetestStatus | None = None


class NamespaceSummary(Value):
    """The content of one fleet's ConfigMap in one namespace.

    - ``is_complete``: False if the halts could not be read, or a monkey's latest search may have missed workloads here.
    - ``texts``: the text of each code, for users who read the ConfigMap directly. Our commands never print these.
    """

    version: Literal[1]
    fleet: _Word
    workloads: tuple[WorkloadSummary, ...]
    omitted_workloads: _Count = 0
    is_complete: bool = True
    history_days: _Count = HISTORY_DAYS
    texts: Mapping[str, str] = field(default_factory=dict)


def encode_summary(summary: NamespaceSummary, code_texts: Mapping[str, str]) -> str:
    """Return the summary as JSON of at most ``MAX_SIZE`` bytes, with the texts of the codes that it uses.

    If it is too large, omit the faults on indirect dependencies first, then the oldest faults of each workload, and
    then the last workloads. An invalid value would make readers reject the whole summary, so it is left out and logged.
    """
    workloads = [valid for workload in summary.workloads if (valid := _valid_workload(workload))]
    texts = {code: code_texts[code] for code in sorted(set(_codes(workloads)))}

    def encode(listed: Sequence[WorkloadSummary]) -> bytes:
        omitted = len(summary.workloads) - len(listed)
        return msgspec.json.encode(replace(summary, workloads=tuple(listed), omitted_workloads=omitted, texts=texts))

    for fault_count in range(MAX_FAULTS + MAX_INDIRECT_FAULTS, 0, -1):
        workloads = [_with_latest_faults(workload, fault_count) for workload in workloads]
        if len(encoded := encode(workloads)) <= MAX_SIZE:
            return encoded.decode()
    while len(encoded) > MAX_SIZE:
        workloads = workloads[: len(workloads) * MAX_SIZE // len(encoded)]
        encoded = encode(workloads)
    return encoded.decode()


def decode_summary(text: str) -> NamespaceSummary:
    """Parse an untrusted summary.

    Raises:
        ValueError: the summary is too large, is malformed, or has another version. The message does not quote it.
    """
    if len(text) > MAX_SIZE:
        raise ValueError(f"it exceeds the limit of {MAX_SIZE // 1024} KiB")
    try:
        summary = decode(text, NamespaceSummary)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        summary = None
    if summary is None or not all(_is_valid_retest(each.retest) for each in summary.workloads if each.retest):
        raise ValueError("it was edited, or was written by a newer version of Simian Army")
    return summary


def check_time(moment: datetime | None) -> None:
    """Raise ``ValueError`` if no agent can have written this time."""
    if moment and (moment.tzinfo is None or moment.year not in _YEARS):
        raise ValueError("invalid time")


def _valid_workload(
    workload: WorkloadSummary,
) -> WorkloadSummary | None:
    """Return a workload without its invalid values, or None if its kind or name is invalid."""
    name = f"{workload.kind}/{workload.name}"
    if not _is_valid(WorkloadSummary(workload.kind, workload.name), WorkloadSummary):
        warn("omitted a workload from the summary", workload=name, why="its kind or name is invalid")
        return None

    def valid_entries[Entry: (Screening, Consent, Plan, PendingFault, SummaryFailure, SummaryDenial, PastFault)](
        entries: Sequence[Entry],
    ) -> tuple[Entry, ...]:
        return tuple(valid for entry in entries if (valid := _valid_entry(entry, name)))

    return replace(
        workload,
        screenings=valid_entries(workload.screenings),
        denial=_valid_entry(workload.denial, name) if workload.denial else None,
        faults=valid_entries(workload.faults),
        indirect_faults=valid_entries(workload.indirect_faults),
        consent=_valid_entry(workload.consent, name) if workload.consent else None,
        plans=valid_entries(workload.plans),
        blocked_by=tuple(run for run in workload.blocked_by if _is_valid(run, _Word)),
        pending=valid_entries(workload.pending),
        failures=valid_entries(workload.failures),
        retest=workload.retest if workload.retest and _is_valid_retest(workload.retest) else None,
    )


def _valid_entry[Entry: (Screening, Consent, Plan, PendingFault, SummaryFailure, SummaryDenial, PastFault)](
    entry: Entry, workload: str
) -> Entry | None:
    """Return an entry with its invalid optional fields blanked, or None if a required field is invalid."""
    if _is_valid(entry, type(entry)):
        return entry
    for spec in structs.fields(entry):
        if _is_valid(getattr(entry, spec.name), spec.type):
            continue
        blank = "" if spec.default is NODEFAULT else spec.default
        if not _is_valid(blank, spec.type):
            warn("omitted an entry from the summary", workload=workload, why=f"its {spec.name} is invalid")
            return None
        warn("blanked a field in the summary", workload=workload, why=f"its {spec.name} is invalid")
        entry = replace(entry, **{spec.name: blank})
    return entry


def _is_valid_retest(status: RetestStatus) -> bool:
    """Apply a summary's limits to a status, whose own type accepts any text and any time."""
    words = [value for value in structs.astuple(status) if isinstance(value, str) and value is not status.left_open]
    times = [value for value in structs.astuple(status) if isinstance(value, datetime)]
    return _is_valid(words, list[_OptionalWord]) and all(each.tzinfo and each.year in _YEARS for each in times)


def _is_valid(value: object, kind: Any) -> bool:
    try:
        decode(msgspec.json.encode(value), kind)
    except msgspec.ValidationError:
        return False
    return True


def _codes(workloads: Sequence[WorkloadSummary]) -> Iterator[str]:
    for workload in workloads:
        yield from (screening.code for screening in workload.screenings)
        yield from workload.denial.codes if workload.denial else ()
        yield from (fault.code for fault in (*workload.faults, *workload.indirect_faults))


def _with_latest_faults(workload: WorkloadSummary, count: int) -> WorkloadSummary:
    """Keep the latest ``count`` faults. Only a count above ``MAX_FAULTS`` leaves room for indirect ones."""
    faults = workload.faults[-count:]
    room = count - MAX_FAULTS
    indirect = workload.indirect_faults[-room:] if room > 0 else ()
    removed = len(workload.faults + workload.indirect_faults) - len(faults + indirect)
    return replace(workload, faults=faults, indirect_faults=indirect, omitted_faults=workload.omitted_faults + removed)
