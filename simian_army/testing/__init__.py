"""Test your own fault kinds with a conformance suite, test platforms and fakes. pytest is not required."""

from simian_army.testing.aws import CloudWorld
from simian_army.testing.conformance import CHECKS, ConformanceCheck, FaultCase, Suite, conformance
from simian_army.testing.fakes import FakeClock, OnePort
from simian_army.testing.kubernetes import KubernetesWorld
from simian_army.testing.lifecycle import FaultHarness, Nonconformity
from simian_army.testing.toxiproxy import LinkWorld
from simian_army.testing.world import World

__all__ = [
    "CHECKS",
    "CloudWorld",
    "ConformanceCheck",
    "FakeClock",
    "FaultCase",
    "FaultHarness",
    "KubernetesWorld",
    "LinkWorld",
    "Nonconformity",
    "OnePort",
    "Suite",
    "World",
    "conformance",
]
