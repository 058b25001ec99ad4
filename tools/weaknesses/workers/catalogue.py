"""The workers, with their defaults and after following our advice. Their job commands are those of the guide."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from tools.weaknesses.installation import PYTHON
from tools.weaknesses.local import PATH
from tools.weaknesses.workers.software import SOURCES, node_modules, python_packages

EXAMPLES = Path(__file__).parents[3] / "examples/workers"
JOB_SECONDS = 12
REDIS_URL = "redis://127.0.0.1:6379/0"


@dataclass(frozen=True)
class Worker:
    """A queue worker. ``library`` names its folder in ``SOURCES``, and ``job`` is its job command's script."""

    name: str
    library: str
    command: tuple[str, ...]
    job: Path
    variables: Mapping[str, str]
    broker: str = "redis"

    @property
    def is_advised(self) -> bool:
        """True if the worker follows our advice, and must therefore have no weakness."""
        return self.name.endswith("-advised")

    @property
    def folder(self) -> Path:
        """The working directory of both commands."""
        return SOURCES / self.library

    @property
    def job_command(self) -> tuple[str, ...]:
        """The command that submits one job and waits for it."""
        return {".py": str(PYTHON), ".cjs": "node", ".sh": "sh"}[self.job.suffix], str(self.job)

    def environment(self, home: Path) -> dict[str, str]:
        """Return the complete environment of both commands."""
        libraries = {"NODE_PATH": node_modules()} if self.library == "bullmq" else {"PYTHONPATH": python_packages()}
        common = {"PATH": PATH, "HOME": home, "TMPDIR": home, "PYTHONDONTWRITEBYTECODE": 1, "JOB_SECONDS": JOB_SECONDS}
        return {name: str(value) for name, value in {**common, **libraries, **self.variables}.items()}


def _advised(worker: Worker, *options: str, **variables: str) -> Worker:
    command = (*worker.command, *options)
    return replace(worker, name=f"{worker.name}-advised", command=command, variables={**worker.variables, **variables})


_CELERY_REDIS = Worker(
    "celery-redis",
    "celery",
    # The default is one process per core, which would make the results depend on the machine.
    (str(PYTHON), "-m", "celery", "-A", "shop", "worker", "--queues", "simian", "--concurrency", "1"),
    EXAMPLES / "celery_job.py",
    {"CELERY_BROKER_URL": REDIS_URL, "CELERY_RESULT_BACKEND": REDIS_URL},
)
_CELERY_RABBITMQ = replace(
    _CELERY_REDIS,
    name="celery-rabbitmq",
    variables={"CELERY_BROKER_URL": "amqp://127.0.0.1:5672//", "CELERY_RESULT_BACKEND": "rpc://"},
    broker="rabbitmq",
)
_RQ = Worker(
    "rq", "rq", (str(PYTHON), "-m", "rq.cli", "worker", "simian"), EXAMPLES / "rq_job.py", {"RQ_REDIS_URL": REDIS_URL}
)
_BULLMQ = Worker("bullmq", "bullmq", ("node", "shop.js"), EXAMPLES / "bullmq_job.cjs", {"REDIS_URL": REDIS_URL})
_NO_ACKS = Worker("no-acks", "list", (str(PYTHON), "shop.py"), SOURCES / "list/job.sh", {"REDIS_URL": REDIS_URL})

# Without retry_on_timeout, the worker resumes after a failover, but loses the first new job.
_REDIS_ADVICE = {
    "broker_transport_options": {
        "socket_timeout": 5,
        "socket_connect_timeout": 5,
        "retry_on_timeout": True,
        "health_check_interval": 5,
    },
    "redis_socket_timeout": 5,
    "result_backend_always_retry": True,
}
# Celery on RabbitMQ is already sound. These settings must not make it worse.
_RABBITMQ_ADVICE = {"broker_heartbeat": 20, "task_acks_late": True}

WORKERS = {
    worker.name: worker
    for worker in (
        _CELERY_REDIS,
        _advised(_CELERY_REDIS, CELERY_SETTINGS=json.dumps(_REDIS_ADVICE)),
        _CELERY_RABBITMQ,
        _advised(_CELERY_RABBITMQ, CELERY_SETTINGS=json.dumps(_RABBITMQ_ADVICE)),
        _RQ,
        _advised(_RQ, "--worker-ttl", "30"),
        _BULLMQ,
        _advised(_BULLMQ, ADVISED="1"),
        _NO_ACKS,
        _advised(_NO_ACKS, ADVISED="1"),
    )
}
