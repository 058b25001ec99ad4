"""Support for AWS targets other than instances and Auto Scaling groups, such as databases and load balancers.

Each module subclasses ``base.Resources`` for its kind of resource.
"""

from collections.abc import Mapping

from simian_army.platforms.aws.resources.base import Resources
from simian_army.platforms.aws.resources.caches import Caches
from simian_army.platforms.aws.resources.databases import Databases
from simian_army.platforms.aws.resources.eks_clusters import EksClusters
from simian_army.platforms.aws.resources.experiment_templates import ExperimentTemplates
from simian_army.platforms.aws.resources.load_balancers import LoadBalancers, TargetGroups
from simian_army.platforms.aws.resources.services import Services
from simian_army.platforms.aws.resources.tasks import Tasks

RESOURCES: Mapping[str, Resources] = {
    each.kind: each
    for each in (
        Caches(),
        Databases(),
        EksClusters(),
        ExperimentTemplates(),
        LoadBalancers(),
        Services(),
        TargetGroups(),
        Tasks(),
    )
}
