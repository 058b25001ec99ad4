"""`make latency`: inject each latency into a Service for a minute, and measure it with 50 new connections per second.

``share`` is the fraction of slow connections, with the 99% interval around its expected value. ``effect`` is the time
from the start of ``simian once`` to the first slow connection, and ``normal`` from ``simian halt`` to the last one.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.cluster import agent_image, machine
from tests.latency.world import Result, Shop, errors, open_shop
from tools.cluster.node_config import Mode
from tools.cluster.waiting import CLOCK, pause

MODES: tuple[Mode, ...] = ("iptables", "nftables")
FAULTS = ((50, 1.0), (300, 0.5), (2000, 1.0))
FOLLOWS, WINDOW = 2.0, 0.5  # seconds: kube-proxy's propagation delay, and the aggregation window
HEAD = (
    f"{'kube-proxy':10} {'latency':>8} {'p50':>8} {'p99':>8} {'share':>18} {'requests':>8} {'failed':>6}"
    f" {'effect':>7} {'normal':>7}"
)


def measure(shop: Shop, mode: Mode, asked: int, share: float, seconds: float) -> None:
    """Keep a fault active for ``seconds``, halt it, and print a row."""
    start = CLOCK.now().timestamp()
    command = shop.slow_down("10m", latency=asked, toxicity=share)
    pause(seconds)
    halted = CLOCK.now().timestamp()
    command.fleet.simian("halt", "--reason", "measured")
    command.wait()
    pause(2 + asked / 1000)
    results = shop.results("new", start)
    during = [result for result in results if command.since + FOLLOWS <= result.at < halted]
    times = sorted(result.ms for result in during if result.ms >= asked)
    width = 2.58 * (share * (1 - share) / len(during)) ** 0.5
    effect = slow_windows(results, asked, share)
    print(
        f"{mode:10} {asked:5} ms {times[len(times) // 2]:5.0f} ms {times[len(times) * 99 // 100]:5.0f} ms"
        f" {len(times) / len(during):6.1%} ({share:.0%} ± {width:4.1%}) {len(results):8,} {len(errors(results)):6}"
        f" {effect[0] - start:5.1f} s {effect[-1] + WINDOW - halted:5.1f} s",
        flush=True,
    )


def slow_windows(results: Sequence[Result], asked: int, share: float) -> list[float]:
    """Return the start of each half-second window in which the Service was slow, ignoring stray slow requests."""
    windows = dict[float, list[bool]]()
    for result in results:
        windows.setdefault(result.at // WINDOW * WINDOW, []).append(result.ms >= asked)
    return [begin for begin, slow in sorted(windows.items()) if sum(slow) >= len(slow) * share / 2]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--mode", choices=MODES, help="measure only this kube-proxy mode")
    options = parser.parse_args()
    machine.ready()
    print(HEAD)
    for mode in [options.mode] if options.mode else MODES:
        agent = agent_image.built()
        with TemporaryDirectory(prefix="simian-latency-") as folder, open_shop(agent, Path(folder), mode) as shop:
            for asked, share in FAULTS:
                measure(shop, mode, asked, share, options.seconds)


if __name__ == "__main__":
    main()
