"""The ``container-kill`` fault: kill a container's main process, so that the kubelet restarts it."""

from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.params import read_params
from simian_army.core.util.errors import Refused
from simian_army.core.util.text import counted
from simian_army.faults.kubernetes.common.containers import (
    CONTAINER,
    ExecFault,
    container_status,
    find_container,
    find_killable_container,
)
from simian_army.faults.pass_criteria import pod_loss

SIGTERM_COMMAND = ("/bin/sh", "-c", "kill -TERM 1")

_TIME_LIMIT = 10.0  # seconds for the command
_SENT_EXIT_CODES = frozenset({0, 137, 143, None})
"""The exit codes of the kill command that count as success.

The shell that runs the command may die along with the container, in which case it reports 137, 143 or no code at all.
"""


class ContainerKill(ExecFault):
    """Send SIGTERM to a container's main process. The kubelet restarts the container.

    - See [which container is chosen](#choosing-a-container).
    - A process that ignores SIGTERM is not affected, and SIGKILL does not work from inside a container.
    - Denied unless the container has `/bin/sh`, `restartPolicy: Always` and its own process namespace.
    - Needs `platforms.kubernetes.exec: true`.
    """

    name = "container-kill"
    replaces = True
    afterwards = "the kubelet restarts the container"
    pass_criteria = staticmethod(pod_loss)
    params = {"container": CONTAINER}
    undo = {
        "container": "name of the container",
        "restarts": "the container's restart count before the fault, used to detect a new restart",
        "grace": "the pod's grace period in seconds, which is added to the time allowed for the restart",
    }

    def killed_container(self, fault: Fault) -> str:
        """Return the container whose next restart is intended."""
        return str((fault.undo or {}).get("container", ""))

    def applied_params(self, fault: Fault) -> Json:
        """Return the container that was chosen."""
        return {"container": (fault.undo or {}).get("container")}

    def effect_delay(self, fault: Fault) -> float:
        """Return how many seconds the container may take to exit: the pod's termination grace period."""
        return float((fault.undo or {}).get("grace") or 0)

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        container = find_killable_container(self.port, fault)
        grace = container.pod_spec.get("terminationGracePeriodSeconds")
        return {"container": container.name, "restarts": container.restarts, "grace": grace}

    def inject(self, fault: Fault, mark: Mark) -> None:
        del mark  # a momentary fault leaves no mark
        # Use the container that was checked and recorded, even if the pod's annotation has changed since.
        container = find_container(self.port, fault, (fault.undo or {}).get("container", ""))
        result = self.port.run(fault.target, container.name, SIGTERM_COMMAND, _TIME_LIMIT)
        if result.code not in _SENT_EXIT_CODES:
            command = " ".join(SIGTERM_COMMAND)
            raise Refused(
                f"{fault.target}: no signal was sent, because `{command}` failed in {container.name}: {result.detail}"
            )

    def observe(self, fault: Fault) -> Evidence:
        """Check that the container has restarted."""
        undo = fault.undo or {}
        pod = self.port.get(fault.target)
        if pod is None:
            return Evidence(holds=False, detail="the pod no longer exists")
        restarts = container_status(pod, str(undo.get("container"))).get("restartCount") or 0
        before = undo.get("restarts", restarts)
        detail = (
            f"container {undo.get('container')} has now restarted {counted(restarts, 'time')}, compared with {before} "
            "before the fault"
        )
        return Evidence(restarts > before, detail, under_way=restarts <= before)
