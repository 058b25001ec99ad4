"""AWS behaviour that moto lacks or implements differently: one module per service, based on the AWS documentation."""

from collections.abc import Callable, Sequence

from simian_army.embedded.aws_additions.auto_scaling import AutoScaling
from simian_army.embedded.aws_additions.base import Addition
from simian_army.embedded.aws_additions.cloudwatch import LateMetrics
from simian_army.embedded.aws_additions.ec2 import MetadataTags
from simian_army.embedded.aws_additions.ecs import Ecs
from simian_army.embedded.aws_additions.elasticache import ElastiCache
from simian_army.embedded.aws_additions.fis import Fis
from simian_army.embedded.aws_additions.lists import ManagedResources, PageSizes
from simian_army.embedded.aws_additions.rds import Rds
from simian_army.embedded.aws_additions.ssm import Ssm
from simian_army.embedded.aws_additions.zonal_shifts import ImpairmentPolicies, TargetHealth, ZonalShifts

ADDITIONS: Sequence[Callable[[], Addition]] = (
    PageSizes,  # first, so that no other addition responds to an invalid request
    Ecs,
    ElastiCache,
    Fis,
    ImpairmentPolicies,
    LateMetrics,
    ManagedResources,
    MetadataTags,
    Rds,
    Ssm,
    TargetHealth,
    AutoScaling,  # after TargetHealth, so that a test can override the state of a draining target
    ZonalShifts,
)
