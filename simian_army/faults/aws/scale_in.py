"""Refuse to take down instances that are protected from scale-in, as leaders and busy workers often are.

AWS honours this protection only when a group scales in, not when an instance is terminated, stopped or rebooted.
"""

from collections.abc import Iterator, Sequence

from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.params import Param
from simian_army.core.plugins.ports.aws import AwsPort
from simian_army.core.util.errors import Refused
from simian_army.core.util.text import join_first
from simian_army.faults.aws.scaling_groups import read_groups
from simian_army.platforms.aws import facts

RISK = "scale-in-protection"

ACCEPT = Param(
    list[str],
    "protections to override (default: none)",
    default=[],
    choices=(RISK,),
    admin_only=True,
)
"""The ``accept`` parameter of the faults that can take an instance down."""

_NAMED = 3  # how many instances a message lists; the rest are counted


def expect_unprotected(port: AwsPort, fault: Fault, instances: Sequence[Target]) -> None:
    """Check that the fault may take down these instances, which are in its target's account and region.

    Raises:
        Refused: an instance is protected from scale-in, and the fault does not accept that.
        Forbidden, PlatformError: an Auto Scaling group cannot be read.
    """
    if not _is_accepted(fault) and (reason := _describe_protection(port, fault, instances)):
        raise Refused(f"{reason}; wait until the protection ends, or add {RISK} to the `accept` parameter")


def protection_warnings(port: AwsPort, fault: Fault, instances: Sequence[Target]) -> Iterator[str]:
    """Yield a warning if the fault overrides the protection of any of these instances."""
    if _is_accepted(fault) and (reason := _describe_protection(port, fault, instances)):
        yield reason


def _is_accepted(fault: Fault) -> bool:
    return RISK in (fault.params.get("accept") or ())


def _describe_protection(port: AwsPort, fault: Fault, instances: Sequence[Target]) -> str:
    protected: set[str] = set()
    for group in read_groups(port, fault, instances):
        protected.update(facts.protected_from_scale_in(group))

    affected = sorted(instance.name for instance in instances if instance.name in protected)
    return f"scale-in protection is enabled on {join_first(affected, _NAMED)}" if affected else ""
