"""Find AWS Fault Injection Service (FIS) experiment templates, and represent them as targets.

Each target is named after its template ID, and is in a group of its own.
"""

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, ClassVar

from simian_army.core.model.entities import Health, Selector, Target
from simian_army.core.model.tag_spellings import USES_COLON
from simian_army.core.model.targets import PLACES
from simian_army.core.util.errors import Gone
from simian_army.core.util.text import limited_texts
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.fis.template import DEFINITION, KIND, Template, moment
from simian_army.platforms.aws.groups import Group
from simian_army.platforms.aws.resources.base import Resources

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient

_ARN = "arn:{partition}:fis:{region}:{account}:"
_TEMPLATES = f"{_ARN}experiment-template/*"
_EXPERIMENTS = f"{_ARN}experiment/*"
_NO_EXPERIMENT = "EXP0000000000000"


class ExperimentTemplates(Resources):
    """FIS experiment templates, as targets of the kind ``experiment-template``.

    Fetching a template's full definition takes an extra request, so ``find`` does so only if the selector requests
    details through ``Selector.facts``.
    """

    kind: ClassVar[str] = KIND
    group_kinds: ClassVar[tuple[str, ...]] = (KIND,)
    trial_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        "fis:ListExperimentTemplates": {"maxResults": 1},
        "fis:GetExperimentTemplate": {"id": "EXT0000000000000"},
    }
    fault_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        "cloudwatch:DescribeAlarms": {"MaxRecords": 1},
        "ec2:DescribeNetworkInterfaces": {"MaxResults": 5},
        "ec2:DescribeSubnets": {"MaxResults": 5},
        "fis:GetExperiment": {"id": _NO_EXPERIMENT},
        "fis:GetSafetyLever": {"id": "default"},
        "fis:ListExperimentResolvedTargets": {"experimentId": _NO_EXPERIMENT},
        "fis:ListExperiments": {"maxResults": 1},
        "iam:ListRoleTags": {"RoleName": "{name}"},
        "rds:DescribeDBClusters": {"MaxRecords": 20},
        "rds:DescribeDBInstances": {"MaxRecords": 20},
        "tag:GetResources": {"ResourcesPerPage": 1},
    }
    trial_changes: ClassVar[Mapping[str, Mapping[str, Any]]] = {"fis:StopExperiment": {"id": _NO_EXPERIMENT}}
    acts_on: ClassVar[Mapping[str, tuple[str, ...]]] = {
        "fis:StartExperiment": (_TEMPLATES, _EXPERIMENTS),
        "fis:StopExperiment": (_EXPERIMENTS,),
        "fis:TagResource": (_TEMPLATES, _EXPERIMENTS),
        "fis:UntagResource": (_TEMPLATES,),
    }

    def find(self, region_client: RegionClient, selector: Selector) -> Iterator[Target]:
        for each in region_client.each("fis", "ListExperimentTemplates", "experimentTemplates"):
            obj = self.get(region_client, each["id"]) if selector.facts else _with_tags(each)
            if obj:
                yield self.target(region_client, obj)

    def get(self, region_client: RegionClient, arn: str) -> Obj | None:
        try:
            answer = region_client.read("fis", "GetExperimentTemplate", id=arn.rpartition("/")[2])
        except Gone:
            return None
        return _with_tags(answer["experimentTemplate"])

    def target(self, region_client: RegionClient, obj: Obj) -> Target:
        name = str(obj["id"])
        scope = region_client.scope
        tags = obj["Tags"]
        login = region_client.login
        place = {"partition": login.caller().partition, "region": region_client.region, "account": login.account}
        arn = _TEMPLATES.format(**place).replace("*", name)
        about = {"Name": tags.get("Name", ""), PLACES: {"node": [], "region": [region_client.region]}}
        about |= {DEFINITION: obj, **_flaws(obj)} if "actions" in obj else {}
        group = str(Group(scope, KIND, name))
        created = moment(obj.get("creationTime"))
        return Target("aws", KIND, arn, name, scope, group, created, tags, facts=about)

    def health(self, region_client: RegionClient, group: Group) -> Health:
        del region_client, group
        return Health(None, 0, 0, "an experiment template has no health status")

    def write_tags(self, region_client: RegionClient, arn: str, tags: Mapping[str, str]) -> None:
        region_client.act("fis", "TagResource", resourceArn=arn, tags=dict(tags))

    def remove_tags(self, region_client: RegionClient, arn: str, tags: Mapping[str, str]) -> None:
        region_client.act("fis", "UntagResource", resourceArn=arn, tagKeys=list(tags))


def _flaws(obj: Obj) -> dict[str, object]:
    """Return the ``Target.facts`` entries that conformity rules use to check an FIS experiment template.

    ``alarms`` counts the alarms that can stop the experiment. ``unbounded`` names the template's targets that are not
    restricted by ARN or by the opt-in tag.
    """
    try:
        template = Template.read(obj)
    except ValueError:  # the fault reports the parse error
        return {}
    unbounded = [name for name, target in template.targets.items() if not target.is_bounded]
    spelling = {USES_COLON: True} if template.uses_colon else {}
    return {"alarms": len(template.alarms), "unbounded": unbounded, **spelling}


def _with_tags(raw: Any) -> Obj:
    return {**raw, "Tags": limited_texts(dict(raw.get("tags") or {}))}
