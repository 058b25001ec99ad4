"""How a scenario of `make monkeys` describes its workloads, its faults and their expected results."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Literal

from simian_army.core.evidence.causes import CauseCode
from tests.real.harness.release import Release
from tests.real.harness.report import Criterion
from tools.cluster.api import Obj
from tools.weaknesses.images import Image
from tools.weaknesses.services import Service
from tools.weaknesses.testbed import Testbed

FRONTEND = "web"
"""The workload that users call in every scenario."""
ROUTE = "/products"
ANNOTATED = {FRONTEND: {"simian-army/request": ROUTE}}
SPARE_NODE = "node-2"
SPARE_TAINT = {"key": "spare", "effect": "NoSchedule"}
"""Keeps the release and other scenarios off the node that faults may drain."""
CPU_REQUEST = {"resources": {"requests": {"cpu": "40m"}}}
"""With the testbed's smaller request, a pod would stall whenever a command starts in the agent's pod."""
RECOVERY_SECONDS = 100
"""The release's ``recovery_limit``."""
INJECTOR = {"config": {"platforms": {"kubernetes": {"injector": {"namespace": "simian-injectors"}}}}}
"""The chart's values that allow packet faults."""

TIMED_OUT = (CauseCode.DEPENDENCY_HANG, CauseCode.UNKNOWN)
"""The correct causes if a caller gives up on its dependency before the agent's request times out."""

Experience = Literal["nothing", "slower", "errors"]
Fixture = Callable[[Testbed], AbstractContextManager[object]]


@dataclass(frozen=True)
class Case:
    """One run of a monkey, and its expected results."""

    name: str
    kind: Literal["sound", "weak", "unfelt", "disturbed"]
    """A ``disturbed`` workload copes with the fault, but somebody else harms it meanwhile."""
    monkey: Obj
    """The monkey's configuration, without its name, schedule and namespace."""
    results: Collection[str]
    """The correct results, such as ``passed (lost requests)``."""
    users: Experience | tuple[Experience, ...]
    """What the independent client must see, or the alternatives. This confirms that the set-up is of its kind."""
    passed: Collection[str] = ()
    """The workloads that pass, if the run does."""
    failed: Collection[str] = ()
    """The workloads that fail, if the run does."""
    only_measured: Collection[str] = ()
    """The callers that pass only because they were measured, which ``coverage`` does not count as a test."""
    still_failed: Collection[str] = ()
    """The workloads whose earlier failure this run must not close."""
    still_passed: Collection[str] = ()
    """The workloads that an earlier case passed, and that this run does not test."""
    proved: Collection[str] = ()
    """Workloads that ``conform`` must call proved by this run."""
    causes: Collection[CauseCode] = (CauseCode.UNKNOWN,)
    """The correct causes, if the run fails, or a weak set-up loses requests."""
    before: Callable[[Testbed], None] | None = None
    """What changes after the workloads have started, and before the fault."""
    during: Callable[[Testbed], None] | None = None
    """What an operator does as soon as the fault is injected."""
    allowance: int = 0
    """The seconds after the first failure in which failures are not an outage."""
    is_testable: bool = True
    """False if the `simian test` that a failed run advises cannot work on this set-up, or disturbs a later case."""
    patience: int = 2
    """The seconds after which a response counts as a failure, as it does for the agent."""
    mentions: Collection[str] = ()
    """The names and values that the explanation must include."""
    measured: Mapping[str, Collection[str]] = field(default_factory=dict)
    """What `simian check` must report about each of these workloads before the fault."""
    is_counted: bool = False
    """True if only Traefik's counters measure it. They must match the client's, and barely delay the result."""
    confirm: Callable[[Testbed], Criterion] | None = None
    """Checks after the run what the client cannot see, such as the length of a queue."""

    def has_cause(self, result: str) -> bool:
        """Return True if this result must name a cause, and print commands that work."""
        return result == "failed" or (self.kind == "weak" and result == "passed (lost requests)")


@dataclass(frozen=True)
class Scenario:
    """Workloads in their own namespace, which has opted in, and the cases that run against them in order."""

    name: str
    workloads: Mapping[str, Service]
    cases: Sequence[Case] = ()
    fixtures: Sequence[Fixture] = ()
    """Provide whatever is not a Deployment, before the workloads start."""
    images: Sequence[Image] = ()
    """The images of the fixtures, and any that the catalogue lacks."""
    needs: Literal["nothing", "namespace", "spare node", "machine", "history"] = "namespace"
    """What it cannot share with another scenario. Both nodes run on one machine.

    Scenarios that need ``nothing`` mostly wait, and tolerate a busy machine, so many of them run at the same time.
    Those that need ``history`` follow together. Their users go through Traefik, and Prometheus first records a baseline.
    """
    rate: int = 5
    """The users' requests per second."""
    request: str = f"GET {ROUTE}"
    """What users send through Traefik."""
    annotations: Mapping[str, Mapping[str, str]] = field(default_factory=ANNOTATED.copy)
    """Each Deployment's annotations."""
    chart_values: Obj = field(default_factory=dict)
    session: Callable[[Release, Testbed], Iterator[Criterion]] | None = None
    """An operator's commands, which run instead of cases."""
    monkeys: Mapping[str, Obj] = field(default_factory=dict)
    """The monkeys that the session runs."""

    @property
    def namespace(self) -> str:
        return f"monkeys-{self.name}"


def chaos(fault: str, target: str, params: Obj | None = None, **settings: object) -> Obj:
    """Return a chaos monkey for the targets whose names match a pattern."""
    return {"use": "chaos", "select": {"names": [target]}, "with": {"fault": fault, "params": params or {}}, **settings}
