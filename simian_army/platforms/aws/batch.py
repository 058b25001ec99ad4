"""Describe EC2 instances in one account and region in batches, to reduce the number of API calls."""

from collections import defaultdict
from collections.abc import Sequence

from simian_army.core.model import marks
from simian_army.core.util.errors import Forbidden, Gone
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.finder import EXISTING
from simian_army.platforms.aws.listing import AwsLists
from simian_army.platforms.aws.request_size import IDS_PER_REQUEST, parts

_STATES = (*EXISTING, "shutting-down", "terminated")
_MARKS = (
    {"Name": "resource-type", "Values": ["instance"]},
    {"Name": "key", "Values": [f"{marks.ANNOTATION}.*", marks.LABEL]},
)


def read_instances(lists: AwsLists, region_client: RegionClient, names: Sequence[str], expected: str) -> list[Obj]:
    """Describe the named instances, omitting any that no longer exist or cannot be parsed.

    ``expected``, if set, is the state that the instances should be in, such as ``running``. For instances in that
    state, only the ID, the state and any tags that mark an active fault are returned. This keeps responses small,
    because a full description is about 4 KB.

    Raises:
        Forbidden, PlatformError: the complete list could not be fetched.
    """
    try:
        if expected:
            return _read_briefly(region_client, names, expected)
    except Gone, Forbidden, KeyError, ValueError:  # one is gone or unreadable, or ec2:DescribeTags is not allowed
        pass
    # Use a filter, because a list of IDs fails if one of them no longer exists.
    filters = [{"Name": "instance-id", "Values": part} for part in parts(names)]
    return [obj for ids in filters for obj in lists.instances(region_client, [ids])]


def _read_briefly(region_client: RegionClient, names: Sequence[str], expected: str) -> list[Obj]:
    other_states = [{"Name": "instance-state-name", "Values": [state for state in _STATES if state != expected]}]
    answers = [
        region_client.read("ec2", "DescribeInstances", InstanceIds=part, Filters=other_states)
        for part in parts(names, IDS_PER_REQUEST)
    ]
    others = [
        facts.instance(raw)
        for answer in answers
        for reservation in answer.get("Reservations", [])
        for raw in reservation["Instances"]
    ]
    tags = defaultdict[str, dict[str, str]](dict)
    for tag in region_client.each("ec2", "DescribeTags", "Tags", Filters=_MARKS):
        tags[tag["ResourceId"]][tag["Key"]] = tag["Value"]
    seen = {obj["InstanceId"] for obj in others}
    return [
        *others,
        *(
            {"InstanceId": name, "State": {"Name": expected}, "Tags": tags.get(name, {})}
            for name in names
            if name not in seen
        ),
    ]
