"""The ``halt`` and ``watchdog`` sections of simian.yaml: where halts are set and fault records are stored."""

from __future__ import annotations

from simian_army.config.model import Field, Section

NAME = r"^([a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?)?$"


class HaltSection(Section):
    """A file and a ConfigMap that can halt the fleet, in addition to a halt recorded in the ledger."""

    file: str = Field(
        default="simian.halt",
        min_length=1,
        description="Path of the halt file, relative to the configuration file. While it exists, the fleet is halted.",
    )
    namespace: str = Field(
        default="",
        pattern=NAME,
        max_length=63,
        description=(
            "Namespace of the halt ConfigMap. Defaults to the agent's namespace; outside a cluster, no ConfigMap is "
            "read by default. If this key is set, `simian halt` also annotates that ConfigMap."
        ),
    )
    configmap: str = Field(
        default="simian-army-halt",
        pattern=NAME,
        min_length=1,
        description="ConfigMap whose annotation `simian-army/halt` halts the fleet.",
    )


class WatchdogSection(Section):
    """Where to store the records of active faults, which the watchdog uses to revert them if the agent dies."""

    namespace: str = Field(
        default="",
        pattern=NAME,
        max_length=63,
        description=(
            "Namespace for the watchdog's Secrets. Defaults to the agent's namespace. Outside a cluster, "
            "the watchdog's records are stored in files by default."
        ),
    )
