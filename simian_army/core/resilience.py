"""Resilience tests: their settings, the weaknesses that they can find, and the report that the ledger stores."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import timedelta
from enum import StrEnum
from typing import Any, Literal, Protocol

from simian_army.core.values import Value

TEST_POD = "test-pod"
"""The fault kind that runs resilience tests. It harms no existing pod, so it does not count towards fault limits."""

RESILIENCE = "resilience"
"""The name of the monkey that runs resilience tests. Workloads opt in with the label ``simian-army/resilience``."""

STARTUP, SHUTDOWN, DEPENDENCY = "startup", "shutdown", "dependency"
"""The names of the three resilience tests."""

LAST_TEST = "last-test"
"""The key in ``Target.facts`` for the time of a workload's last resilience test and the revision that was tested.

The engine sets it to a ``(Unix timestamp, revision)`` pair, or to None if there was no recent test.
"""

SIDECAR = "simian-test"
"""The name of the test pod's sidecar container."""

STEP = "simian-army/test-step"
"""The annotation on a test pod that controls which step of a resilience test the pod's sidecar runs."""

PYTHON_IMAGE = "python:3.13-alpine@sha256:bf12ecc0bea3f171d55145dd02c78b5eeb09f30ee2ac9cc2b4c9e4e8f5e30741"


class ResilienceSettings(Value):
    """The settings for resilience tests. Each field is documented in the ``resilience`` configuration section."""

    image: str = PYTHON_IMAGE
    drain: timedelta = timedelta(seconds=2)
    hang: timedelta = timedelta(seconds=35)
    reconnect: timedelta = timedelta(seconds=150)
    external_hosts: tuple[str, ...] = ()
    cluster_domain: str = "cluster.local"
    exemptions: tuple[Mapping[str, Any], ...] = ()


class WeaknessId(StrEnum):
    """The weaknesses that resilience tests can find. The values are stored in the ledger and used in exemptions."""

    DROPS_REQUESTS = "drops-requests-on-shutdown"
    IGNORES_SIGTERM = "ignores-sigterm"
    READY_TOO_EARLY = "ready-too-early"
    KILLED_WHILE_STARTING = "killed-while-starting"
    LIVENESS_FOLLOWS_DEPENDENCY = "liveness-follows-dependency"
    CRASHES_WITHOUT_DEPENDENCY = "crashes-without-dependency"
    NO_TIMEOUT = "no-timeout"
    NO_RECONNECT = "no-reconnect"


class VerifiedPatch(Value):
    """A patch that is known to fix a workload's weakness: the test was repeated with the patch applied, and passed.

    ``operations`` is a JSON patch, ``manifest`` shows the same change as a manifest snippet, and ``verified``
    describes what the repeated test measured.
    """

    kind: str
    namespace: str
    name: str
    operations: Sequence[Mapping[str, Any]]
    manifest: Mapping[str, Any]
    verified: str


class Weakness(Value, omit_defaults=True):
    """A weakness found by a resilience test, with evidence and advice.

    If the user has exempted the weakness, ``exempt`` describes the exemption, and the weakness does not fail the test.
    """

    id: WeaknessId
    evidence: str
    advice: str
    patch: VerifiedPatch | None = None
    exempt: str = ""


class ResilienceTest(Value, omit_defaults=True):
    """The result of one resilience test on one workload.

    - ``dependency``: the host that a dependency test made unavailable.
    - ``evidence``: a description of the measurements. If nothing could be measured, it explains why and suggests a fix.
    - ``ruled_out``: the weaknesses that the test looked for and did not find. If an earlier test reported one of them,
      it now counts as resolved.
    - ``is_complete``: the test exercised everything that it is meant to cover.
    """

    name: str
    dependency: str = ""
    evidence: str = ""
    weaknesses: tuple[Weakness, ...] = ()
    ruled_out: tuple[WeaknessId, ...] = ()
    is_complete: bool = False
    seconds: float = 0.0

    @property
    def title(self) -> str:
        """The test's display name, such as ``startup``, or ``dependency redis`` for a test of the host ``redis``."""
        return f"{self.name} {self.dependency}".rstrip()

    @property
    def result(self) -> Literal["passed", "failed", "not tested"]:
        """The test's result. The test fails if it found any weakness that the user has not exempted."""
        if any(not weakness.exempt for weakness in self.weaknesses):
            return "failed"
        return "passed" if self.is_complete or self.weaknesses else "not tested"


class ResilienceReport(Value, omit_defaults=True):
    """The results of one run's resilience tests on a workload.

    ``workload`` is a name such as ``shop/Deployment/web``, and ``notes`` holds remarks about the test pod. The first
    ``finished`` entries in ``tests`` have results; the rest have not run.
    """

    workload: str
    revision: str = ""
    tests: tuple[ResilienceTest, ...] = ()
    notes: tuple[str, ...] = ()
    finished: int = 0

    @property
    def name(self) -> str:
        """The workload's name as users type it, such as ``shop/web``."""
        return "/".join(self.workload.split("/")[::2])


class Progress(Protocol):
    """Lets a running resilience test report its progress to the engine and check for cancellation."""

    def update(self, report: ResilienceReport, activity: str = "") -> None:
        """Record the results so far. Tests that have not run yet appear as not tested.

        ``activity`` describes the next step, such as ``testing dependency cache``.
        """
        ...

    def wait(self, seconds: float) -> bool:
        """Wait up to ``seconds``. Return True if the resilience tests must stop."""
        ...
