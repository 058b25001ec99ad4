"""Detect rollouts by comparing revisions, and look up the steady state that must hold after each rollout.

Pods that get a known revision later, as with ``OnDelete`` or a lowered ``partition``, start no new watch.
"""

from collections.abc import Callable, Mapping, Sequence

from msgspec import Struct, field

from simian_army.agent.revisions import ABORTED, ARGO, DEPLOYMENT, Release, Revision
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.engine.conformity.pod_monkeys import matcher_of
from simian_army.engine.context import EngineContext
from simian_army.engine.screen import screen_targets
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.results.base.measurements import Measure
from simian_army.safety.opt_in import find_opt_out
from simian_army.safety.protected import protection

GROUPS_EVERY = 300.0
"""How long to cache the set of workloads that a monkey may target, in seconds.

A refresh lists and screens all of the monkey's targets, which is too much work for every check. As a result, the
monkey's steady state may take this long to apply to a new workload.
"""

_CANNOT_START = ("CrashLoopBackOff", "ImagePullBackOff", "InvalidImageName", "CreateContainerConfigError")


class Rollout(Value):
    """A change to a workload's pod template, from release ``old`` to release ``new``.

    ``overtook`` is True if this rollout replaced one that was still in progress at the last check. In that case, the
    pods of ``old`` may never have run.
    """

    workload: Target
    old: Release
    new: Release
    overtook: bool = False

    def __str__(self) -> str:
        """Return a description that names the workload and its old and new revisions."""
        name = f"Argo {self.workload}" if self.workload.kind == ARGO else self.workload
        return f"the rollout of {name} from revision {self.old.revision} to {self.new.revision}"

    @property
    def commit(self) -> str:
        """The commit that was rolled out, according to the workload's annotations.

        Empty if no annotation names a commit, or if the previous release had the same commit.
        """
        return self.new.commit if self.new.commit != self.old.commit else ""


def workloads_to_watch(revisions: Sequence[Revision]) -> dict[str, Revision]:
    """Return the revision of each workload to watch, keyed by the workload's UID.

    A Deployment is omitted if it provides the pod template for an Argo Rollout.
    """
    templates = {revision.template_from for revision in revisions}
    return {
        revision.workload.id: revision
        for revision in revisions
        if revision.workload.kind != DEPLOYMENT
        or f"{revision.workload.scope}/{revision.workload.name}" not in templates
    }


def find_rollouts(known: Mapping[str, Revision], found: Mapping[str, Revision]) -> list[Rollout]:
    """Compare two workload listings, and return the new rollouts and the Argo Rollouts that advanced a step."""
    rollouts = []
    for uid, now in found.items():
        before = known.get(uid, now)
        if (before.number, before.step) == (now.number, now.step) or now.step == ABORTED:
            continue
        old = now.stable or before.stable or before.release  # never a release that Argo did not promote
        if now.workload.kind != ARGO or old.pod_hash != now.release.pod_hash:
            rollouts.append(Rollout(now.workload, old, now.release, before.rolls_out))
    return rollouts


def fails_to_start(cluster: Kubernetes, rollout: Rollout) -> bool:
    """Return True if one of the workload's pods is crashing or cannot get its image or configuration.

    Return False if the pods cannot be read.
    """
    try:
        query = selector_to_query(at(cluster.get(rollout.workload) or {}, "spec.selector"))
        pods = cluster.list_namespace("pod", rollout.workload.scope, query)
    except PlatformError, ValueError:
        return False
    return any(
        at(container, "state.waiting.reason") in _CANNOT_START
        for pod in pods
        if not at(pod, "metadata.deletionTimestamp")
        for key in ("initContainerStatuses", "containerStatuses")
        for container in items_at(pod, f"status.{key}")
    )


def remember(known: Mapping[str, Revision], found: Mapping[str, Revision]) -> dict[str, Revision]:
    """Return the revisions that the next poll should compare against.

    Normally these are the results of the current poll, ``found``. However, a workload's pod template can change before
    its revision number does. Such a workload keeps its entry from the previous poll, ``known``, so that the new
    template is not attributed to the old revision.
    """
    is_early = {uid for uid, now in found.items() if now.is_ahead and uid in known and known[uid].number == now.number}
    return {uid: known[uid] if uid in is_early else now for uid, now in found.items()}


class RolloutSteadyState(Value):
    """The probes that check a workload's health after a rollout.

    - ``name``: the name shown in ledger events. Probes defined by a monkey use that monkey's name, and probes defined
      under ``immune.watch`` use ``immune/NAME``.
    - ``selects``: returns True if the probes apply to the given workload.
    """

    name: str
    measure: Measure
    selects: Callable[[Target], bool]
    dry_run: bool


def steady_state_for(steady_states: Sequence[RolloutSteadyState], workload: Target) -> RolloutSteadyState | None:
    """Return the first set of steady-state probes that applies to the workload, or None if there is no match."""
    return next((steady_state for steady_state in steady_states if steady_state.selects(workload)), None)


def selecting(selector: Selector, protected: tuple[str, ...]) -> Callable[[Target], bool]:
    """Return a predicate that tests whether a workload matches the selector of an ``immune.watch`` entry.

    A workload never matches if it has opted out or is in one of the ``protected`` namespaces.
    """
    matches = matcher_of(selector)
    return lambda workload: (
        matches(workload) and protection(protected, workload.scope).allowed and find_opt_out(workload) is None
    )


class MonkeyGroups(Struct):
    """A cache of the workloads that a monkey may inject faults into.

    The workloads are found by listing the monkey's targets, usually pods. This has to be done in advance: during a
    rollout, a workload may have no pods to list.
    """

    context: EngineContext
    monkey: ConfiguredMonkey
    _groups: frozenset[str] = frozenset()
    _read_at: float = field(default=float("-inf"))

    def read(self) -> None:
        """Refresh the cached set of workloads that the monkey may target, at most once per ``GROUPS_EVERY`` seconds.

        Raises:
            PlatformError: the monkey's targets cannot be listed.
        """
        now = self.context.clock.monotonic()
        if now - self._read_at >= GROUPS_EVERY:
            candidates = screen_targets(self.context, self.monkey, self.monkey.find())
            self._groups = frozenset(target.group for target in candidates.found) - candidates.unwilling
            self._read_at = now

    def selects(self, workload: Target) -> bool:
        """Return True if the monkey may affect this workload."""
        return workload.group in self._groups
