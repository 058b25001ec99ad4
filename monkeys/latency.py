"""The latency monkey: selects random Services, instances or proxies and slows down their connections."""

from collections.abc import Iterable, Mapping, Sequence
from random import Random
from typing import Any, ClassVar

from simian_army import Fault, Json, Needs, Target
from simian_army.monkeys.random_draw import DEFAULT_MODE, Mode, count_for, shuffled


class LatencyMonkey:
    """Select random Services, instances or proxies and slow down their connections.

    Args:
        mode: how many targets to select; accepts any `chaos` mode except `one-per-group`.
        fault: name of the fault; by default `service-latency` on Kubernetes, `instance-latency` on AWS, and
            `proxy-latency` on toxiproxy.
        params: any parameter of [that fault](faults.md).

    Raises:
        ValueError: a parameter is invalid; the message gives its name, its value and the allowed values.
    """

    name: ClassVar[str] = "latency"
    default_faults: ClassVar[Mapping[str, str]] = {
        "kubernetes": "service-latency",
        "aws": "instance-latency",
        "toxiproxy": "proxy-latency",
    }

    def __init__(self, *, mode: Mode = DEFAULT_MODE, fault: str = "proxy-latency", **params: Any) -> None:
        if not isinstance(fault, str) or not fault:
            raise ValueError(f"fault: {fault!r} is not a valid fault name; use a name such as proxy-latency")
        self._fault = fault
        self._params: Json = {name: value for name, value in params.items() if value is not None}
        self._count = count_for(mode)

    @property
    def needs(self) -> Needs:
        """The monkey's requirements: just the fault kind that it is configured to inject."""
        return Needs(faults=(self._fault,))

    def want(self, candidates: Sequence[Target], rng: Random) -> int:
        """Return how many of the candidates should be targeted."""
        return self._count(candidates, rng)

    def propose(self, candidates: Sequence[Target], rng: Random) -> Iterable[Fault]:
        """Propose the fault for each target, in random order."""
        return (Fault(self._fault, target, self._params) for target in shuffled(candidates, rng))
