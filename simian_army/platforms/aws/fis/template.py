"""Models for the parts of an FIS experiment template that determine its behaviour.

FIS copies these parts into every experiment that it starts, so the same models also parse experiments.
"""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from graphlib import TopologicalSorter

import msgspec
from msgspec import field

from simian_army.core.model.entities import Json, Selector
from simian_army.core.model.tag_spellings import spellings, uses_colon
from simian_army.core.util.conversion import convert
from simian_army.core.util.values import Value, replace
from simian_army.platforms.aws.fis.actions import Action

KIND = "experiment-template"

DEFINITION = "definition"
"""The key in ``Target.facts`` for FIS's full description of a template. Parse the value with ``Template.read``."""

REACH = "experiment-reach"
"""A special ``Selector.kind``, used to search for all resources that an FIS experiment template can affect."""

# The keys in ``Target.facts`` that describe how an FIS experiment template can affect a resource.
#
# - ``CHOSEN_BY``: the names of the entries in the template's ``targets`` section that may select the resource.
# - ``CARRIES``: the IDs of the resources that run on it, such as a subnet's instances.
# - ``LOST_IN_STOP``: what an instance would lose permanently if it were stopped.
# - ``UNFIT``: why the resource is unsafe for any experiment to affect.
# - ``IS_DATABASE``: whether the resource is a database or cache, or a network interface that belongs to one.
CHOSEN_BY = "chosenBy"
CARRIES = "carries"
LOST_IN_STOP = "lostInStop"
UNFIT = "unfit"
IS_DATABASE = "isDatabase"

IS_TERMINATED = "isTerminated"
"""The key in ``Target.facts`` that flags a terminated or terminating instance. FIS may still select such instances."""

INSTANCE, SPOT, VOLUME, SUBNET = (f"aws:ec2:{name}" for name in ("instance", "spot-instance", "ebs-volume", "subnet"))
GROUP = "aws:ec2:autoscaling-group"
ROLE = "aws:iam:role"
DB_CLUSTER = "aws:rds:cluster"
DB = "aws:rds:db"
CACHE = "aws:elasticache:replicationgroup"
FUNCTION = "aws:lambda:function"

TAGGED_TYPES = {
    CACHE: ("cache", "elasticache:replicationgroup"),
    FUNCTION: ("function", "lambda:function"),
    "aws:dsql:cluster": ("dsql-cluster", "dsql:cluster"),
    "aws:dynamodb:global-table": ("table", "dynamodb:table"),
    "aws:kinesis:stream": ("stream", "kinesis:stream"),
}
"""The FIS resource types that are found through the tagging API. Values are (target kind, tagging API type)."""

RESOURCE_TYPES = frozenset({INSTANCE, SPOT, VOLUME, SUBNET, GROUP, ROLE, DB_CLUSTER, DB, *TAGGED_TYPES})
"""The resource types whose blast radius can be checked."""

ON_EXPERIMENTS = ("simian-army/fleet", "simian-army/run", "simian-army/deadline")
"""The keys of the tags that identify an experiment started by Simian Army."""

OPT_IN_TAGS = ("simian-army/chaos", "simian-army/chaos.fis")
"""The tags that opt a resource in to FIS experiments.

A template that selects resources by tag must filter on one of these tags, with the value ``enabled``.
"""

DATABASE_READS = (
    "elasticache:DescribeCacheClusters",
    "elasticache:DescribeEvents",
    "elasticache:DescribeReplicationGroups",
    "elasticache:ListTagsForResource",
    "rds:DescribeBlueGreenDeployments",
    "rds:DescribeEvents",
    "rds:DescribePendingMaintenanceActions",
)
"""The permissions that are needed only for templates that target a database or cache."""

_ALARM = "aws:cloudwatch:alarm"


class Filter(Value):
    """An FIS resource filter, which matches resources whose attribute at ``path`` has one of ``values``."""

    path: str
    values: tuple[str, ...]


