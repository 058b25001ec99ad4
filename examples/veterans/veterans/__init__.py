"""A monkey that kills the oldest pods, because a pod that never restarts can hide startup errors."""

# ruff: noqa: ARG002 - the protocols have arguments that these methods do not need
from collections.abc import Mapping, Sequence
from random import Random

from simian_army import Evidence, Fault, KubernetesPort, Mark, Needs, Target

NONE: Mapping[str, str] = {}


class PowerCut:  # the fault: deletes a pod without a grace period
    name = "power-cut"
    platform = "kubernetes"
    target_kind = "pod"
    reversible = False
    replaces = True
    params = NONE
    undo = NONE
    restores = ()
    permissions = (("get", "", "pods", ""), ("delete", "", "pods", ""))  # `simian check` verifies these

    def __init__(self, port: KubernetesPort) -> None:
        self.port = port

    def blast_radius(self, fault: Fault) -> None: ...  # only the target is affected
    def prepare(self, fault: Fault) -> None: ...  # there is no state to save for a revert
    def inject(self, fault: Fault, mark: Mark) -> None:
        self.port.delete(fault.target, grace=0)

    def observe(self, fault: Fault) -> Evidence:
        return Evidence(self.port.get(fault.target) is None, "checked whether the pod is gone")

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        return Evidence(holds=True, detail="nothing to undo: the controller creates a new pod")


class Veterans:  # the monkey: selects the oldest pod in each run
    name = "veterans"
    needs = Needs(faults=("power-cut",))

    def want(self, candidates: Sequence[Target], rng: Random) -> int:  # the number of faults to inject
        return min(1, len(candidates))

    def propose(self, candidates: Sequence[Target], rng: Random) -> list[Fault]:  # in order of preference
        return [Fault("power-cut", pod) for pod in sorted(candidates, key=lambda pod: (pod.created, pod.id))]
