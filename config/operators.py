"""The ``operators`` section of simian.yaml, which the chart sets together with its admission policy."""

from simian_army.config.model import Field, Section


class OperatorsSection(Section):
    """Settings for the users of `kubectl simian` who may not read the fleet key."""

    restricted: bool = Field(
        default=False,
        description=(
            "Restrict operators to an allowlist, and record their verified names. Set this only through the chart "
            "value of the same name, which installs the policy that enforces it."
        ),
    )
