"""The ``safety.by_hand`` section of simian.yaml: limits on faults that have no configured monkey."""

from collections.abc import Sequence
from datetime import timedelta

from simian_army.config.key_types import Duration, Names, require_known_fault
from simian_army.config.model import Field, Section, field_validator
from simian_army.config.monkeys import Approval
from simian_army.core.fault_options import LONGEST_HOLD
from simian_army.core.plugins.by_hand import ByHandLimits


class ByHandSection(Section):
    """Limits on `simian inject`, the console's faults, game days' `fault` steps, and their retests."""

    faults: Names | None = Field(
        default=None,
        examples=["[pod-evict, service-latency]"],
        description="The faults that people may inject. Defaults to all. Restarting callers also needs `pod-evict`.",
    )
    max_hold: Duration = Field(
        default=LONGEST_HOLD, gt=timedelta(0), le=LONGEST_HOLD, description="The longest that such a fault may last."
    )
    approval: Approval | None = Field(
        default=None, description="Require manual approval before each fault. Faults outside Kubernetes are denied."
    )

    @field_validator("faults", "approval", mode="before")
    @classmethod
    def _require_value(cls, value: object) -> object:
        if value is None:  # an empty key must not silently lift the limit
            raise ValueError("is empty: set a value, such as `faults: []` or `approval: {}`, or remove the key")
        return value

    @field_validator("faults")
    @classmethod
    def _require_known_faults(cls, names: Sequence[str]) -> Sequence[str]:
        for name in names:
            require_known_fault(name)
        return names

    @property
    def limits(self) -> ByHandLimits:
        """The section as a value."""
        if self.approval is None:
            return ByHandLimits(self.faults, self.max_hold)
        return ByHandLimits(self.faults, self.max_hold, self.approval.expires, self.approval.needs_operator)
