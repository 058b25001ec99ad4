"""Report which sources count the requests to the opted-in Services."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from simian_army.app.real_work import KnownSeries
from simian_army.core.model.entities import ASKED, NOTE, Evidence
from simian_army.core.util.text import counted, join_first
from simian_army.platforms.kubernetes.counted_workloads import CountedWorkload

NAMED = 10
"""The most Services or clusters that one line names without ``--all``."""

_NO_SOURCE = (
    "the sources match no series for any opted-in Service; check `preset`, `requests` and `matchers` against the "
    "labels in Prometheus, or set `preset: none` to read only workers' progress"
)


def check_sources(
    workloads: Sequence[CountedWorkload], series: Mapping[str, KnownSeries], *, counts_requests: bool, lists_all: bool
) -> Iterator[Evidence]:
    """Yield how many Services each source counts, and which have none, or else the setting that selects a cluster."""
    if clusters := sorted({cluster for each in series.values() for cluster in each.clusters}):
        settings = " or ".join(f"['{matcher}']" for matcher in clusters[: None if lists_all else NAMED])
        yield _line(
            f"Prometheus has series from several clusters, so none are used; set counters.matchers to {settings}", ASKED
        )
        return

    sources = dict[str, dict[str, bool]]()  # whether each source of each Service can only fail a run
    for workload in workloads:
        for name in workload.services:
            own = sources.setdefault(f"{workload.namespace}/{name}", {})
            own |= {source.name: source.can_only_fail for source in series[workload.name].services.get(name, ())}
    if not (counts_requests and sources):
        return

    totals = Counter(source for own in sources.values() for source in own.items())
    for (name, can_only_fail), total in totals.most_common():
        limit = ", but can only fail a run" if can_only_fail else ""
        yield _line(f"{name} counts {total} of {counted(len(sources), 'Service')}{limit}")
    if uncounted := sorted(name for name, own in sources.items() if not own):
        names = join_first(uncounted, len(uncounted) if lists_all else NAMED)
        yield _line(f"no source counts {counted(len(uncounted), 'Service')}: {names}", NOTE)
    if not totals:
        yield _line(_NO_SOURCE, ASKED)


def _line(text: str, *facts: str) -> Evidence:
    return Evidence(holds=True, detail=f"counters: {text}", facts=dict.fromkeys(facts, True))
