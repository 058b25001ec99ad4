"""The weakness ``stops-consuming``."""

import math

from simian_army.core.model.resilience.names import DEPENDENCY
from simian_army.core.util.text import counted
from simian_army.features.resilience.planning.libraries import BULLMQ, CELERY, RQ
from simian_army.features.resilience.planning.software import RABBITMQ, REDIS, VALKEY
from simian_army.features.resilience.verdicts.advice import Setting
from simian_army.features.resilience.verdicts.check import Check, Verdict, failed, passed
from simian_army.features.resilience.workers.events import DISRUPTIONS
from simian_army.features.resilience.workers.observations import WorkerOutage


def verdict(outage: WorkerOutage) -> Verdict:
    """Report a worker that neither resumes nor exits."""
    experiment = outage.experiment
    length = experiment.conditions.outage
    failure = f"an outage of {length:g} s" if length else "a silent failover"
    worker = f"the {DISRUPTIONS[experiment.event].state} worker"
    if outage.outcome == "resumes":
        return passed(f"{worker} resumed {outage.seconds:.0f} s after {failure}", is_shown=True, weight=outage.seconds)
    if outage.outcome == "exits":
        evidence = f"{failure} made {worker} exit with code {outage.exit_code}, so a supervisor must restart it"
        return passed(evidence, is_shown=True, weight=math.inf)
    errors = f" ({counted(outage.failed_jobs, 'job command')} failed)" if outage.failed_jobs else ""
    return failed(
        f"{worker} stayed alive, but completed no new job in the {outage.seconds:.0f} s after {failure}{errors}, "
        "while a fresh worker did"
    )


CHECK = Check(
    id="stops-consuming",
    test=DEPENDENCY,
    order=100,
    is_for_workers=True,
    goal="Resumes or exits after a failure",
    title="Stops consuming jobs after {dependency} fails",
    why="The worker looks healthy, so nothing restarts it, and jobs pile up until a person notices.",
    evidence="A queue worker stays alive, but new jobs are still undone `--job-timeout` (300 s) after the dependency "
    "has returned or failed over. A fresh worker then completes jobs",
    verdict=verdict,
    advice="Detect dead connections with a socket timeout, TCP keepalive or heartbeats. When a connection fails, "
    "reconnect and subscribe again, or exit so that a supervisor restarts the worker.",
    settings=(
        Setting(
            "Celery on Redis",
            '`broker_transport_options = {"socket_timeout": 5, "socket_connect_timeout": 5, "retry_on_timeout": True, '
            '"health_check_interval": 5}`, with `redis_socket_timeout = 5` and `result_backend_always_retry = True` '
            "for the result backend",
            (CELERY,),
            (REDIS, VALKEY),
        ),
        Setting("Celery on RabbitMQ", "the default settings, which include heartbeats", (CELERY,), (RABBITMQ,)),
        Setting(
            "RQ",
            "`--worker-ttl 30` and a supervisor that also restarts after exit code 0 (a busy worker then exits, and no "
            "setting that was tried made it resume)",
            (RQ,),
        ),
        Setting("BullMQ", "`connection: { socketTimeout: 15000 }`", (BULLMQ,)),
    ),
)
