"""The toxiproxy operations available to faults, and the translation of fault parameters into toxics."""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from math import isfinite
from typing import Any, Protocol

from simian_army.core.model.entities import Fault, Json, Mark, Target
from simian_army.core.model.params import Param
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import Value, replace


class Removal(Value):
    """The result of removing one fault's toxics from a proxy (see ``remove_all``).

    - ``proxy``: the proxy as it was last read; None if the server has no proxy with that name.
    - ``removed``: True if any of the toxics existed beforehand.
    - ``trouble``: why the removal could not be verified; empty if it was verified.
    - ``under_way``: True if the removal is incomplete because some delete requests have not been sent yet.
    """

    proxy: dict[str, Any] | None = None
    removed: bool = False
    trouble: str = ""
    under_way: bool = False


class ToxiproxyPort(Protocol):
    """The interface for reading toxiproxy proxies, and for adding and removing toxics (effects such as latency).

    Each fault adds one or more toxics. Every request has a timeout, and every write is verified. Any method may raise
    ``Gone`` or ``PlatformError``. Writes may also raise ``Refused`` or ``Unknown``.
    """

    def get(self, target: Target) -> dict[str, Any] | None:
        """Return the proxy as the server's API describes it: ``enabled``, ``listen``, ``upstream``, ``toxics``.

        Return None if the server has no proxy with that name.
        """
        ...

    def toxic(self, target: Target, mark: Mark) -> str:
        """Return the name for a fault's toxic, which encodes its mark: ``simian-<fleet>-<run>-<deadline>-<mac>``.

        If the fault adds several toxics, their names get the suffixes ``.1``, ``.2`` and so on.
        """
        ...

    def add(self, target: Target, mark: Mark, toxic: Json) -> None:
        """Add a toxic to the target proxy, under a name that is derived from the fault's ``mark``.

        ``toxic`` has the keys ``type``, ``stream``, ``toxicity`` and ``attributes``.

        Raises:
            Refused: the proxy already has one of our toxics, from any run, or the arguments are invalid.
        """
        ...

    def add_all(self, target: Target, mark: Mark, toxics: Sequence[Json]) -> None:
        """Add the toxics for a ``proxy-latency`` fault, one at a time.

        Raises:
            Refused: for the same reasons as in ``add``. No toxic was added.
            Unknown: only some of the toxics were added. Call ``remove`` to remove them.
        """
        ...

    def remove(self, target: Target, mark: Mark) -> bool:
        """Remove the toxics added by the fault that ``mark`` identifies. Return False if there were none."""
        ...

    def remove_all(self, toxics: Sequence[tuple[Target, Mark]]) -> Sequence[Removal]:
        """Remove the toxics for multiple faults, reading each server's state once before and once afterwards.

        Return a result for each mark, in order. Failures are reported in the results rather than raised.
        """
        ...


STREAMS = ("downstream", "upstream")
BOTH = "both"

# Capped at a minute: clients time out long before that, and the cap keeps a typo harmless.
_delay = partial(Param, int, least=0, most=60_000, unit="milliseconds")
_amount = partial(Param, int, least=0, most=1_000_000_000)

PARAMS: Mapping[str, Param] = {
    "latency": _delay("delay to add; defaults to 200 ms, or to 0 if another toxic is set", harsher="higher"),
    "jitter": _delay("random variation in the delay", default=0),
    "bandwidth": _amount("maximum data rate per connection", least=1, unit="KB/s", harsher="lower"),
    "timeout": _delay(
        "how long to keep dropping data before closing the connection; if 0, data is dropped until the fault ends"
    ),
    "reset": _delay(
        "how long to wait after data arrives before resetting the connection. Cannot be combined with a `toxicity` "
        "below 1",
        most=1_000,  # toxiproxy cannot remove the toxic while it waits
    ),
    "slow_close": _delay("delay before the connection closes", least=1, harsher="higher"),
    "slice_size": _amount("split the data into packets of about this size", least=1, unit="bytes"),
    "slice_variation": _amount(
        "random variation of the packet size; must be less than `slice_size`; defaults to 0", unit="bytes"
    ),
    "slice_delay": _delay("delay between packets when `slice_size` is set; defaults to 0", harsher="higher"),
    "data_limit": _amount("close the connection after this much data is transferred", unit="bytes", harsher="lower"),
    "stream": Param(
        str,
        "`downstream` affects responses, and `upstream` affects requests",
        default=STREAMS[0],
        choices=(*STREAMS, BOTH),
    ),
    # 0 is rejected: toxiproxy servers disagree on whether it means no connections or all of them.
    "toxicity": Param(
        float,
        "fraction of connections to affect; applied separately to each toxic and direction",
        default=1.0,
        above=0,
        most=1,
        harsher="higher",
    ),
}
"""The parameters shared by all connection faults."""

