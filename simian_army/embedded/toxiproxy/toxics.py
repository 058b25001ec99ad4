"""Create and update the embedded toxiproxy's toxics (network effects such as latency) from API requests."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from simian_army.embedded.toxiproxy.json_values import ApiError, Json, float32, integer, object_of, text

STREAMS = ("upstream", "downstream")
ATTRIBUTES: Mapping[str, tuple[str, ...]] = {
    "latency": ("latency", "jitter"),
    "bandwidth": ("rate",),
    "timeout": ("timeout",),
    "reset_peer": ("timeout",),
    "slow_close": ("delay",),
    "slicer": ("average_size", "size_variation", "delay"),
    "limit_data": ("bytes",),
    "noop": (),
}
"""The attributes of each toxic type. All are integers, and default to 0."""


@dataclass(slots=True, eq=False)
class Toxic:
    """A toxic on a proxy.

    The ``over`` event is set when the toxic is removed or changed. This releases any data that the toxic is delaying.
    """

    name: str
    type: str
    stream: str
    toxicity: float
    attributes: dict[str, int]
    over: asyncio.Event = field(default_factory=asyncio.Event)

    @property
    def direction(self) -> str:
        """The stream that the toxic applies to, in lower case: ``upstream`` or ``downstream``."""
        return self.stream.lower()

    def as_json(self) -> Json:
        """Return the toxic in the API's format."""
        return {
            "attributes": dict(self.attributes),
            "name": self.name,
            "type": self.type,
            "stream": self.stream,
            "toxicity": self.toxicity,
        }


def toxic_of(value: Any) -> Toxic:
    """Return the toxic that a request describes. Attributes that do not apply to the toxic's type are ignored.

    Raises:
        ApiError: a field is invalid.
    """
    fields = object_of(value, "a toxic")
    kind = text(fields, "type")
    stream = text(fields, "stream", "downstream")
    name = text(fields, "name")
    toxicity = float32(fields, "toxicity", 1)
    if stream.lower() not in STREAMS:
        raise ApiError(400, "stream was invalid, can be either upstream or downstream")  # the real server's wording
    if kind not in ATTRIBUTES:
        raise ApiError(400, "invalid toxic type")
    given = object_of(fields.get("attributes"), "attributes")
    return Toxic(name or f"{kind}_{stream}", kind, stream, toxicity, _attributes(kind, given, {}))


def change(toxic: Toxic, value: Any) -> None:
    """Update a toxic's attributes and toxicity from a request. Other fields are ignored.

    Raises:
        ApiError: a field is invalid. If only the toxicity is invalid, the attributes are still changed.
    """
    fields = object_of(value, "a toxic")
    given = object_of(fields.get("attributes"), "attributes")
    toxic.attributes = _attributes(toxic.type, given, toxic.attributes)
    toxic.toxicity = float32(fields, "toxicity", toxic.toxicity)
    toxic.over.set()
    toxic.over = asyncio.Event()


def _attributes(kind: str, given: Mapping[str, Any], current: Mapping[str, int]) -> dict[str, int]:
    return {name: integer(given, name, current.get(name, 0)) for name in ATTRIBUTES[kind]}
