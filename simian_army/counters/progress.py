"""Read from Prometheus whether a worker's pods continued their work after a fault."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

from simian_army.core.evidence.real_work import WorkerProgress
from simian_army.core.model.targets import group_as_target
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value, replace
from simian_army.counters.samples import OVERDUE, Period, find_clusters, read_samples, scrape_interval
from simian_army.counters.waiting import ScrapePending, WaitLimits
from simian_army.platforms.probe_server import ProbeServer
from simian_army.platforms.prometheus_series import Series

LOOKBACK = 200.0
"""The seconds before a fault in which a pod must have been busy. They hold three scrapes even at 60 s intervals."""

FEWEST_RISES = 2
"""A counter that rose only once may belong to a pod that is usually idle."""

POD_LABELS = frozenset(
    {
        *("pod", "pod_name", "pod_ip", "uid", "instance", "node", "hostname", "zone"),
        *("pod_template_hash", "controller_revision_hash"),
        *("statefulset_kubernetes_io_pod_name", "apps_kubernetes_io_pod_index"),
    }
)
"""The labels that common scrape configurations derive from the pod. The others describe the kind of work."""


class Worker(Value):
    """A workload whose pods count their work in ``metric``. ``pods`` has each pod's name and Unix creation time."""

    workload: str
    metric: str
    pods: Mapping[str, float]

    @property
    def selector(self) -> str:
        """Selects the series of these pods, and of their removed and future siblings. All names are validated."""
        workload = group_as_target(self.workload)
        siblings = sorted({f"{pod.rpartition('-')[0]}-[a-z0-9]+" if "-" in pod else pod for pod in self.pods})
        if workload.kind in ("deployment", "rollout"):  # after a rollout, the pods' names have another hash
            siblings.append(f"{workload.name}-[a-z0-9]+-[a-z0-9]+")
        # With `__name__`, a metric may be named like a PromQL keyword.
        return f'{{__name__="{self.metric}", namespace="{workload.scope}", pod=~"{"|".join(siblings)}"}}'


def measure_progress(
    server: ProbeServer, matchers: Sequence[str], worker: Worker, fault: Period, limits: WaitLimits
) -> WorkerProgress | ScrapePending:
    """Check whether a worker continues within the recovery limit. ``fault`` ends with the recovery.

    After a ``ScrapePending``, call this again. A call takes at most the server's timeout, and never raises.
    """
    if not worker.pods:
        return WorkerProgress(worker.workload, worker.metric, "no survivor")

    now = server.clock.now().timestamp()
    period = Period(fault.start - LOOKBACK, min(now, fault.end + limits.recovery_limit))
    try:
        series = read_samples(server, worker.selector, period, matchers)
    except (PlatformError, UsageError) as error:
        warn("cannot read a worker's progress from Prometheus", workload=worker.workload, why=str(error))
        return WorkerProgress(worker.workload, worker.metric, "prometheus down")
    return judge_progress(worker, series, fault, limits, now)


def judge_progress(  # noqa: PLR0911 - an ordered list of cases
    worker: Worker, series: Sequence[Series], fault: Period, limits: WaitLimits, now: float
) -> WorkerProgress | ScrapePending:
    """Return whether as many pods work as before a fault, or the time at which to look again."""
    progress = WorkerProgress(worker.workload, worker.metric)
    if find_clusters(series):
        return replace(progress, gap="no series", spans_clusters=True)
    interval = scrape_interval(series)
    if interval is None:
        return replace(progress, gap="no series")

    steps = _steps_by_pod(worker, series, fault.start)
    busy = {pod for pod in steps if _was_busy(steps[pod], fault.start, interval)}
    if not busy:
        return replace(progress, gap="idle")

    later = {pod: [step for step in steps[pod] if step.start >= fault.end] for pod in steps}
    working = {pod for pod in later if any(step.has_risen for step in later[pod])}
    # A pod that replaced another is not a survivor, even in a StatefulSet, where it continues the same series.
    survivors = {pod for pod in busy if worker.pods.get(pod, fault.start) < int(fault.start)}
    # A replacement may get no work, if the survivors have taken over its partitions.
    if len(working) >= len(busy) or (survivors and survivors <= working):
        return replace(progress, busy=len(working))

    waiting = sorted((survivors or worker.pods.keys()) - working)
    last_scrapes = {pod: max(step.end for step in steps[pod]) for pod in waiting if steps.get(pod)}
    deadline = fault.end + limits.recovery_limit
    if now < deadline:
        next_scrape = min(last_scrapes.values(), default=now) + interval
        # Otherwise, a pod that is no longer scraped would cause a query every second.
        expected = next_scrape if now < next_scrape + limits.sample_delay else now + interval
        is_stalling = any(later.get(pod) for pod in waiting)
        interim = replace(progress, gap="missing scrape", is_unresolved=True) if is_stalling else None
        return ScrapePending(min(expected, deadline), deadline, interim)

    if working and not survivors:  # every busy pod was removed, and fewer may be able to do their work
        return replace(progress, gap="no survivor", busy=len(busy))

    # A pod whose scrapes stopped may have been deleted, or may have continued its work unseen.
    scraped_since = deadline - OVERDUE * interval - limits.sample_delay
    stalled = tuple(pod for pod, scraped in last_scrapes.items() if later[pod] and scraped >= scraped_since)
    if not stalled:
        return replace(progress, gap="missing scrape", busy=len(busy))
    began = min(_find_stall(steps[pod], fault.start) for pod in stalled)
    return replace(progress, busy=len(busy), stalled=stalled, harm_began=began)


class _Step(Value):
    """The time between two consecutive scrapes of one series."""

    start: float
    end: float
    has_risen: bool


def _steps_by_pod(worker: Worker, series: Sequence[Series], start: float) -> dict[str, list[_Step]]:
    """Return each pod's steps in the kinds of series that rose before a fault. A count of failed jobs is not work."""
    rising = {_kind(each) for each in series if any(step.has_risen and step.end <= start for step in _steps(each))}
    steps = defaultdict[str, list[_Step]](list)
    for each in series:
        pod = each.labels.get("pod", "")
        created = worker.pods.get(pod, 0.0)
        since = created if created < int(start) else 0.0  # leave out a namesake that was gone before the fault
        if _kind(each) in rising:
            steps[pod] += [step for step in _steps(each) if step.start >= since]
    return dict(steps)


def _kind(series: Series) -> frozenset[tuple[str, str]]:
    return frozenset((name, value) for name, value in series.labels.items() if name not in POD_LABELS)


def _steps(series: Series) -> Iterator[_Step]:
    for (start, before), (end, after) in pairwise(series.samples):
        yield _Step(start, end, after != before and after > 0)  # a lower value has risen from zero after a reset


def _was_busy(steps: Sequence[_Step], until: float, interval: float) -> bool:
    """Return True if at least one of a pod's series rose at each of its scrapes, right up to the time ``until``."""
    scrapes = {step.end for step in steps if step.end <= until}
    rises = {step.end for step in steps if step.end <= until and step.has_risen}
    return scrapes == rises and len(rises) >= FEWEST_RISES and max(rises) > until - OVERDUE * interval


def _find_stall(steps: Sequence[_Step], start: float) -> float:
    """Return the time of a stalled pod's first scrape without progress since the fault's ``start``."""
    last_rise = max([start, *(step.end for step in steps if step.has_risen)])
    return min(step.end for step in steps if step.end > last_rise)
