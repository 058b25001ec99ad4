"""Describe what test requests, real requests and workers' progress showed: the ``users`` line of an explanation."""

from collections.abc import Collection, Iterable, Iterator, Sequence

from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence, VisitEvidence
from simian_army.core.util.grouping import group_by
from simian_army.core.util.text import counted
from simian_army.results.base.phrases import duration_text, name_list, short_names
from simian_army.results.base.sent_requests import RequestTotals
from simian_army.results.verdict.real_work import lossy_services
from simian_army.results.verdict.real_work_notes import describe_errors, describe_real_work, describe_request_gaps
from simian_army.results.verdict.routes import SLOWER_BY_MS, slowed_or_failed

NOT_MEASURED = "Not measured: no test requests were sent."

MOST_DEFLECTED = 3


def totals_of(probe: ProbeEvidence) -> RequestTotals:
    """Return the request counts in a probe's evidence."""
    times = [at for failure in probe.failures for at in (failure.first, failure.last)] or list(probe.failed_at)
    return RequestTotals(
        probe.name,
        probe.requests or probe.connections,
        probe.failed,
        "connections" if probe.only_connects else "requests",
        probe.recipient,
        first_failure=min(times, default=None),
        last_failure=max(times, default=None),
    )


def distinct_probes(probes: Iterable[ProbeEvidence]) -> list[ProbeEvidence]:
    """Return each probe once, although a game day and its monkey, or several faults, may each have evidence of it.

    The latest evidence counts, unless an earlier one has more failed requests.
    """
    by_name: dict[str, ProbeEvidence] = {}
    for probe in probes:
        earlier = by_name.get(probe.name)
        if earlier is None or probe.failed >= earlier.failed:
            by_name[probe.name] = probe
    return list(by_name.values())


def describe_users(
    totals: Sequence[RequestTotals],
    probes: Sequence[ProbeEvidence],
    callers: Collection[str],
    faults: Sequence[FaultEvidence] = (),
) -> str:
    """Describe the real work during these ``faults``, the test requests, and what the counters cannot show."""
    real_work = list(describe_real_work(faults))
    gaps = list(describe_request_gaps(faults))
    if any(probe.workload and not (probe.requests or probe.connections) for probe in probes):
        gaps.append("The counts of the test requests were lost when another process took over.")
    tests = _describe_tests(totals, probes, callers, prefix="test " if real_work or gaps else "")
    tests += describe_deflections(probes)
    if gaps and not (real_work or tests):
        return " ".join(("Not measured.", *gaps))
    return " ".join((*real_work, *tests, *gaps))


def describe_deflections(probes: Iterable[ProbeEvidence]) -> list[str]:
    """Name the redirects and 429s that make routes miss an outage, once for each recipient."""
    sentences = dict[str, str]()
    for probe in (probe for probe in probes if probe.deflected):
        recipient = short_names(probe.recipient or probe.name)
        statuses = " or ".join(str(each.status) for each in probe.deflected)
        if probe.only_redirects:
            text = f"A route of {recipient} only redirected (status {statuses}), which shows nothing about its pages."
        else:
            requests = counted(sum(each.count for each in probe.deflected), "request")
            text = f"{requests} to {recipient} got status {statuses}."
        sentences.setdefault(recipient, text)
    return list(sentences.values())[:MOST_DEFLECTED]


def describe_losses(evidence: FaultEvidence, workload: str) -> str:
    """Describe the requests that a workload lost in a pass, or else those that its clients lost."""
    probes = [probe for probe in distinct_probes(evidence.probes) if probe.failures or probe.failed_at]
    services = lossy_services(evidence)
    own_probes = [probe for probe in probes if probe.workload == workload]
    own_services = [service for service in services if service.workload == workload]
    if own_probes or own_services:
        probes = own_probes
        services = own_services
    tests = _describe_tests(list(map(totals_of, probes)), probes, (), prefix="test ")
    return " ".join((*describe_errors(services), *tests))


def describe_unmeasured_callers(callers: Collection[str]) -> str:
    """Return why a pass is only partly measured. ``callers`` are the unmeasured ones that the reader may know of."""
    verb = "were" if len(callers) > 1 else "was"
    return f"the pass rests only on callers, and {name_list(callers) or 'at least one of them'} {verb} not measured"


def describe_unproven_routes(callers: Collection[str], workloads: Collection[str]) -> str:
    """Return why the pass of some ``workloads`` is only partly measured. The reader may know of these ``callers``."""
    routes = f"the routes of {name_list(callers)}" if callers else "the measured routes"
    return f"{routes} may not use {name_list(workloads)}, because no fault there has disturbed them"


