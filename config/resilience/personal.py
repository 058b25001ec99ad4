"""The ``personal`` section, which marks the configuration that `simian test --context` generates."""

from simian_army.config.model import Field, Section
from simian_army.platforms.kubernetes.api.settings import KUBE_SYSTEM

NAMESPACE_NAME = r"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"

FLEET_NAMESPACE = "simian-army"
"""The namespace in which personal tests always look for a fleet's halt ConfigMap."""


class PersonalSection(Section):
    """Settings for one user's tests, which belong to no fleet."""

    uid_namespace: str = Field(
        default=KUBE_SYSTEM, pattern=NAMESPACE_NAME, description="The namespace whose UID is `cluster_uid`."
    )
    halt_namespace: str = Field(
        default=FLEET_NAMESPACE,
        pattern=NAMESPACE_NAME,
        description=f"Where to look for a fleet's halt ConfigMap, in addition to `{FLEET_NAMESPACE}`.",
    )

    @property
    def halt_namespaces(self) -> tuple[str, ...]:
        """The namespaces in which a fleet's halt ConfigMap stops these tests."""
        return tuple(dict.fromkeys((FLEET_NAMESPACE, self.halt_namespace)))
