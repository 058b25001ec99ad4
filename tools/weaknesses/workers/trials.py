"""Run ``simian test --job`` on a worker, with the same software and settings as in the real failures."""

import shlex
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tools.cluster.fleet import SIMIAN
from tools.weaknesses.results import Trial
from tools.weaknesses.testbed import run_test
from tools.weaknesses.workers.brokers import open_broker
from tools.weaknesses.workers.catalogue import Worker


def run_trial(worker: Worker, folder: Path, *options: str) -> Trial:
    """Test a worker with a broker of its own, whose data and logs replace the contents of the folder."""

    def test() -> Trial:
        with open_broker(worker.broker, folder) as broker:
            subject = "--job", shlex.join(worker.job_command), "--dependency", f"127.0.0.1:{broker.port}"
            command = [str(SIMIAN), "test", *subject, *options, "--json", "--", *worker.command]
            run = run_test(command, worker.environment(folder), worker.folder)
        return Trial(worker.name, 1, "", run.exit_code, run.seconds, run.errors, run.document, "local")

    with ThreadPoolExecutor(1) as thread:  # the caller stays in its own network namespace
        return thread.submit(test).result()
