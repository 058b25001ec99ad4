"""Observe services as local processes, with the same scenarios and criteria as on the node."""

import threading
from collections.abc import Sequence
from contextlib import closing
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from tools.weaknesses.balancer import Balancer
from tools.weaknesses.jobs import Job, run_jobs
from tools.weaknesses.local import in_own_network, open_balancer, open_postgres, service_command
from tools.weaknesses.reference import store
from tools.weaknesses.reference.client import Request
from tools.weaknesses.reference.facts import OK, Lifecycle, Observation, Requests, Shutdown
from tools.weaknesses.reference.lifecycle import RESTARTS, classify_error, is_cut, observe_idling, send_slow_requests
from tools.weaknesses.reference.machine import UnreliableError, has_spare_cpu
from tools.weaknesses.reference.outages import DependencyObserver
from tools.weaknesses.reference.process_server import PORT, ProcessServer
from tools.weaknesses.reference.process_workload import ProcessWorkload
from tools.weaknesses.reference.server import PAUSE
from tools.weaknesses.selection import is_fixed
from tools.weaknesses.services import Entry


def observe_processes(entries: Sequence[Entry], folder: Path, parallel: int) -> list[str]:
    """Observe and store services with one dependency each. Return a message for each service that failed."""
    jobs = [Job(each.name, partial(in_own_network, partial(_observe, each, folder / each.name))) for each in entries]
    return run_jobs(jobs, parallel, has_spare_cpu)


def _observe(entry: Entry, folder: Path) -> str:
    folder.mkdir(parents=True, exist_ok=True)
    service = entry.service
    (dependency,) = service.dependencies
    open_server = open_postgres if dependency.server == "postgres" else partial(open_balancer, folder)
    command = service_command(service, {dependency: f"127.0.0.1:{PORT}"}, folder)
    with open_server() as primary:
        server = ProcessServer(primary, open_server, is_optional=dependency.optional)
        with closing(ProcessWorkload(entry.name, service, command, folder / "service.log")) as workload:
            slowed = [workload.observe(partial(_terminate_while_slow, workload, server)) for _ in range(RESTARTS)]
            after_idling = observe_idling(workload) if is_fixed(entry) else None
            observer = DependencyObserver(workload, server)
            facts = observer.observe_all()
            if isinstance(primary, Balancer):
                facts = replace(facts, without_backend=observer.observe_without_backend(primary))
    shutdown = Shutdown([], Requests({}), Requests({}), with_slow_dependencies=slowed)
    observation = Observation(
        store.current_versions(service),
        store.current_definition(service),
        Lifecycle(shutdown=shutdown, after_idling=after_idling),
        {dependency.host: facts},
    )
    store.write(store.OBSERVATIONS / f"{entry.name}.json", observation)
    return f"observed; stored {entry.name}.json"


def _terminate_while_slow(workload: ProcessWorkload, server: ProcessServer) -> Requests:
    """Send SIGTERM while requests wait for the paused server. The control has the same pause without the signal."""
    send = partial(send_slow_requests, workload.target(), workload.paths, [server])
    if any(workload.outcome(each) != OK for each in send()):
        raise UnreliableError(f"requests to {workload.name} fail when its dependency pauses for {PAUSE} s")
    signal = threading.Timer(2 / 3 * PAUSE, workload.terminate)  # the process has read the requests by then
    signal.start()
    requests = send()
    signal.join()

    def outcome(request: Request) -> str:
        if is_cut(request, None):
            return "cut"
        return classify_error(request, workload.pod.deleted or 0.0, ()) or workload.outcome(request)

    return workload.tally(requests, outcome)
