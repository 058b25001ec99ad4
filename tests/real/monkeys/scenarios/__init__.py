"""The scenarios of `make monkeys`, with one module for each family of faults. Write the expected results first."""

from tests.real.monkeys.scenarios import (
    blackhole,
    by_hand,
    crashes,
    knock_on,
    latency,
    meanwhile,
    network,
    no_recovery,
    nodes,
    outbound,
    pod_loss,
    real_work,
    settings,
    shop,
    timing,
)

# The longest come first, so that the others run alongside them.
_MODULES = (
    shop,
    latency,
    blackhole,
    settings,
    network,
    pod_loss,
    by_hand,
    crashes,
    nodes,
    knock_on,
    timing,
    meanwhile,
    outbound,
    no_recovery,
    real_work,
)
SCENARIOS = {scenario.name: scenario for module in _MODULES for scenario in module.SCENARIOS}
