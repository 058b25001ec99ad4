"""A namespace's summary is bounded in size, and a malformed one is rejected."""

from datetime import UTC, datetime, timedelta

import pytest
from structlog.testing import capture_logs

from simian_army.core.util.values import replace
from simian_army.features.summaries.texts import TEXTS
from simian_army.results.fleet.namespace_summary import (
    MAX_SIZE,
    NamespaceSummary,
    PastFault,
    Screening,
    SummaryDenial,
    WorkloadSummary,
    decode_summary,
    encode_summary,
)

NOON = datetime(2026, 11, 23, 12, tzinfo=UTC)
FAULT_FIELDS = ("abcdefghij", "pods", "pod-evict", "pod shop/web-5d9c7b6f4-x7k2p", "target", "passed", "recovered")
FAULTS = tuple(PastFault(NOON + timedelta(hours=hour), *FAULT_FIELDS) for hour in range(10))
SCREENING = Screening("pods", "not-opted-in", "simian-army/chaos")


def summary_of(count: int) -> NamespaceSummary:
    workloads = (WorkloadSummary("Deployment", f"web-{number}", (SCREENING,), faults=FAULTS) for number in range(count))
    return NamespaceSummary(1, "test", tuple(workloads))


def test_hundred_busy_workloads_fit() -> None:
    summary = summary_of(100)
    assert decode_summary(encode_summary(summary, TEXTS)).workloads == summary.workloads


def test_oldest_faults_are_omitted_before_any_workload() -> None:
    summary = decode_summary(encode_summary(summary_of(400), TEXTS))

    assert (len(summary.workloads), summary.omitted_workloads) == (400, 0)
    workload = summary.workloads[0]
    assert 0 < workload.omitted_faults < 10
    assert workload.faults == FAULTS[workload.omitted_faults :]


def test_faults_on_indirect_dependencies_are_omitted_first() -> None:
    workloads = tuple(replace(workload, indirect_faults=FAULTS[:5]) for workload in summary_of(100).workloads)
    workload = decode_summary(encode_summary(NamespaceSummary(1, "test", workloads), TEXTS)).workloads[0]

    assert workload.faults == FAULTS
    assert workload.omitted_faults == 5 - len(workload.indirect_faults) > 0


@pytest.mark.slow
def test_omitted_workloads_are_counted() -> None:
    summary = decode_summary(encode_summary(summary_of(1500), TEXTS))

    assert len(summary.workloads) > 500
    assert summary.omitted_workloads == 1500 - len(summary.workloads) > 0


def test_invalid_name_does_not_spoil_the_other_entries() -> None:
    workloads = (WorkloadSummary("Not a kind", "a"), WorkloadSummary("Deployment", "b"))
    summary = decode_summary(encode_summary(NamespaceSummary(1, "test", workloads), TEXTS))
    assert (summary.workloads, summary.omitted_workloads) == (workloads[1:], 1)


def published(workload: WorkloadSummary) -> tuple[WorkloadSummary, int]:
    """Return a workload as readers get it, and the number of warnings that were logged."""
    with capture_logs() as logs:
        (found,) = decode_summary(encode_summary(NamespaceSummary(1, "test", (workload,)), TEXTS)).workloads
    return found, len(logs)


@pytest.mark.parametrize(("name", "value"), [("monkey", "two words"), ("target", "<b>"), ("via", ("no kind",))])
def test_invalid_optional_field_is_blanked(name: str, value: object) -> None:
    found, warnings = published(WorkloadSummary("Deployment", "web", faults=(replace(FAULTS[0], **{name: value}),)))
    assert found.faults == (replace(FAULTS[0], **{name: type(value)()}),)
    assert warnings == 1


def test_invalid_required_field_drops_only_its_entry() -> None:
    faults = (replace(FAULTS[0], run="two words"), FAULTS[1])
    screenings = (replace(SCREENING, monkey="two words"), SCREENING)
    denial = SummaryDenial(NOON, "abcdefghij", "pods", ("two words",))
    found, warnings = published(WorkloadSummary("Deployment", "web", screenings, denial, faults))
    assert found == WorkloadSummary("Deployment", "web", (SCREENING,), faults=(FAULTS[1],))
    assert warnings == 3


@pytest.mark.parametrize(
    ("original", "edited"),
    [
        ('"version":1', '"version":2'),
        ('"web-0"', '"--all"'),
        ('"web-0"', '"web-0\\n"'),
        ('"Deployment"', '"pods,secrets"'),
        ('"simian-army/chaos"', '"pod-security.kubernetes.io/enforce"'),
        ('"pod-evict"', '"\\u001b[2J"'),
        ('"pod shop/', '"see the wiki about shop/'),
        ('"passed"', '"perfect"'),
        ("2026-11-23T12:00:00Z", "0001-01-01T00:00:00+14:00"),
        ("2026-11-23T12:00:00Z", "2026-11-23T12:00:00"),
        ('"test"', '"\ud800"'),
        pytest.param("{", "{" + " " * MAX_SIZE, id="too large"),
        pytest.param("{", '{"deep":' + "[" * 100_000, id="too deep"),
    ],
)
def test_edited_summary_is_rejected(original: str, edited: str) -> None:
    text = encode_summary(summary_of(1), TEXTS)
    assert original in text
    with pytest.raises(ValueError, match=r"^it "):
        decode_summary(text.replace(original, edited, 1))
