"""Base classes that provide the defaults and common behaviour of Kubernetes faults.

A new fault subclasses one of these:

- ``MomentaryFault``: a one-off action that is not reverted, like ``pod-delete``.
- ``FieldFault`` in ``field_change.py``: changes one field and restores it. See the example in ``faults/README.md``.
- ``KubernetesFault``: a lasting fault with custom revert logic, like ``node-taint``; see ``reverts.py``.
"""

import re
from collections.abc import Mapping
from typing import ClassVar

from simian_army.core.fault_options import NOTHING_TO_REVERT, STAYS, TARGET, Permission
from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.params import Params
from simian_army.core.model.targets import is_job
from simian_army.core.plugins.ports.kubernetes import KubernetesPort
from simian_army.core.plugins.protocols import BlastRadius
from simian_army.core.util.errors import Refused


def allow(verbs: str, resource: str) -> tuple[Permission, ...]:
    """Build RBAC permissions from ``kubectl create role`` syntax, as in ``allow("get,patch", "deployments.apps")``.

    Write a subresource after its resource, as in ``pods/eviction``.
    """
    resource, _, subresource = resource.partition("/")
    resource, _, group = resource.partition(".")
    return tuple((verb, group, resource, subresource) for verb in verbs.split(","))


LIST_EXTENSIONS = (
    *allow("list", "validatingwebhookconfigurations.admissionregistration.k8s.io"),
    *allow("list", "mutatingwebhookconfigurations.admissionregistration.k8s.io"),
    *allow("list", "apiservices.apiregistration.k8s.io"),
    *allow("list", "customresourcedefinitions.apiextensions.k8s.io"),
)
"""The permissions to find the Services that the API server calls."""


class KubernetesFault:
    """Base class of faults that change a Kubernetes object for a limited time and are then reverted.

    A subclass implements the ``FaultKind`` methods ``prepare``, ``inject``, ``observe`` and ``revert``
    (``simian_army/core/plugins/protocols.py``). ``FaultOptions`` (``simian_army/core/fault_options.py``) explains
    which options a subclass may declare. This class sets their defaults.
    """

    name: ClassVar[str]
    platform: ClassVar[str] = "kubernetes"
    target_kind: ClassVar[str]
    other_target_kinds: ClassVar[tuple[str, ...]] = ()
    other_marked_kinds: ClassVar[tuple[str, ...]] = ()
    reversible: ClassVar[bool] = True
    replaces: ClassVar[bool] = False
    unavailable: ClassVar[str] = TARGET
    degrades: ClassVar[bool] = False
    restores: ClassVar[tuple[str, ...]] = ()
    without_agent: ClassVar[str] = STAYS
    params: ClassVar[Params] = {}
    undo: ClassVar[Mapping[str, str]] = {}
    permissions: ClassVar[tuple[Permission, ...]]
    revert_permissions: ClassVar[tuple[Permission, ...]]
    cluster_permissions: ClassVar[tuple[Permission, ...]] = ()

    def __init__(self, port: KubernetesPort) -> None:
        self.port = port

    def blast_radius(self, fault: Fault) -> BlastRadius:
        """Return the other objects that the fault affects; by default, none."""
        del fault
        return None

    def always_denied_because(self, fault: Fault) -> str:
        """Return why no limit could be changed to let the fault stop its target, if that is a Job's pod."""
        target = fault.target
        if self.unavailable == TARGET and target.kind == "pod" and is_job(target.group):
            return f"the pod belongs to {target.group}, and a Job's pods are never evicted or stopped"
        return ""


class MomentaryFault(KubernetesFault):
    """Base class for one-time faults, such as deleting a pod.

    These faults need no revert, so they do not add a fault annotation (mark) to their target.
    """

    reversible = False
    without_agent = NOTHING_TO_REVERT
    afterwards: ClassVar[str]
    """The reason that the fault needs no revert."""

    def prepare(self, fault: Fault) -> Json | None:
        """Validate the parameters and the target. Return any state that ``observe`` will later compare against."""
        raise NotImplementedError

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        del fault, mark
        return Evidence(holds=True, detail=f"nothing to undo: {self.afterwards}")


_LABEL = r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
_HOST_NAME = re.compile(rf"{_LABEL}(\.{_LABEL})*")


def expect_host_name(fault: Fault, name: str) -> None:
    """Check that a parameter is a DNS name.

    Raises:
        Refused: the value is not a DNS name.
    """
    value = fault.params.get(name)
    if value is not None and (len(value) > 253 or not _HOST_NAME.fullmatch(value)):
        raise Refused(f"{fault.kind}: `{name}` must be a valid host name, got {value!r}")
