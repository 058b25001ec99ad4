"""Delay half of the new connections to a Service on two real nodes, and measure how soon the delay starts and ends."""

from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from tests.real.cluster import agent_image
from tests.real.harness.report import Criterion
from tests.real.harness.traffic import Result, errors
from tests.real.latency.world import open_shop
from tools.cluster.waiting import CLOCK, pause

NAME = "new-connections"
DELAY_MS = 300
TOXICITY = 0.5
SECONDS = 60
PROPAGATION = 2.0
"""Seconds that kube-proxy needs to apply a change to the Service."""
WINDOW = 0.5
"""The resolution of the start and end times, in seconds."""


def measure() -> list[Criterion]:
    """Keep the fault active for a minute, halt it, and judge the requests. The evidence contains the figures."""
    with (
        TemporaryDirectory(prefix="simian-latency-") as folder,
        open_shop(agent_image.built(), Path(folder)) as shop,
    ):
        shop.start_clients()
        started = CLOCK.now().timestamp()
        command = shop.slow_down("10m", latency=DELAY_MS, toxicity=TOXICITY)
        pause(SECONDS)
        halted = CLOCK.now().timestamp()
        command.fleet.simian("halt", "--reason", "measured")
        command.wait()
        pause(PROPAGATION + DELAY_MS / 1000)
        results = shop.results("new", started)

    during = [result for result in results if command.since + PROPAGATION <= result.at < halted]
    slow = [result.ms for result in during if result.ms >= DELAY_MS]
    share = len(slow) / len(during)
    tolerance = 4 * (TOXICITY * (1 - TOXICITY) / len(during)) ** 0.5  # chance exceeds this once in 15,000 runs
    windows = _slow_windows(results)
    figures = (
        f"{share:.1%} of {len(during)}, with a median of {median(slow):.0f} ms, "
        f"from {windows[0] - started:.1f} s after the command to {windows[-1] + WINDOW - halted:.1f} s after the halt"
    )
    failed = errors(results)
    return [
        Criterion(f"{NAME}: half are delayed", abs(share - TOXICITY) <= tolerance, figures),
        Criterion(f"{NAME}: no request fails", not failed, f"{len(failed)} of {len(results)} failed"),
    ]


def _slow_windows(results: Sequence[Result]) -> list[float]:
    """Return the start of each window in which the Service was slow, ignoring stray slow requests."""
    windows = defaultdict[float, list[bool]](list)
    for result in results:
        windows[result.at // WINDOW * WINDOW].append(result.ms >= DELAY_MS)
    return [start for start, slow in sorted(windows.items()) if sum(slow) >= len(slow) * TOXICITY / 2]
