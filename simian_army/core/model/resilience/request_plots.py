"""Bounded summaries of a resilience test's requests over time, from which reports draw their plots."""

from collections.abc import Iterable

from simian_army.core.util.values import Value

# The most buckets for a route, routes in a plot, and plots in a report. Plots are stored in the ledger, which is
# permanent, so their size must not grow with the length of a test or with its routes and dependencies.
MAX_BUCKETS = 60
MAX_ROUTES = 6
MAX_PLOTS = 48


class PlotMark(Value, array_like=True):
    """An event in a plot, ``at`` seconds after the plot's origin.

    - In a start: ``start``, ``ready``.
    - In a shutdown: ``deletion``, ``drained`` (clients stop opening connections), ``exit``, ``kill``.
    - In an outage: ``outage``, ``return``, ``unready``.
    - The restarts: ``crash``, ``probe``.
    """

    kind: str
    at: float


class RouteCounts(Value, omit_defaults=True):
    """The requests to one route, counted in each of a plot's buckets.

    - ``path``: empty for connections that carry no request.
    - ``ok``, ``failed``: the requests that ended in each bucket.
    - ``waiting``: the requests that were in flight during each bucket, and had taken clearly longer than usual.
    - ``longest``: the seconds that the slowest request took, or had waited. ``error``: the most frequent failure.
    - ``is_persistent``: True for requests that reuse one connection.
    """

    path: str
    ok: tuple[int, ...]
    failed: tuple[int, ...]
    waiting: tuple[int, ...]
    longest: float = 0.0
    error: str = ""
    is_persistent: bool = False


class Plot(Value, omit_defaults=True):
    """The requests during one stage of a test, in buckets of ``step`` seconds.

    - ``stage``: ``startup``, ``shutdown``, ``slowed_shutdown``, or the stage of a kind of failure.
    - ``begin``: when the first bucket begins. Times are seconds after the stage's first mark, so this may be negative.
    - ``lanes``: the counts for each route. The ledger stores them under this name.
    - ``test``: the title of the test.
    - ``fixed``: for a retest with a patch, the IDs of the weaknesses that the patch fixed.
    """

    stage: str
    begin: float
    step: float
    lanes: tuple[RouteCounts, ...]
    marks: tuple[PlotMark, ...]
    test: str = ""
    fixed: tuple[str, ...] = ()

    def time_of(self, *kinds: str) -> float | None:
        """Return the time of the first mark of one of these kinds, if there is one."""
        return next((mark.at for mark in self.marks if mark.kind in kinds), None)


def merge_plots(earlier: Iterable[Plot], later: Iterable[Plot], limit: int = MAX_PLOTS) -> tuple[Plot, ...]:
    """Add the ``later`` plots until there are ``limit``. A newer version of a plot replaces the older one."""
    plots = {_subject(plot): plot for plot in earlier}
    for plot in later:
        if len(plots) < limit or _subject(plot) in plots:
            plots[_subject(plot)] = plot
    return tuple(plots.values())


def _subject(plot: Plot) -> tuple[object, ...]:
    # Some failures take each route in turn, and one that a liveness probe cuts short is repeated without that probe.
    paths = tuple(route.path for route in plot.lanes) if plot.time_of("outage") is not None else ()
    return plot.test, plot.stage, plot.fixed, paths, plot.time_of("probe") is None
