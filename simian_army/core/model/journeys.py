"""Journeys: what a user does, as a list of HTTP requests, and the workloads that the configuration names for each."""

import hashlib
import json
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from msgspec import field

from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.core.util.values import Value

UUID = "uuid"
"""The variable that has a new value for each visit."""

BASELINE_VISITS = 20
"""The visits before a fault, and the fewest that show that a journey works. A caller's route gets as many requests."""

OUTAGE_FAULT = "service-outage"

_VARIABLE = r"\{\{(?P<variable>[^{}]*)\}\}"
_PLACEHOLDER = re.compile(rf"{_VARIABLE}|\$\{{(?:env|file):[^}}]*\}}")


class Template:
    """Text from a step, with ``{{variables}}`` and references to secrets, such as ``${env:CARD}``.

    It prints as it was written, so it never reveals a secret. ``secrets`` has the value of each reference.
    """

    def __init__(self, text: str, secrets: Mapping[str, str] | None = None) -> None:
        self._text = str(text)
        self._secrets = dict(secrets or {})

    @property
    def variables(self) -> list[str]:
        """The names of the variables that the text uses."""
        return [name.strip() for name in re.findall(_VARIABLE, self._text)]

    @property
    def only_variable(self) -> str:
        """The variable's name if the text is nothing but one variable; otherwise empty."""
        match = re.fullmatch(_VARIABLE, self._text)
        return match["variable"].strip() if match else ""

    def fill(self, values: Mapping[str, str], escape: Callable[[str], str] = str) -> str:
        """Return the text with each variable and secret escaped and inserted. A value is never expanded again.

        Raises:
            KeyError: a variable has no value, or a secret was not read.
        """

        def insert(match: re.Match[str]) -> str:
            variable = match["variable"]
            return escape(self._secrets[match[0]] if variable is None else values[variable.strip()])

        return _PLACEHOLDER.sub(insert, self._text)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Template) and vars(self) == vars(other)

    def __hash__(self) -> int:
        return hash(self._text)

    def __repr__(self) -> str:
        return self._text


class Capture(Value):
    """Takes a value from a response's body, with either a regular expression or a JMESPath."""

    regex: str = ""
    json: str = ""


class JourneyStep(Value):
    """One request, and what its response must be like.

    - ``json``: the body, in which each string is a ``Template``; None if there is none.
    - ``statuses``: the accepted statuses; empty for any 2xx.
    - ``within``: the seconds that the step may take, including its redirects.
    """

    method: str
    path: Template
    headers: Mapping[str, Template] = field(default_factory=dict)
    form: Mapping[str, Template] | None = None
    json: Any = None
    statuses: tuple[int, ...] = ()
    contains: Template | None = None
    within: float = 10.0
    captures: Mapping[str, Capture] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{self.method} {self.path}"


class Journey(Value):
    """A configured journey. ``workload``, ``required`` and ``optional`` have names as users type them."""

    name: str
    steps: tuple[JourneyStep, ...]
    workload: str = ""
    url: str = ""
    required: tuple[str, ...] = ()
    optional: tuple[str, ...] = ()
    outages: bool = False

    @property
    def fingerprint(self) -> str:
        """A hash of what the steps send and expect, without secrets. Headers and time limits may differ on a laptop."""
        steps = [(str(step), step.form, step.json, step.statuses, step.contains) for step in self.steps]
        return hashlib.sha256(json.dumps(steps, sort_keys=True, default=str).encode()).hexdigest()[:12]


class JourneyReach(Value):
    """The workloads that a journey covers, by their full names, such as ``shop/Deployment/cart``.

    - ``start``: where it starts; empty if it has no ``workload``, or that is unknown.
    - ``called``: the workloads that ``start`` calls, at any depth.
    - ``unknown``: why a configured name refers to no single workload, by that name.
    - ``url``: where its requests go, unless an ``obstacle`` keeps this process from sending any.
    - ``gaps``: what could not be read. If there are gaps, it may cover more.
    - ``targets``: the covered workloads as they were listed, or one member of each.
    """

    journey: Journey
    start: str = ""
    required: frozenset[str] = frozenset()
    optional: frozenset[str] = frozenset()
    called: frozenset[str] = frozenset()
    unknown: Mapping[str, str] = field(default_factory=dict)
    url: str = ""
    obstacle: Reason = NO_REASON
    gaps: tuple[str, ...] = ()
    targets: Mapping[str, Target] = field(default_factory=dict)

    @property
    def named(self) -> frozenset[str]:
        """The workloads that the journey is known to use, because it starts there or lists them."""
        return (self.required | self.optional | {self.start}) - {""}

    @property
    def covered(self) -> frozenset[str]:
        """The workloads whose faults the journey judges."""
        return self.named | self.called

    def requires(self, workload: str) -> bool:
        """Return True if the journey cannot work without a workload, because it lists it as such, or starts there."""
        return workload in self.required or bool(workload and workload == self.start)


def visited_callers(journeys: Iterable[JourneyReach], paths: CallPaths) -> set[str]:
    """Return the callers of a fault's target through which these journeys' visits may reach it."""
    visited = set[str]()
    for reach in journeys:
        if reach.url and (path := paths.path_from(reach.start)):
            visited.update((reach.start, *path.via))
    return visited


def probe_name(journey: str) -> str:
    """Return the name under which a journey's visits appear among a run's probes and routes."""
    return f"journey {journey}"
