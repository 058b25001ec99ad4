"""Predict which resources FIS may select, by evaluating an experiment template's resource filters locally.

When in doubt, a resource is assumed to match.
"""

from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.model.entities import Json
from simian_army.platforms.aws.fis.template import SUBNET, VOLUME, Filter, TemplateTarget


def may_choose(target: TemplateTarget, arn: str, tags: Mapping[str, str], described: Json) -> bool:
    """Return whether FIS may select the resource ``arn`` for this target of an experiment template.

    ``described`` is the resource's description from the AWS API, or empty if only its tags were read.
    """
    if target.resource_arns:
        return arn in target.resource_arns
    has_tags = all(tags.get(key) == value for key, value in target.resource_tags.items())
    return has_tags and all(_may_match(each, described) for each in (*target.filters, *_as_filters(target)))


def _as_filters(target: TemplateTarget) -> Iterator[Filter]:
    """Yield filters that are equivalent to the zone and VPC parameters of a subnet or volume target."""
    if target.resource_type not in (SUBNET, VOLUME):
        return
    if zone := target.parameters.get("availabilityZoneIdentifier"):
        yield Filter("AvailabilityZoneId" if zone[-1].isdecimal() else "AvailabilityZone", (zone,))
    if vpc := target.parameters.get("vpc"):
        yield Filter("VpcId", (vpc.rpartition("/")[2],))


def _may_match(wanted: Filter, described: Json) -> bool:
    found = set(map(_plain, _values_at(described, wanted.path.split("."))))
    is_pattern = any(letter in value for value in wanted.values for letter in "*?,")  # AWS does not document these
    return not found or is_pattern or not found.isdisjoint(map(_plain, wanted.values))


def _plain(value: object) -> str:
    return str(value).strip().lower()


def _values_at(value: object, path: Sequence[str]) -> Iterator[object]:
    if isinstance(value, list):
        for item in value:
            yield from _values_at(item, path)
    elif isinstance(value, Mapping):
        if path:
            yield from _values_at(value.get(path[0]), path[1:])
    elif value is not None and not path:
        yield value
