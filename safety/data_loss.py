"""The ``data-loss`` guard: a fault must not erase a workload's only copy of its data."""

from collections.abc import Iterator, Mapping
from typing import ClassVar

from msgspec import field

from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Decision, Fix, Level, Target
from simian_army.core.model.kubernetes.data_loss import ERASED_VOLUMES, would_erase_data
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value, replace
from simian_army.safety.blast_radius import LISTED, BlastRadiusGuard
from simian_army.safety.opt_in import ScheduledFault, deciding_use, keep_scheduled_faults

_WORKLOADS = ("StatefulSet", "Deployment", "Rollout")


class DataLossGuard(Value):
    """Deny faults that would erase the emptyDir data of a StatefulSet or well-known data store without a volume claim.

    Another Deployment's emptyDir is usually scratch space, so it is not protected. ``options`` has each fault kind's
    options, and ``blast_radius`` has the fleet's opt-in rules.
    """

    name: ClassVar[str] = "data-loss"
    tenant_text: ClassVar[str] = "the fault would have erased a workload's emptyDir data"
    tenants_see_reason: ClassVar[bool] = True
    faults_only: ClassVar[bool] = True
    same_later: ClassVar[bool] = True
    options: Mapping[str, FaultOptions] = field(default_factory=dict)
    blast_radius: BlastRadiusGuard = BlastRadiusGuard()

    def __call__(self, scene: Scene) -> Decision:
        """Check that each workload which would lose data has accepted that, with the label for this fault."""
        find_removed = self.options.get(scene.fault.kind, FaultOptions()).removed_pods
        removed = find_removed(replace(scene.fault, others=scene.blast_radius or ())) if find_removed else ()
        at_risk = {pod.group: pod for pod in removed if would_erase_data(pod) and not self._accepts_loss(scene, pod)}
        if not at_risk:
            return Decision(self.name, allowed=True, reason="no workload would lose data without its consent")

        losses = [f"{group} ({', '.join(pod.facts[ERASED_VOLUMES])})" for group, pod in at_risk.items()]
        reason = f"removing a pod would erase emptyDir data that is on no volume claim: {join_first(losses, LISTED)}"
        first, *others = at_risk.values()
        if others:
            return Decision(self.name, allowed=False, reason=reason, fix=Fix("other", "choose another target"))
        return Decision(self.name, allowed=False, reason=reason, fix=self._fix(scene, first))

    def _use(self, scene: Scene, pod: Target) -> str:
        rules = self.blast_radius
        return deciding_use(scene, pod, rules.faults.uses.get(scene.fault.kind, scene.use))

    def _accepts_loss(self, scene: Scene, pod: Target) -> bool:
        """Return whether the workload or its pods have the fault's own label. A namespace cannot speak for them."""
        key = f"simian-army/{self._use(scene, pod)}.{scene.fault.kind}"
        levels = [Level(pod.kind, "", pod.labels), *(level for level in pod.levels if level.kind != "Namespace")]
        return any((level.labels or {}).get(key) == "enabled" for level in levels)

    def _fix(self, scene: Scene, pod: Target) -> Fix:
        """Return the command that labels the workload. It may be in another namespace than the fault's target."""
        rules = self.blast_radius
        use = self._use(scene, pod)
        owner = next((level for level in pod.levels if level.kind in _WORKLOADS), None)
        place = (owner.kind, owner.name) if owner else (pod.kind, "")
        own_label = Fix("label", key=f"simian-army/{use}.{scene.fault.kind}", value="enabled", place=place)
        # A workload's first per-fault label turns off all other faults, including those that are injected by hand.
        possible = [*rules.faults.scheduled.get(pod.platform, ()), *self._faults_by_hand(pod.platform)]
        faults = replace(rules.faults, scheduled={pod.platform: possible})
        fix = keep_scheduled_faults(own_label, use, pod, rules.also, rules.own, faults)

        labels = [f"{key}=enabled" for key in (*fix.kept, fix.key)]
        workload = (place[0].lower(), place[1] or pod.name)
        command = kubectl("label {} {} --namespace {} {} --overwrite", *workload, pod.scope, labels)
        text = "if the data may be lost, add this fault's own label"
        if fix.kept:
            text += "; the other labels keep the workload's other faults enabled"
        return Fix("command", text, value=command)

    def _faults_by_hand(self, platform: str) -> Iterator[ScheduledFault]:
        for kind, options in self.options.items():
            if options.platform == platform and not options.is_test and options.target_kind != "job":
                yield ScheduledFault(options.use, kind, ("*",))