class TemplateTarget(Value, rename="camel"):
    """A target in an FIS experiment template, which defines the eligible resources and how many to select."""

    resource_type: str
    resource_arns: tuple[str, ...] = ()
    resource_tags: Mapping[str, str] = field(default_factory=dict)
    filters: tuple[Filter, ...] = ()
    parameters: Mapping[str, str] = field(default_factory=dict)
    selection_mode: str = "ALL"

    @property
    def is_bounded(self) -> bool:
        """True if FIS can select only resources that are named explicitly or have our opt-in tag."""
        enabled = {spellings(key)[0] for key, value in self.resource_tags.items() if value == "enabled"}
        return bool(self.resource_arns) or not enabled.isdisjoint(OPT_IN_TAGS)

    def most_chosen(self, among: int) -> int:
        """Return how many resources FIS selects, given the number of candidates (``among``). Percentages round down."""
        mode, _, number = self.selection_mode.removesuffix(")").partition("(")
        if mode not in ("COUNT", "PERCENT") or not number.isdecimal():
            return among
        return min(among, int(number) if mode == "COUNT" else among * int(number) // 100)


class StopCondition(Value):
    """A condition that makes FIS stop an experiment.

    ``value`` is the ARN of a CloudWatch alarm. A ``source`` of ``none`` means that there is no alarm.
    """

    source: str
    value: str = ""


class Options(Value, rename="camel"):
    """An FIS template's ``experimentOptions``."""

    account_targeting: str = "single-account"
    empty_target_resolution_mode: str = "fail"


class Template(Value, rename="camel"):
    """An FIS experiment template, without the fields that do not affect behaviour (tags, timestamps, descriptions)."""

    actions: Mapping[str, Action] = field(default_factory=dict)
    targets: Mapping[str, TemplateTarget] = field(default_factory=dict)
    stop_conditions: tuple[StopCondition, ...] = ()
    role_arn: str = ""
    experiment_options: Options = Options()

    @classmethod
    def read(cls, described: Json) -> Template:
        """Parse FIS's description of a template or an experiment.

        Raises:
            ValueError: the description is malformed.
        """
        return convert(described, cls)

    @property
    def text(self) -> str:
        """The template as canonical JSON."""
        return msgspec.json.encode(self, order="sorted").decode()

    @property
    def digest(self) -> str:
        """A short hash of the template."""
        return hashlib.sha256(self.text.encode()).hexdigest()[:32]

    @property
    def alarms(self) -> list[str]:
        """The ARNs of the stop condition alarms."""
        return [condition.value for condition in self.stop_conditions if condition.source == _ALARM]

    @property
    def uses_colon(self) -> bool:
        """True if the template selects resources by a tag that is spelled ``simian-army:``."""
        return any(uses_colon(target.resource_tags) for target in self.targets.values())

    @property
    def may_skip(self) -> bool:
        """True if FIS skips an action whose target has no resources, instead of failing the experiment."""
        return self.experiment_options.empty_target_resolution_mode == "skip"

    @property
    def length(self) -> timedelta:
        """The duration of the longest chain of actions, excluding FIS's own overhead.

        Raises:
            ValueError: a duration is invalid, or the actions form a cycle.
        """
        ends: dict[str, timedelta] = {}
        for name in TopologicalSorter({name: each.start_after for name, each in self.actions.items()}).static_order():
            action = self.actions.get(name, Action(""))
            ends[name] = max((ends[before] for before in action.start_after), default=timedelta(0)) + action.length
        return max(ends.values(), default=timedelta(0))

    def actions_on(self, target: str) -> Iterator[Action]:
        """Yield the actions that affect the named target."""
        return (action for action in self.actions.values() if target in action.targets.values())

    def stops(self, target: str) -> bool:
        """Return whether any FIS action on the named target makes instances unavailable, directly or indirectly."""
        return any(action.effect.stops for action in self.actions_on(target))

    def with_chosen(self, chosen: Mapping[str, Sequence[str]]) -> Template:
        """Return a copy whose targets list the ARNs that FIS selected, instead of the selection criteria."""
        known = {name: tuple(arns) for name, arns in chosen.items() if name in self.targets}
        targets = {name: TemplateTarget(self.targets[name].resource_type, arns) for name, arns in known.items()}
        return replace(self, targets=targets)

    def reach(self, scope: str) -> Selector:
        """Return a selector for all resources that the template can affect in an account and region."""
        return Selector(REACH, (scope,), fields=((DEFINITION, self.text),))


def moment(seconds: object) -> datetime | None:
    """Parse an FIS timestamp, which is Unix time. Return None if it is invalid."""
    try:
        return datetime.fromtimestamp(float(str(seconds)), UTC)
    except ValueError, OverflowError, OSError:
        return None
