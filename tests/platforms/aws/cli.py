"""Run the commands that we print, as the AWS CLI would, against the embedded AWS."""

import shlex
from typing import Any

from botocore import xform_name
from botocore.model import Shape

from tests.platforms.aws.world import NORTH, World


def run_aws(world: World, command: str) -> Any:
    """Run a command and return the answer.

    Raises:
        KeyError: the CLI has no such command or option.
        ClientError, ParamValidationError: AWS refuses it.
    """
    program, service, operation, *words = shlex.split(command)
    assert program == "aws"
    client = world.api(service)
    method = operation.replace("-", "_")
    shape = client.meta.service_model.operation_model(client.meta.method_to_api_mapping[method]).input_shape
    names = {f"--{xform_name(name, '-')}": name for name in shape.members}
    parameters: dict[str, Any] = {}
    for word in words:
        if word.startswith("--"):
            option = word
            values = list[str]()
            parameters[option] = values
        else:
            values.append(word)
    assert parameters.pop("--region") == [NORTH]
    return getattr(client, method)(
        **{names[option]: _value(shape.members[names[option]], found) for option, found in parameters.items()}
    )


def _value(shape: Shape, words: list[str]) -> Any:
    if shape.type_name == "list":
        return [_value(shape.member, [word]) for word in words]
    if shape.type_name == "boolean":
        assert words in ([], ["true"])  # an option, or a field
        return True
    (word,) = words
    if shape.type_name == "map":
        return dict(field.split("=") for field in word.split(","))
    if shape.type_name == "structure":
        fields = (field.split("=") for field in word.split(","))
        return {name: _value(shape.members[name], [text.strip('"')]) for name, text in fields}
    return int(word) if shape.type_name == "integer" else word
