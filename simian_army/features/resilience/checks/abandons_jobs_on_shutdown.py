"""The weakness ``abandons-jobs-on-shutdown``."""

from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.features.resilience.planning.libraries import BULLMQ, CELERY, RQ
from simian_army.features.resilience.verdicts.advice import Setting
from simian_army.features.resilience.verdicts.check import Check, Verdict, failed, passed
from simian_army.features.resilience.verdicts.launcher import launcher_verdict
from simian_army.features.resilience.workers.observations import WorkerShutdown


def verdict(shutdown: WorkerShutdown) -> Verdict:
    """Report a job that neither the stopped worker nor its replacement completed."""
    end = _describe_end(shutdown)
    later = f"{shutdown.seconds:.0f} s after the stop signal"
    if shutdown.fate == "finished":
        return passed(f"finished its job {later}, and {end}", is_shown=True)
    if shutdown.fate == "redelivered":
        return passed(f"{end}; its job was redelivered, and was done {later}", is_shown=True)
    fate = "failed" if shutdown.fate == "failed" else "was still undone"
    if launcher := shutdown.termination.launcher:
        return launcher_verdict(launcher, f"a job that {fate} {later}")
    return failed(f"{end}; its job {fate} {later}, while the replacement completed later jobs")


def _describe_end(shutdown: WorkerShutdown) -> str:
    end = shutdown.termination
    if end.killed:
        return (
            f"was killed when the {end.grace} s grace period expired (a job takes about {shutdown.job_seconds:.0f} s)"
        )
    if end.launcher:
        return f"was killed when its launcher, {end.launcher.name}, exited"
    return f"exited after {shutdown.exited_after:.1f} s"


CHECK = Check(
    id="abandons-jobs-on-shutdown",
    test=SHUTDOWN,
    order=100,
    is_for_workers=True,
    goal="Finishes or returns its job at shutdown",
    title="Abandons its running job at shutdown",
    why="Every deployment loses the jobs that are running, or delays them for a long time.",
    evidence="A job that a queue worker was running at the stop signal fails, or is still undone after "
    "`--job-timeout` (300 s), while the replacement completes later jobs",
    verdict=verdict,
    advice="On the stop signal, take no new jobs and finish the running ones, within a grace period that is longer "
    "than the longest job. Acknowledge a job only when it is done, so that the broker redelivers an interrupted one.",
    settings=(
        Setting(
            "Celery",
            "a longer grace period, or `task_acks_late = True` (on Redis, with a `visibility_timeout` in "
            "`broker_transport_options` that exceeds the longest job, such as 60)",
            (CELERY,),
        ),
        Setting(
            "RQ",
            "a longer grace period, or `retry=Retry(max=3)` with `--worker-ttl 30 --maintenance-interval 30`",
            (RQ,),
        ),
        Setting("BullMQ", '`process.on("SIGTERM", () => worker.close().then(() => process.exit(0)))`', (BULLMQ,)),
    ),
)
