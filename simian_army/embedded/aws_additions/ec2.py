"""Reject the tag keys that EC2 does not allow on an instance that exposes its tags in its metadata."""

from typing import Any

from simian_army.embedded.aws_additions.base import MOTO_LOCK, Addition, AwsError, AwsRequest, HttpAnswer, write_error


class MetadataTags(Addition):
    """Rejects a ``CreateTags`` request that would give such an instance a key with a ``/``."""

    def answer(self, request: AwsRequest) -> HttpAnswer:
        if request.action != "CreateTags":
            return request.pass_on()
        rejected = [key for name, key in request.params.items() if name.endswith(".Key") and "/" in key]
        resources = {value for name, value in request.params.items() if name.startswith("ResourceId.")}
        if rejected and _any_exposes_tags(resources):
            return write_error(request, AwsError("InvalidParameterValue", f"'{rejected[0]}' is not a valid tag key."))
        return request.pass_on()


def exposes_tags(instance: Any) -> bool:
    """Return True if one of moto's instances exposes its tags."""
    return bool(instance.metadata_options.instance_metadata_tags == "enabled")


def _any_exposes_tags(ids: set[str]) -> bool:
    from moto.ec2.models import ec2_backends

    with MOTO_LOCK:
        backends = [backend for account in ec2_backends.values() for backend in account.values()]
        return any(exposes_tags(each) for backend in backends for each in backend.all_instances() if each.id in ids)