def describe_counter_gaps(workloads: Collection[str]) -> str:
    """Return why a pass is only partly measured. ``workloads`` have a gap, and the reader may know of them."""
    names = name_list(name or "a probe" for name in workloads)
    return f"the measurements of {names or 'a caller'} have a gap, which may hide an outage"


def _describe_tests(
    totals: Sequence[RequestTotals], probes: Sequence[ProbeEvidence], callers: Collection[str], prefix: str
) -> list[str]:
    """Return how many test requests failed and for how long, and the worst slowdown."""
    ongoing = {probe.name for probe in probes if probe.is_still_failing and probe.state == "broken"}
    journeys = {probe.name: probe.visits for probe in distinct_probes(probes) if probe.visits}
    by_probe = group_by(totals, lambda each: each.probe)  # a game day has totals for each step
    sentences = [_describe_visits(by_probe[name], journeys[name], probes) for name in journeys if name in by_probe]
    totals = [each for each in totals if each.probe not in journeys]
    for unit in ("requests", "connections"):
        sent = [each for each in totals if each.unit == unit and each.sent and not each.tolerated]
        failing = [each for each in sent if each.failed or each.first_failure]
        # A workload's routes are counted together, or it would be named both as failing and as healthy.
        harmed = {_recipient(each) for each in failing}
        if failing:
            routes = [each for each in sent if _recipient(each) in harmed]
            sentences.append(_describe_failures(routes, probes, prefix + unit, callers))
        if any(each.probe in ongoing for each in failing):
            sentences.append("They were still failing when the measurement ended.")
        if healthy := [each for each in sent if _recipient(each) not in harmed]:
            count = sum(each.sent for each in healthy)
            sentences.append(f"None of {count:,} {prefix}{unit} to {_recipients(healthy, callers)} failed.")
    return [*sentences, *_describe_slowdown(probes)]


def _describe_visits(totals: Sequence[RequestTotals], visits: VisitEvidence, probes: Sequence[ProbeEvidence]) -> str:
    subject = f"{counted(sum(each.sent for each in totals), 'visit')} of the journey {visits.journey}"
    if failed := sum(each.failed for each in totals):
        return f"{failed:,} of {subject} failed{_describe_period(totals, probes)}: {visits.failed_step}."
    return f"None of {subject} failed."


def _describe_failures(
    totals: Sequence[RequestTotals], probes: Sequence[ProbeEvidence], unit: str, callers: Collection[str]
) -> str:
    failed = sum(each.failed for each in totals)
    count = f"{failed:,}" if failed else "Some"  # earlier releases stored only the times in an outcome
    sent = sum(each.sent for each in totals)
    return f"{count} of {sent:,} {unit} to {_recipients(totals, callers)} failed{_describe_period(totals, probes)}."


def _describe_period(totals: Sequence[RequestTotals], probes: Sequence[ProbeEvidence]) -> str:
    times = [at for each in totals for at in (each.first_failure, each.last_failure) if at is not None]
    names = {each.probe for each in totals}
    # An isolated error long after an outage would make the outage look longer than its tolerance.
    outage = max((probe.failing_seconds for probe in probes if probe.name in names), default=0)
    seconds = outage or max(times, default=0) - min(times, default=0)
    if seconds >= 1:
        return f", over {duration_text(seconds)}"
    return ", within a second" if times and sum(each.failed for each in totals) > 1 else ""


def _describe_slowdown(probes: Sequence[ProbeEvidence]) -> Iterator[str]:
    rises = [
        (probe.during_ms - probe.before_ms, probe.before_ms, _subject(probe))
        for probe in probes
        if probe.before_ms is not None and probe.during_ms is not None and slowed_or_failed(probe)
    ]
    rise, before, name = max(rises, default=(0.0, 0.0, ""))
    if rise >= SLOWER_BY_MS:
        yield f"The median response time of {short_names(name)} rose from {before:,.0f} ms to {before + rise:,.0f} ms."


def _subject(probe: ProbeEvidence) -> str:
    return f"the {probe.name}" if probe.visits else probe.recipient or probe.name


def _recipient(totals: RequestTotals) -> str:
    return totals.group or totals.probe


def _recipients(totals: Sequence[RequestTotals], callers: Collection[str]) -> str:
    names = list(dict.fromkeys(map(_recipient, totals)))
    calling = [name for name in names if name in callers]
    others = [name for name in names if name not in callers]
    if not (calling and len(others) == 1):
        return name_list(names)
    return f"{name_list(others)} and its caller{'s' * (len(calling) > 1)} {name_list(calling)}"
