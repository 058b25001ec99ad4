"""The ``exec`` fault: run a user-defined command in a container."""

from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.params import Param, read_params
from simian_army.core.plugins.ports.kubernetes import CommandResult, KubernetesExecPort
from simian_army.core.util.errors import Refused, Unknown
from simian_army.faults.kubernetes.common.containers import Container, ExecFault, find_container

_MAX_RESULTS = 100


class RunCommand(ExecFault):
    """Run a custom command in a container, once.

    - The injection succeeds if the command exits with code 0. Otherwise the result is unknown.
    - Needs `safety.allow_irreversible: [exec]` and `platforms.kubernetes.exec: true`.
    - Without `container`, it is denied unless the first container is the [application's](#choosing-a-container).
    - The output is discarded.
    """

    name = "exec"
    afterwards = "changes made by the command are not reverted"
    params = {
        "argv": Param(
            list[str],
            "the command and its arguments; no shell is used",
            required=True,
            example=["sync"],
            runs_code=True,
        ),
        "container": Param(
            str, "name of the container or native sidecar; defaults to the pod's first container", narrows=True
        ),
        "seconds": Param(
            int,
            "how long to wait for the command to exit; a command that times out may keep running",
            default=10,
            least=1,
            most=30,
            unit="seconds",
        ),
    }

    def __init__(self, port: KubernetesExecPort) -> None:
        super().__init__(port)
        self._results: dict[str, CommandResult] = {}  # how the latest commands ended, by the uid of their pod

    @staticmethod
    def check_params(fault: Fault) -> None:
        """Check that ``argv`` is not empty and has no empty arguments."""
        if not fault.params["argv"] or not all(fault.params["argv"]):
            raise Refused(
                f"{fault.kind}: `argv` must be a list of one or more non-empty strings, such as [sync] (got "
                f"{fault.params['argv']!r})"
            )

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        self.check_params(fault)
        self._find_container(fault)
        return None

    def inject(self, fault: Fault, mark: Mark) -> None:
        del mark  # a momentary fault leaves no mark
        container = self._find_container(fault)
        params = read_params(fault, self.params)
        command = params["argv"]
        result = self.port.run(fault.target, container.name, command, params["seconds"])
        for oldest in list(self._results)[: max(0, len(self._results) + 1 - _MAX_RESULTS)]:
            del self._results[oldest]
        self._results[fault.target.id] = result
        if result.code != 0:
            raise Unknown(
                f"{fault.target}: {command[0]} in {container.name}: {result.detail}; the command's effect is unknown"
            )

    def observe(self, fault: Fault) -> Evidence:
        result = self._results.get(fault.target.id)
        if result is None:
            return Evidence(holds=False, detail="the result is available only to the process that ran the command")
        return Evidence(result.code == 0, f"the command ran: {result.detail}")

    def _find_container(self, fault: Fault) -> Container:
        """Return the command's container. A tenant's annotation must not move a command that cannot be undone."""
        container = find_container(self.port, fault)
        first = container.pod_spec["containers"][0]["name"]
        if container.name != first and not fault.params.get("container"):
            raise Refused(
                f"{fault.target}: the first container is {first}, but the application seems to run in "
                f"{container.name}; choose one by setting `container` in the fault's `params`"
            )
        return container