TOXICS: Mapping[str, Mapping[str, str]] = {
    "latency": {"latency": "latency", "jitter": "jitter"},
    "bandwidth": {"rate": "bandwidth"},
    "slow_close": {"delay": "slow_close"},
    "limit_data": {"bytes": "data_limit"},
    "timeout": {"timeout": "timeout"},
    "reset_peer": {"timeout": "reset"},
    "slicer": {"average_size": "slice_size", "size_variation": "slice_variation", "delay": "slice_delay"},
}
"""For each toxic type, maps toxiproxy's attribute names to the fault parameters that set them."""

MICROSECONDS = {"slice_delay": 1000}
"""Conversion factors for parameters that users give in milliseconds but toxiproxy expects in microseconds."""


DEFAULT_LATENCY = 200
"""The latency, in milliseconds, that a fault adds if its parameters do not specify any toxic."""


def check_toxics(fault: Fault) -> None:
    """Check that a fault's parameters can be used together. ``read_params`` has already checked them individually.

    Raises:
        Refused: the parameters conflict, or the fault would break more connections than its ``toxicity`` specifies.
    """
    toxics_from_params(fault)
    if fault.params.get("reset") is not None and _is_share(fault):
        problem = "toxiproxy would drop unsent data on every connection, not just the ones it resets"
        advice = "remove `toxicity`, or use `data_limit: 0` to close a fraction of the connections without a reset"
        raise Refused(
            f"`reset` cannot be combined with `toxicity: {fault.params['toxicity']:g}`, because {problem}; {advice}"
        )


def toxic_warnings(fault: Fault) -> Iterator[str]:
    """Yield a warning if the fault's parameters are valid but have a side effect that the user may not expect."""
    if fault.params.get("timeout") is not None and _is_share(fault):
        yield (
            "when a `timeout` toxic is removed, toxiproxy closes all connections, even unaffected ones; to stall "
            "only a fraction of the connections, use `latency: 60000`"
        )


def _is_share(fault: Fault) -> bool:
    return (fault.params.get("toxicity") or 1) < 1


def toxic_params(fault: Fault) -> Fault:
    """Return a copy of the fault with only the parameters that describe toxics (toxiproxy's network effects)."""
    return replace(fault, params={name: fault.params[name] for name in PARAMS if name in fault.params})


def toxics_from_params(fault: Fault) -> tuple[Json, ...]:
    """Convert a fault's validated parameters to toxics in toxiproxy's API format. The toxics have no names yet.

    Raises:
        Refused: the parameters conflict.
    """
    given = _given(fault)
    params = {name: given.get(name, param.default) for name, param in PARAMS.items()}
    details = [name for name in ("slice_variation", "slice_delay") if params[name] is not None]
    if details and params["slice_size"] is None:
        raise Refused(f"{details[0]} has no effect without `slice_size`; set `slice_size` to a number of bytes")
    if (params["slice_variation"] or 0) >= (params["slice_size"] or 1):  # it may crash toxiproxy
        raise Refused(
            f"`slice_variation` ({params['slice_variation']}) must be less than `slice_size` ({params['slice_size']})"
        )
    toxics = tuple(
        {"type": kind, "stream": direction, "toxicity": params["toxicity"], "attributes": attributes}
        for kind, attributes in _types(fault)
        for direction in (STREAMS if params["stream"] == BOTH else (params["stream"],))
    )
    if not toxics:
        raise Refused("latency and jitter are both 0; at least one must be greater than 0")
    return toxics


def amounts_from_params(fault: Fault) -> dict[str, int]:
    """Return the delays, rates and sizes that a fault applies, keyed by parameter name.

    If the fault adds latency, ``latency`` and ``jitter`` are included even if the user did not set them.
    """
    delay = next((attributes for kind, attributes in _types(fault) if kind == "latency"), {})
    given = {name: value for name, value in _given(fault).items() if PARAMS[name].unit}
    return {**delay, **given}


