"""The ``webhooks`` guard: no faults on pods that serve admission webhooks, conversion webhooks or aggregated APIs."""

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, ClassVar

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.plugins.ports.kubernetes import ExtensionService
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value
from simian_army.safety.blast_radius import harmed_targets

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.services.webhooks import WebhookServices

LISTED = 10
"""The maximum number of pods listed in a denial message. The rest appear as a count."""

TEMPLATE = "PodTemplate"
"""The ``kind`` of the ``Target.levels`` entry that holds a workload's pod labels."""

CHOOSE_ANOTHER = Fix("other", "choose another target: a fault on this one could make the API server reject all writes")
UNREADABLE = Fix("other", "make sure that the agent can look up the Services behind webhooks and aggregated APIs")


class WebhooksGuard(Value):
    """Deny faults on pods that serve a webhook or an aggregated API for the Kubernetes API server.

    Without these pods, some objects in the cluster could not be created, changed or read. A workload is matched by the
    labels of its pods. An object that creates no pods, such as a ConfigMap, is assumed to affect every pod in its
    namespace.

    ``port`` is the interface for looking up the Services behind webhooks and aggregated APIs. If ``port`` is None, all
    faults are allowed.
    """

    name: ClassVar[str] = "webhooks"
    setting: ClassVar[str] = "safety.protect_webhooks"
    tenant_text: ClassVar[str] = "the API server depends on an affected pod (safety.protect_webhooks)"
    faults_only: ClassVar[bool] = True
    port: WebhookServices | None = None

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if it would directly or indirectly harm a pod that serves a webhook or an aggregated API."""
        if self.port is None or scene.fault.target.platform != "kubernetes":
            reason = "not applicable: the target is not in Kubernetes, or safety.protect_webhooks is off"
            return Decision(self.name, allowed=True, reason=reason)
        try:
            services = self.port.services()
        except PlatformError as error:
            return self._unknown(error, final=True)  # this failure affects every target

        harmed = harmed_targets(scene)
        dependencies: list[str] = []
        try:
            for target in harmed:
                dependencies.extend(self._serves(self.port, services, target))
        except PlatformError as error:
            return self._unknown(error, final=False)
        if dependencies:
            reason = f"the API server depends on this target: {join_first(dependencies, LISTED, '; ')}"
            return Decision(self.name, allowed=False, reason=reason, fix=CHOOSE_ANOTHER)

        if len(harmed) > 1:
            reason = f"none of the {len(harmed)} affected targets belongs to a Service that the API server calls"
        else:
            reason = "the target does not belong to a Service that the API server calls"
        return Decision(self.name, allowed=True, reason=reason)

    def read_ahead(self) -> None:
        """Prefetch the Services behind webhooks and aggregated APIs in the background, to speed up the next check."""
        if self.port:
            self.port.read_ahead()

    def _serves(self, port: WebhookServices, services: Sequence[ExtensionService], target: Target) -> Iterator[str]:
        """Yield a denial message for each webhook or aggregated API whose Service selects the target's pods.

        If the pods' labels are unknown, assume that every such Service in the target's namespace depends on the target.
        """
        labels = _pod_labels(target)
        for service in services:
            selector = port.selector(service) if service.scope == target.scope else None
            if not selector:
                continue
            if labels is None:
                yield f"the pods behind {service} may depend on {target}"
            elif selector.items() <= labels.items():  # the pods have every label in the selector
                yield f"{target} belongs to {service}"

    def _unknown(self, error: PlatformError, *, final: bool) -> Decision:
        reason = f"cannot determine which Services the API server calls: {error}"
        return Decision(self.name, allowed=False, reason=reason, final=final, fix=UNREADABLE)


def _pod_labels(target: Target) -> Mapping[str, str] | None:
    """Return the labels of a pod or of the pods that a workload creates, or None if the labels are unknown."""
    if target.kind == "pod":
        return target.labels
    return next((level.labels for level in target.levels if level.kind == TEMPLATE), None)
