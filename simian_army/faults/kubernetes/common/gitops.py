"""Detect which GitOps tool deploys an object, and warn if it would revert a field that a fault changes."""

from collections.abc import Iterable, Iterator, Mapping

from simian_army.core.model.entities import Fault, Json
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.field_owners import Owner, Path
from simian_army.faults.kubernetes.common.objects import items_at, pointer, value_at


class Deployer(Value):
    """A GitOps tool, which reconciles objects with their definitions in Git.

    - ``traces``: strings that identify the tool if they appear in an object's labels, annotations or field managers.
    - ``restores``: a phrase that describes when the tool reverts a field that another writer has changed.
    - ``setting``: how to configure the tool to leave the field alone. ``{path}`` is a placeholder for the field's JSON
      pointer.
    - ``manager``: the tool's field manager name, if it is too short to use in ``traces``. It must match exactly.
    """

    traces: tuple[str, ...]
    restores: str
    setting: str
    manager: str | None = None


DEPLOYERS: Mapping[str, Deployer] = {
    "Argo CD": Deployer(
        ("argocd",),
        "restores the field within seconds if selfHeal is enabled",
        "add {path} to ignoreDifferences in the Application",
    ),
    "Flux": Deployer(
        ("fluxcd.io", "kustomize-controller", "helm-controller"),
        "restores the field at the next reconciliation",
        "add {path} to the ignore rules of the Kustomization or HelmRelease, or suspend reconciliation",
    ),
    "Config Sync": Deployer(
        ("configsync.gke.io", "configmanagement.gke.io"),
        "restores the field within seconds",
        "add the annotation `client.lifecycle.config.k8s.io/mutation: ignore` to the object's manifest",
    ),
    "Rancher Fleet": Deployer(
        ("objectset.rio.cattle.io", "fleet.cattle.io", "fleetagent"),
        "restores the field if correctDrift is enabled",
        "turn correctDrift off",
    ),
    "kapp-controller": Deployer(
        ("kapp.k14s.io", "kapp-controller"),
        "restores the field at the next reconciliation",
        "set spec.paused to true on the App resource",
        manager="kapp",  # kapp-controller deploys with the kapp CLI
    ),
}

PASSIVE = frozenset({"Namespace", "PodTemplate", "CronJob"})
"""The kinds of owner that never reconcile a target's fields, and so cannot end a fault early."""


def find_deployer(traces: Iterable[str]) -> str:
    """Identify an object's GitOps tool, such as Argo CD, from its labels, annotations or field managers (``traces``).

    Return the tool's name, or an empty string if none is recognised.
    """
    found = list(traces)
    text = " ".join(found)
    tools = DEPLOYERS.items()
    return next(
        (name for name, tool in tools if tool.manager in found or any(part in text for part in tool.traces)), ""
    )


def deployer_of(obj: Json) -> str:
    """Return the name of the tool that deploys an object; empty if none does."""
    keys = [key for part in ("labels", "annotations") for key in value_at(obj, ("metadata", part)) or ()]
    return find_deployer(
        [*keys, *(str(entry.get("manager")) for entry in items_at(obj, ("metadata", "managedFields")))]
    )


def healing_warnings(fault: Fault, path: Path, owners: Iterable[Owner]) -> Iterator[str]:
    """Yield a warning for each GitOps tool or owning controller that would undo the fault early.

    ``owners`` lists the field's managers (from ``managedFields``) before the fault. A GitOps tool restores only the
    fields that it manages.
    """
    name = find_deployer(manager for manager, *_ in owners)
    field = ".".join(path)
    if name:
        tool = DEPLOYERS[name]
        setting = tool.setting.format(path=pointer(path))
        problem = f"{name} manages {field} on this {fault.target.kind} and {tool.restores}, ending the fault early"
        yield f"{problem}; to prevent this, {setting}"
    owner = next((level for level in fault.target.levels if level.kind not in PASSIVE), None)
    if owner:
        problem = f"{owner.kind} {owner.name} owns this {fault.target.kind}, so its controller may restore {field}"
        yield f"{problem} and end the fault early; to avoid this, choose a target without ownerReferences"