def _given(fault: Fault) -> dict[str, Any]:
    """Return the toxic parameters that the fault sets, with durations converted to milliseconds."""
    values = {name: param.as_number(fault.params.get(name)) for name, param in PARAMS.items()}
    return {name: value for name, value in values.items() if value is not None}


def _types(fault: Fault) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the type and attributes of each toxic that the parameters specify."""
    given = _given(fault)
    others = {
        kind: {attribute: given.get(name, 0) * MICROSECONDS.get(name, 1) for attribute, name in attributes.items()}
        for kind, attributes in TOXICS.items()
        if kind != "latency" and not given.keys().isdisjoint(attributes.values())
    }
    delay = {"latency": given.get("latency", 0 if others else DEFAULT_LATENCY), "jitter": given.get("jitter", 0)}
    if any(delay.values()):
        yield "latency", delay
    yield from others.items()


_TOLERANCE = 1e-6  # the server stores toxicity as a 32-bit float


def validated(toxic: Json) -> dict[str, Any]:
    """Validate a toxic, and return a copy with any missing fields set to the server's defaults.

    The result always has `type`, `stream`, `toxicity` and all `attributes`. Validation is stricter than on the server.

    Raises:
        Refused: a value is invalid. The message lists the allowed values.
    """
    unknown = sorted(set(toxic) - {"type", "stream", "toxicity", "attributes"})
    if unknown:
        raise Refused(f"unknown toxic field {', '.join(unknown)}; valid fields: type, stream, toxicity, attributes")
    kind = toxic.get("type")
    if not isinstance(kind, str) or kind not in TOXICS:
        raise Refused(f"unknown toxic type {kind!r}; valid types: {', '.join(sorted(TOXICS))}")
    stream = toxic.get("stream", "downstream")
    if stream not in STREAMS:
        raise Refused(f"stream is {stream!r}; allowed: {' or '.join(STREAMS)}")
    toxicity = _value("toxicity", toxic.get("toxicity", 1.0), "toxicity")
    attributes = _attributes(kind, toxic.get("attributes", {}))
    return {"type": kind, "stream": stream, "toxicity": toxicity, "attributes": attributes}


def differences(wanted: Json, actual: Json) -> str:
    """Describe how the toxic on the server differs from the desired one; empty if they match."""
    changes = [
        f"{name} {actual.get(name)!r} instead of {wanted[name]!r}"
        for name in ("type", "stream")
        if wanted[name] != actual.get(name)
    ]
    toxicity = actual.get("toxicity")
    if (
        not isinstance(toxicity, int | float)
        or not isfinite(toxicity)
        or abs(toxicity - wanted["toxicity"]) > _TOLERANCE
    ):
        changes.append(f"toxicity {toxicity!r} instead of {wanted['toxicity']!r}")
    if actual.get("attributes") != wanted["attributes"]:
        changes.append(f"attributes {actual.get('attributes')!r} instead of {wanted['attributes']!r}")
    return ", ".join(changes)


def _attributes(kind: str, attributes: object) -> dict[str, int]:
    known = TOXICS[kind]
    if not isinstance(attributes, Mapping):
        raise Refused(
            f"the attributes of a {kind} toxic must be a mapping, not {attributes!r}; allowed keys: {', '.join(known)}"
        )
    unknown = sorted(str(name) for name in attributes if name not in known)
    if unknown:
        raise Refused(f"a {kind} toxic has no attribute {', '.join(unknown)}; valid attributes: {', '.join(known)}")
    for name, value in attributes.items():
        _value(name, value, known[name])
    if kind == "slicer" and attributes.get("average_size", 0) <= attributes.get("size_variation", 0):
        raise Refused("`average_size` must be greater than `size_variation` to avoid crashing the toxiproxy server")
    return {name: attributes.get(name, 0) for name in known}


def _value(name: str, value: object, param: str) -> Any:
    """Validate one field of a toxic, using the limits of the fault parameter named ``param``. Return the value."""
    if param in MICROSECONDS and isinstance(value, int):
        value //= MICROSECONDS[param]
    try:
        return PARAMS[param].read(value)
    except ValueError as error:
        raise Refused(f"{name} is {value!r}; {error}") from error
