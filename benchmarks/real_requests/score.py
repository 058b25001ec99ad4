"""Judge a recording's held-out windows with the product's reader, Traefik preset and rules, and print the table.

``python -m benchmarks.real_requests.score FOLDER`` starts Prometheus on the recorded data. With ``--tuning``, it judges
the other windows instead. With ``--routers``, it reads Traefik's optional router counters instead of using the preset.
"""

from __future__ import annotations  # noqa: TID251

import json
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from statistics import fmean

from benchmarks.real_requests import plan
from benchmarks.real_requests.servers import prometheus
from simian_army.core.evidence.real_work import UserRequests
from simian_army.counters.presets import PRESETS
from simian_army.counters.request_reader import RequestReader
from simian_army.counters.request_sources import CountedService, Preset, RequestSource
from simian_army.counters.samples import Period
from simian_army.counters.waiting import ScrapePending, WaitLimits
from simian_army.platforms.probe_server import ProbeServer
from simian_army.results.verdict.real_requests import judge_requests
from simian_army.testing.fakes import FakeClock
from tools.figures import Figure, report_figures

JUDGEMENTS = ("failed", "lost requests", "unproven", "unchanged")
SERVICES = {service.name: service for service in plan.services()}

ROUTERS = Preset(
    name="routers",
    counted_by="proxy",
    metric="traefik_router_requests_total",
    services=('service=~"$namespace-$service-$port@kubernetes"',),
    failures=('code=~"5..|499"',),
)
"""The selectors that the manual suggests for Services that can lose all their endpoints."""

Counts = dict[plan.Window, UserRequests]


def read_windows(folder: Path) -> list[plan.Window]:
    return [plan.Window(**json.loads(line)) for line in (folder / "windows.jsonl").read_text().splitlines()]


def measure(url: str, source: RequestSource, window: plan.Window, windows: Sequence[plan.Window]) -> UserRequests:
    """Read a window's counters as an agent would have: from its end, and without seeing later samples."""
    # Harmless windows stay in the baseline. A real service has faults hours apart, not every three minutes.
    faults = [each for each in windows if each.service == window.service and each.kind != "harmless"]
    earlier = [Period(each.start, each.end) for each in faults if each.start < window.start]
    workload = f"{plan.NAMESPACE}/Deployment/{window.service}"
    service = CountedService(plan.NAMESPACE, window.service, ("80",), workload)

    limits = WaitLimits(proxy_timeout=0)  # no request hangs, and the next fault follows too soon for that wait
    now = window.end
    while True:
        server = ProbeServer(url, FakeClock(datetime.fromtimestamp(now, UTC)), timeout=60)
        reader = RequestReader(server, source)
        subject = UserRequests(workload, window.service, "proxy")
        counted = reader.measure(subject, service, Period(window.start, window.end), earlier, limits)
        if not isinstance(counted, ScrapePending):
            break
        now = max(counted.expected, now) + 1

    if counted.gap in ("prometheus down", "no series"):
        raise RuntimeError(f"cannot read the recording of {window.service}: {counted.gap}")
    return counted


def print_table(counts_by_interval: dict[int, Counts]) -> None:
    print("| fault | requests a second | windows |", " | ".join(JUDGEMENTS), "|")
    print("| --- " * (3 + len(JUDGEMENTS)) + "|")
    for kind in dict.fromkeys(plan.KINDS):
        for rate in plan.SERVICES_BY_RATE:
            tallies = [_tally(counts, kind, [rate]) for counts in counts_by_interval.values()]
            cells = [", ".join(str(tally[judgement]) for tally in tallies) for judgement in JUDGEMENTS]
            print(f"| {kind} | {rate} | {tallies[0].total()} |", " | ".join(cells), "|")


def print_traffic(folder: Path, windows: Sequence[plan.Window]) -> None:
    achieved = json.loads((folder / "rates.json").read_text())
    for rate in plan.SERVICES_BY_RATE:
        rates = [value for name, value in achieved.items() if SERVICES[name].rate == rate]
        print(
            f"planned {rate} requests a second: achieved {min(rates):.2f} to {max(rates):.2f}, {fmean(rates):.2f} mean"
        )
    for kind in dict.fromkeys(plan.KINDS):
        own = [window for window in windows if window.kind == kind]
        print(f"{kind}: the client lost {sum(w.failed for w in own)} of {sum(w.sent for w in own)} requests")


def figures(interval: int, counts: Counts) -> Iterator[Figure]:
    for kind in plan.OUTAGES:
        passes = _tally(counts, kind)["unchanged"]
        limit = None if kind == "no backends" else 0  # the preset's counters often cannot show this outage
        yield Figure(f"{interval} s scrapes, {kind}", passes, "plain passes", limit=limit, target=0)

    harmless = _tally(counts, "harmless")
    share = 100 * harmless["failed"] / harmless.total()
    most = plan.MOST_HARMLESS_FAILURES
    yield Figure(f"{interval} s scrapes, harmless windows that fail", share, "%", limit=2 * most, target=most)

    partial = _tally(counts, "one refuses")
    yield Figure(f"{interval} s scrapes, one backend's loss missed", 100 * partial["unchanged"] / partial.total(), "%")


def _tally(counts: Counts, kind: plan.Kind, rates: Sequence[int] = (*plan.SERVICES_BY_RATE,)) -> Counter:
    chosen = [window for window in counts if window.kind == kind and SERVICES[window.service].rate in rates]
    return Counter(judge_requests(counts[window]) for window in chosen)


def main(folder: Path, source: RequestSource, *, is_tuning: bool) -> int:
    windows = [window for window in read_windows(folder) if SERVICES[window.service].is_for_tuning == is_tuning]
    counts_by_interval = {}
    for interval in plan.SCRAPE_INTERVALS:
        with prometheus(folder, interval) as url:
            counts_by_interval[interval] = {window: measure(url, source, window, windows) for window in windows}

    print_traffic(folder, windows)
    print_table(counts_by_interval)
    measured = []
    for interval, counts in counts_by_interval.items():
        gaps = Counter(counted.gap for window, counted in counts.items() if window.kind == "harmless" and counted.gap)
        print(f"gaps in harmless windows with {interval} s scrapes: {dict(gaps)}")
        measured += figures(interval, counts)
    return report_figures(measured)


if __name__ == "__main__":
    preset = ROUTERS if "--routers" in sys.argv else PRESETS["traefik"]
    sys.exit(main(Path(sys.argv[1]).resolve(), preset.source(), is_tuning="--tuning" in sys.argv))
