"""Turn the plan for a process or a Compose service into a worker's. Durations are in seconds."""

from collections.abc import Mapping
from datetime import timedelta

from simian_army.core.model.resilience.model import Detail, OpeningNote, ResilienceReport
from simian_army.core.model.resilience.names import STARTUP
from simian_army.core.model.resilience.settings import OUTAGE
from simian_army.core.util.values import replace
from simian_army.features.resilience.harness.messages import REFUSE
from simian_army.features.resilience.planning.jobs import Jobs
from simian_army.features.resilience.planning.plan import Endpoint, Plan
from simian_army.features.resilience.workers.events import BUSY, DISRUPTIONS

LOST_JOBS = OpeningNote(
    "Warning: jobs that are already in the queue may be lost, and the test's own jobs may remain there afterwards."
)

# These are typical measurements with 12 s jobs. They are only shown, and limit nothing.
COMMAND_CHECK = 80.0
JOB = 13.0
_START = 5.0
_RECONNECT = 5.0
_NOTICE_FAILOVER = 20.0

_WAITS_PER_EXPERIMENT = 10
"""Every wait has its own limit, so the run's limit only has to cover them all, including a backlog of slow jobs."""


def plan_for_worker(plan: Plan, report: ResilienceReport, jobs: Jobs) -> tuple[Plan, ResilienceReport]:
    """Return the plan and its report with jobs instead of requests, and without a startup test."""
    about_requests = set(plan.notes())
    names = [name for name in plan.names if name != STARTUP]
    steps = 2 + len(DISRUPTIONS) * len(plan.testable)  # with the command's check and the shutdown
    longest = timedelta(seconds=steps * (max(worker_seconds(plan).values()) + _WAITS_PER_EXPERIMENT * jobs.timeout))
    settings = replace(plan.settings, timeout=plan.settings.timeout or longest)
    plan = replace(plan, endpoint=Endpoint(0), names=names, settings=settings, jobs=jobs)
    notes = (
        LOST_JOBS,
        Detail(f"The tests wait up to {jobs.timeout:g} s for a job to be done or redelivered (--job-timeout)."),
        *(note for note in report.notes if note not in about_requests),
    )
    report = replace(report, tests=plan.tests, notes=(), time_limit=plan.time_limit, is_worker=True)
    return plan, report.with_notes(*notes)


def outage_seconds(plan: Plan, event: str) -> float | None:
    """Return how long a dependency refuses connections in this event; None for a failover."""
    disruption = DISRUPTIONS[event]
    if disruption.mode != REFUSE:
        return None
    return disruption.seconds or (plan.settings.outage or OUTAGE).total_seconds()


def worker_seconds(plan: Plan) -> Mapping[str, float]:
    """Return how long each failure usually takes on a sound worker, by event."""
    seconds = {}
    for event, disruption in DISRUPTIONS.items():
        jobs = 2.5 if disruption.state == BUSY else 2  # one before the failure, one after it, and half of a third
        failure = outage_seconds(plan, event) or _NOTICE_FAILOVER
        seconds[event] = _START + jobs * JOB + failure + _RECONNECT
    return seconds
