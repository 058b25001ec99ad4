"""The ``halt`` and ``watchdog`` sections of simian.yaml.

``halt`` names the file and the ConfigMap that act as emergency stops. ``watchdog`` sets where active faults are
recorded, so that the watchdog can revert them if the agent dies.
"""

from typing import Literal

from simian_army.config.model import Field, Section

NAME = r"^([a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?)?$"
HALT_CONFIGMAP = "simian-army-halt"


class HaltSection(Section):
    """Settings for halting all faults with a file or a ConfigMap. Both work even if the ledger is down."""

    file: str = Field(
        default="simian.halt",
        min_length=1,
        description="Fault injection is halted while this file exists. The path is relative to the configuration file.",
    )
    namespace: str = Field(
        default="",
        pattern=NAME,
        max_length=63,
        description=(
            "Namespace of the halt ConfigMap. If set, `simian halt` also annotates the ConfigMap. If unset, an "
            "in-cluster agent uses its own namespace, and an agent outside the cluster does not read the ConfigMap."
        ),
    )
    configmap: str = Field(
        default=HALT_CONFIGMAP,
        pattern=NAME,
        min_length=1,
        description="Name of the halt ConfigMap. Annotate it with `simian-army/halt` to halt all faults.",
    )
    fallback: Literal["file", "configmap"] = Field(
        default="file",
        description=(
            "Where `simian halt` stores a halt while the ledger is unavailable. With PostgreSQL, the chart sets "
            "`configmap`."
        ),
    )

    @property
    def is_shared(self) -> bool:
        """True if the agents run in pods, and share a halt through the ConfigMap while the ledger is unavailable."""
        return self.fallback == "configmap"


class WatchdogSection(Section):
    """Storage settings for the records that the watchdog uses to revert active faults if the agent dies."""

    namespace: str = Field(
        default="",
        pattern=NAME,
        max_length=63,
        description=(
            "Store the watchdog's records as Secrets in this namespace. If unset, an in-cluster agent uses its own "
            "namespace, and an agent outside a cluster uses files."
        ),
    )
