"""The ``container-crash`` fault: have the kernel kill a container's main process, without privileges."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from msgspec import to_builtins

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model import marks
from simian_army.core.model.entities import COMPLETED, Evidence, Fault, Json, Mark, Target
from simian_army.core.model.kubernetes.data_loss import would_erase_data
from simian_army.core.model.params import Param, read_params
from simian_army.core.plugins.ports.kubernetes import KubernetesEphemeralPort
from simian_army.core.util.conversion import convert
from simian_army.core.util.errors import (
    NOTHING_CHANGED,
    Conflict,
    EvictionRefused,
    Forbidden,
    Gone,
    Refused,
    SimianError,
    Unknown,
)
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.text import counted
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import KubernetesFault, allow
from simian_army.faults.kubernetes.common.containers import (
    CONTAINER,
    container_status,
    exec_refusal,
    find_killable_container,
)
from simian_army.faults.kubernetes.common.objects import is_terminating, items_at, read_unmarked, value_at
from simian_army.faults.kubernetes.common.reverts import NOT_MARKED, UndoPatch, restore, with_unmark
from simian_army.faults.kubernetes.container_crash.ephemeral_container import (
    START_WITHIN,
    CrashPlan,
    RunAs,
    crash_container,
    next_name,
)
from simian_army.faults.kubernetes.container_crash.progress import describe_state, read_progress
from simian_army.faults.pass_criteria import POD_LOSS

STABLE_SECONDS = 10
"""How long the new container must run. Without a readiness probe, even a crash loop is ready for a moment."""

MAX_EPHEMERAL_CONTAINERS = 20
"""Each crash adds one or two that cannot be removed, and they enlarge the pod for every client that watches it."""


class ContainerCrash(KubernetesFault):
    """Kill a container with SIGKILL, without warning.

    See [Crash a container](../guides/inject.md#crash-a-container).
    """

    port: KubernetesEphemeralPort
    name = "container-crash"
    target_kind = "pod"
    ends_with_effect = True
    shortest_hold = timedelta(seconds=START_WITHIN)
    without_agent = "the kubelet restarts the container; one that survived may crash later"
    params = {
        "container": CONTAINER,
        "allowance": Param(
            int,
            "how long requests may fail after the crash",
            default=10,
            least=0,
            most=120,
            unit="seconds",
            harsher="lower",
        ),
    }
    undo = {
        "container": "name of the container",
        "container_id": "the running container's ID; the crash program touches no other",
        "restarts": "the container's restart count before the fault",
        "name": "name of the ephemeral container",
        "erases_data": "whether an eviction would erase a workload's emptyDir data",
    }
    fallback_permissions = allow("create", "pods/eviction")
    revert_permissions = (*allow("get,patch", "pods"), *fallback_permissions)
    permissions = (*revert_permissions, *allow("patch", "pods/ephemeralcontainers"))

    def unsuitable_because(self, fault: Fault) -> str:
        """Return an error message if running commands in containers is disabled, or else an empty string."""
        del fault
        return exec_refusal(self.port)

    def effect_delay(self, fault: Fault) -> float:
        """Return the seconds that two attempts may take to start."""
        del fault
        return 2 * START_WITHIN

    def killed_container(self, fault: Fault) -> str:
        """Return the container whose next restart is intended."""
        return str((fault.undo or {}).get("container", ""))

    def applied_params(self, fault: Fault) -> Json:
        """Return the container that was chosen."""
        return {"container": (fault.undo or {}).get("container")}

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        """Return the criteria of a lost pod, with the allowance for failed requests."""
        return replace(POD_LOSS, allowance=read_params(fault, self.params)["allowance"])

    def warnings(self, fault: Fault) -> Iterator[str]:
        """Yield a warning if the revert could not evict the pod."""
        if _plan(fault).erases_data:
            yield "if the container survives, the fault will be stuck, because an eviction would erase emptyDir data"

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        container = find_killable_container(self.port, fault)
        pod = read_unmarked(self.port, fault)
        _expect_few_ephemeral_containers(fault.target, pod)
        status = container_status(pod, container.name)
        plan = CrashPlan(
            container=container.name,
            container_id=status.get("containerID", ""),
            restarts=status.get("restartCount", 0),
            name=next_name(pod),
            # Decide now: this target comes from ``Platform.read``, but a revert's target has no facts.
            erases_data=would_erase_data(fault.target),
        )
        self.port.try_ephemeral_container(fault.target, pod, self._container(pod, plan))
        return dict(to_builtins(plan))

    def inject(self, fault: Fault, mark: Mark) -> None:
        pod = read_unmarked(self.port, fault)
        container = self._container(pod, _plan(fault))
        marked = self.port.patch(fault.target, self.port.mark(pod, mark))  # the subresource ignores metadata
        try:
            self.port.add_ephemeral_container(fault.target, marked, container)
        except NOTHING_CHANGED as refusal:
            if not self._unmark(fault, mark):  # no revert follows a refusal
                raise Unknown(f"{refusal}; the fault's mark could not be removed") from refusal
            raise

    def confirm(self, fault: Fault) -> None:
        """Make the second attempt, if the first reported another user or group. Consent has just been rechecked."""
        pod = self.port.get(fault.target)
        if pod is None or not marks.is_marked(pod):
            return
        plan = _plan(fault)
        retry_as = read_progress(pod, plan, self.port.clock.now()).retry_as
        if retry_as and self.port.may_go_on():
            self.port.add_ephemeral_container(fault.target, pod, self._container(pod, plan, retry_as))

    def observe(self, fault: Fault) -> Evidence:
        pod = self.port.get(fault.target)
        if pod is None:
            return Evidence(holds=False, detail="the pod no longer exists")
        progress = read_progress(pod, _plan(fault), self.port.clock.now())
        if not marks.is_marked(pod):
            return Evidence(holds=False, detail=f"{progress.detail}, not marked")
        if progress.state == "crashed":
            return Evidence(holds=True, detail=progress.detail, ending=COMPLETED)
        may_still_crash = progress.state == "pending" or progress.retry_as is not None
        return Evidence(holds=False, detail=progress.detail, under_way=may_still_crash)

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        pod = self.port.get(fault.target)
        if pod is None:
            return Evidence(holds=True, detail="the pod was deleted, so there is nothing to revert")
        if marks.is_marked(pod) and not self.port.unmark(pod, mark):  # a later fault is active
            return Evidence(holds=True, detail=NOT_MARKED)

        progress = read_progress(pod, _plan(fault), self.port.clock.now())
        if progress.state == "pending":
            return Evidence(holds=False, detail=progress.detail, under_way=True)
        if progress.state == "survived":
            return self._evict(fault, mark, progress.detail)
        return self._finish(fault, mark, pod, progress.detail)

    def _finish(self, fault: Fault, mark: Mark, pod: Json, summary: str) -> Evidence:
        """Remove the mark from a pod in which the program can no longer act."""
        # This patch and a late attempt both require the pod's current version, so only one of them can succeed.
        patch = with_unmark(self.port, pod, mark, UndoPatch([], summary))
        try:
            if patch.operations and marks.is_marked(self.port.patch(fault.target, patch.operations)):
                return Evidence(holds=False, detail="the pod still has the fault's mark")
        except (Conflict, Gone) as error:  # a restarting pod's status changes often
            return Evidence(holds=False, detail=str(error), under_way=True)
        return Evidence(holds=True, detail=patch.summary or NOT_MARKED)

    def observe_recovery(self, fault: Fault) -> Evidence:
        """Check that the container has come back, and stays up."""
        pod = self.port.get(fault.target)
        if pod is None or is_terminating(pod):
            return Evidence(holds=True, detail="the pod was deleted")
        plan = _plan(fault)
        status = container_status(pod, plan.container)
        restarts = status.get("restartCount", 0) - plan.restarts
        detail = (
            f"container {plan.container} of {fault.target} has not come back after {counted(restarts, 'restart')} "
            f"(state: {describe_state(status.get('state') or {})}; "
            f"last state: {describe_state(status.get('lastState') or {})}); {_replace_advice(fault.target)}"
        )
        if not status.get("ready"):
            return Evidence(holds=False, detail=detail)

        # Also wait out the allowance, which would otherwise excuse the failures of a game day's next step.
        wait = timedelta(seconds=max(STABLE_SECONDS, read_params(fault, self.params)["allowance"]))
        started = value_at(status, ("state", "running", "startedAt"))
        if started and self.port.clock.now() < datetime.fromisoformat(started) + wait:
            return Evidence(holds=False, detail=detail, under_way=True)
        return Evidence(holds=True, detail=f"container {plan.container} is ready")

    def _container(self, pod: Json, plan: CrashPlan, retry_as: RunAs | None = None) -> Json:
        return crash_container(pod, plan, self.port.proxy_pod_settings().sidecar, self.port.clock.now(), retry_as)

    def _evict(self, fault: Fault, mark: Mark, survived: str) -> Evidence:
        """Evict a pod whose container survived, because only a privileged process could raise its limit again."""
        danger = f"{fault.target}: {survived}, and may crash at any time"
        advice = _replace_advice(fault.target)
        if _plan(fault).erases_data:
            return Evidence(holds=False, detail=f"{danger}, but an eviction would erase its emptyDir data; {advice}")
        try:
            self.port.evict(replace(fault.target, facts={}))  # the facts pin the version that the guards saw
        except (Refused, Forbidden, EvictionRefused) as refusal:
            return Evidence(holds=False, detail=f"{danger}, but its eviction was refused ({refusal}); {advice}")
        return Evidence(self._unmark(fault, mark), f"{survived}, so the pod was evicted")

    def _unmark(self, fault: Fault, mark: Mark) -> bool:
        """Remove the mark, and return whether that succeeded."""
        try:
            return restore(self.port, fault, mark, lambda _pod: UndoPatch([], "")).holds
        except SimianError:
            return False


def _plan(fault: Fault) -> CrashPlan:
    return convert(fault.undo, CrashPlan)


def _expect_few_ephemeral_containers(target: Target, pod: Json) -> None:
    count = len(items_at(pod, ("spec", "ephemeralContainers")))
    if count >= MAX_EPHEMERAL_CONTAINERS:
        data_loss = ", which erases its emptyDir data" if would_erase_data(target) else ""
        raise Refused(
            f"{target} has {count} ephemeral containers, which cannot be removed, and the limit is "
            f"{MAX_EPHEMERAL_CONTAINERS}; {_replace_advice(target)}{data_loss}"
        )


def _replace_advice(pod: Target) -> str:
    return f"to replace the pod, run `{kubectl('delete pod {} --namespace {}', pod.name, pod.scope)}`"
