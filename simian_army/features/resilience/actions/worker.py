"""Plan the tests of ``simian test --job``, for a process or a Compose service."""

from collections.abc import Callable

from simian_army.core.model.resilience.names import STARTUP
from simian_army.core.util.clock import Clock
from simian_army.core.util.environment import users_environment
from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions.helper_commands import split_command
from simian_army.features.resilience.actions.options import parse_seconds
from simian_army.features.resilience.planning.jobs import JOB_TIMEOUT
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.replicas.local.addresses import Command
from simian_army.features.resilience.replicas.local.job_command import JobCommand
from simian_army.features.resilience.replicas.local.launchers import is_docker
from simian_army.features.resilience.subject import Subject
from simian_army.features.resilience.workers.planning import plan_for_worker

_HTTP_OPTIONS = ("request", "port", "header", "login", "liveness", "readiness", "optional", "max_writes")
_OUTLIVES_CLIENT = "A job command in a container keeps waiting if its job is lost, so give it a time limit there."

_LONGEST_TIMEOUT = 7200
"""In seconds. This leaves room for Celery, which redelivers a job from Redis after an hour."""


def read_jobs(options: TestOptions, clock: Clock, notify: Callable[[str], None]) -> JobCommand | None:
    """Return the job command, or None if the service is not a worker.

    Raises:
        UsageError: the command cannot be run, or an option does not apply to this kind of service.
    """
    if not options.job:
        if options.job_timeout is not None:
            raise UsageError("--job-timeout applies only to a worker; add --job COMMAND")
        return None
    for name in _HTTP_OPTIONS:
        if getattr(options, name):
            option = f"--{name.replace('_', '-')}"
            raise UsageError(f"{option} does not apply to a worker, which gets no requests; remove it or --job")
    if STARTUP in options.only:
        raise UsageError("a worker has no startup test; use --only shutdown or --only dependency")
    words = split_command("job", options.job, "submits one job, and waits until that is done")
    command = Command(words, users_environment())
    return JobCommand(command, _timeout(options.job_timeout), clock, notify)


def as_worker(subject: Subject, jobs: JobCommand) -> Subject:
    """Return the subject with the tests of a worker."""
    plan, report = plan_for_worker(subject.plan, subject.report, jobs)
    if is_docker(jobs.command.words):
        report = report.with_notes(_OUTLIVES_CLIENT)
    parallel_problem = "workers would take each other's jobs; omit --parallel, and use --experiment for a shorter run"
    return replace(subject, plan=plan, report=report, parallel_problem=parallel_problem)


def _timeout(text: str | None) -> float:
    seconds = JOB_TIMEOUT if text is None else parse_seconds("--job-timeout", text)
    if not 1 <= seconds <= _LONGEST_TIMEOUT:
        raise UsageError(f"--job-timeout is {seconds:g} s; use a value from 1 to {_LONGEST_TIMEOUT} s")
    return seconds
