"""The ``console`` section of simian.yaml: the web UI for watching, stopping and starting faults."""

from collections.abc import Sequence
from ipaddress import ip_address

from simian_army.config.key_types import Names, require_known_fault
from simian_army.config.model import Field, Section, field_validator
from simian_army.config.observe import listen_address
from simian_army.core.plugins.discovery import installed

LISTEN = "127.0.0.1:9107"


class ConsoleSection(Section):
    """Settings for the web console (`simian console`). If this section is set, the agent also serves the console."""

    listen: str = Field(
        default=LISTEN,
        description=(
            "Loopback address and port. If the port is 0 or already in use, a free one is chosen. An empty string "
            "disables the agent's console."
        ),
    )
    start: bool = Field(
        default=False,
        description=(
            "Allow console users to run monkeys, tests and game days, and to lift halts. Stopping faults is always "
            "allowed."
        ),
    )
    faults: Names = Field(
        default=(),
        description="The faults that console users may inject and retest on a workload's page. Also requires `start`.",
    )
    game_days: Names = Field(
        default=(),
        description="Game day files that the console can start. Paths are relative to the configuration file.",
    )

    @field_validator("listen")
    @classmethod
    def _require_loopback(cls, value: str) -> str:
        if value and not ip_address(listen_address(value)[0]).is_loopback:
            raise ValueError(
                f"{value!r} is reachable from other machines, and the console does not encrypt its traffic: "
                f"use {LISTEN}, and connect with `kubectl simian console` or `ssh -L`"
            )
        return value

    @field_validator("faults")
    @classmethod
    def _require_known_faults(cls, names: Sequence[str]) -> Sequence[str]:
        for name in names:
            require_known_fault(name)
            if installed("fault")[name].options.run_tests:
                raise ValueError(f"{name} runs resilience tests, which have their own button; remove it")
        return names

    @property
    def at(self) -> tuple[str, int]:
        """The address to listen on."""
        return listen_address(self.listen or LISTEN)
