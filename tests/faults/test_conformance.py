"""Every built-in fault kind passes the same conformance suite as plug-ins."""

import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.core.fault_options import FaultOptions
from simian_army.testing.aws import SAMPLES
from tests.faults.suites import PARAMETERS, SUITES, SharedCloud

ROOT = Path(__file__).parents[2]
SLOW = {
    "asg-suspend": ("crash_points", "timeouts"),
    "db-failover": ("timeouts",),
    "fis": ("crash_points", "timeouts"),
    "instance-latency": ("crash_points", "timeouts"),
    "instance-stop": ("timeouts",),
    "zone-shift": ("timeouts",),
}
"""Checks that take 10 to 20 s each, since moto is slow. `make test-real` runs them; tests/crash/api_faults breaks the requests
of the same faults in each run."""

QUICK = ("test_docstring", "test_effect")
"""The checks that `make test` runs for each fault. `make test-slow` runs the others."""

for name, suite in SUITES.items():
    for check in SLOW.get(name, ()):
        setattr(suite, f"test_{check}", pytest.mark.real(getattr(suite, f"test_{check}")))
    for method in dir(suite):
        if method.startswith("test_") and method not in QUICK:
            setattr(suite, method, pytest.mark.slow(getattr(suite, method)))
    suite.test_timeouts = pytest.mark.exhaustive(suite.test_timeouts)
    globals()[f"Test{name.title().replace('-', '')}"] = suite
del suite  # or pytest would collect the last one twice


@pytest.fixture(scope="module", autouse=True)
def close_shared_cloud() -> Iterator[None]:
    yield
    SharedCloud.close_all()


@pytest.mark.registry
def test_every_fault_kind_has_a_suite() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    assert sorted(SUITES) == sorted(project["entry-points"]["simian_army.faults"])
    assert PARAMETERS.keys() <= SUITES.keys()


@pytest.mark.parametrize("name", SUITES)
@pytest.mark.registry
def test_every_kind_of_target_is_tried(name: str) -> None:
    suite = SUITES[name]
    kinds = {"member": "instance", **{name: samples.kind for name, samples in SAMPLES.items()}}
    tried = {kinds.get(case.target_kind, case.target_kind) or suite.fault.target_kind for case in suite.ways}
    # The embedded cluster has no controller for Argo Rollouts, so tests/features/resilience covers them.
    assert tried == {*FaultOptions.of(suite.fault).target_kinds} - {"rollout"}
