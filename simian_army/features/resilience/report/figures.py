"""Lay out the plots of a test's requests. Horizontal positions are percentages, so a plot fits any screen."""

import math
from collections.abc import Iterator, Mapping, Sequence
from itertools import count

from simian_army.core.model.resilience.request_plots import Plot, RouteCounts
from simian_army.core.util.values import Value
from simian_army.features.resilience.registry import all_failures

KEYS = {"ok": "succeeded", "slow": "still waiting", "lost": "failed", "early": "failed while not ready"}
"""Maps the CSS class of each kind of bar to its label in the legend."""

MOST_PLOTS = 3
"""The most plots to show as the evidence for one weakness."""

_CAPTIONS = {
    "startup": "While it starts",
    "shutdown": "While it shuts down",
    "slowed_shutdown": "While it shuts down, with delayed replies from a dependency",
}
_MARKS = {
    "start": "started",
    "ready": "ready",
    "deletion": "pod deleted",
    "drained": "drain period ends",
    "exit": "exited",
    "kill": "killed",
    "outage": "outage begins",
    "return": "outage ends",
    "unready": "not ready",
    "crash": "crash seen",
    "probe": "restarted",
}
_LOCAL_MARKS = {kind: name for kind, name in _MARKS.items() if kind != "drained"} | {"deletion": "stop signal"}
_SWITCHES = ("failover", "demotion")
"""The stages in which new connections work, so that there is no outage to shade."""

_HARMFUL = frozenset({"kill", "unready", "crash", "probe"})

_HEIGHTS = {"ok": 5, "early": 5, "slow": 7.5, "lost": 10}
"""The height of each kind of bar, out of 10. The heights tell the bars apart where colours do not, as in print."""

_TICKS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600)
_LETTER = 2.3
"""The width of a label's letter, as a percentage of the narrowest plot."""


class Label(Value):
    """A mark or an axis tick at ``x`` percent of the width.

    Marks whose labels would overlap are in different ``row``s. ``is_left`` puts the label to the left of its line.
    """

    text: str
    x: float
    row: int = 0
    is_left: bool = False
    is_harmful: bool = False


class Strip(Value):
    """One route's row in a chart. ``bars`` maps each CSS class to an SVG path in a box of 100 by 10."""

    name: str
    summary: str
    bars: Mapping[str, str]


class Chart(Value):
    """One plot. ``outage`` is the start and the width of the time in which the dependency was failing, if it was."""

    heading: str
    note: str
    strips: Sequence[Strip]
    marks: Sequence[Label]
    outage: tuple[float, float] | None

    @property
    def description(self) -> str:
        """The chart in words."""
        strips = (f"{strip.name}: {strip.summary}" for strip in self.strips)
        return "; ".join((*(mark.text for mark in self.marks), *strips))


class Figure(Value):
    """A chart, and its repetition with the fix if there was one, on the same time axis."""

    caption: str
    charts: Sequence[Chart]
    ticks: Sequence[Label]

    @property
    def rows(self) -> int:
        """The number of rows that the labels of the marks need."""
        return 1 + max((mark.row for chart in self.charts for mark in chart.marks), default=0)

    @property
    def legend(self) -> Mapping[str, str]:
        """The legend entries for the bars in this figure."""
        drawn = {name for chart in self.charts for strip in chart.strips for name in strip.bars}
        return {name: text for name, text in KEYS.items() if name in drawn}


def plots_showing(plots: Sequence[Plot], shown_by: Sequence[str]) -> list[Plot]:
    """Return the plots that are evidence for a weakness. ``shown_by`` is explained in ``resilience.check.Check``."""
    for key in shown_by:
        if marked := [plot for plot in plots if plot.time_of(key) is not None]:
            return marked[:1]
        # A stage that a probe cut short has been repeated, and the verdict is about the repetition.
        stage = [plot for plot in plots if plot.stage == key]
        stage = [plot for plot in stage if plot.time_of("probe") is None] or stage
        if troubled := [plot for plot in stage if any(map(_is_troubled, plot.lanes))]:
            return sorted(troubled, key=lambda plot: -max(route.longest for route in plot.lanes))[:MOST_PLOTS]
    return [plot for plot in plots if plot.stage in shown_by][:1]


def figure_of(plot: Plot, retest: Plot | None, dependency: str, *, is_local: bool) -> Figure:
    """Lay out a plot, alongside the same stage of the retest with the fix, if there was one."""
    plots = {"Before the fix": plot, "After the fix": retest} if retest else {"": plot}
    lanes = [route for each in plots.values() for route in each.lanes]
    begin = min(each.begin for each in plots.values())
    end = max(each.begin + each.step * len(route.ok) for each in plots.values() for route in each.lanes)
    axis = _Axis(begin, max(end, 1))
    names = _informative(lanes)
    charts = [
        Chart(
            heading,
            _note(each),
            [_strip(each, route, axis) for route in each.lanes if _name(route) in names],
            list(_marks(each, axis, _LOCAL_MARKS if is_local else _MARKS)),
            _outage(each, axis),
        )
        for heading, each in plots.items()
    ]
    captions = _CAPTIONS | {failure.stage: failure.caption for failure in all_failures().values()}
    return Figure(captions.get(plot.stage, "During the test").format(dependency), charts, axis.ticks())


class _Axis(Value):
    begin: float
    end: float

    def x(self, time: float) -> float:
        return round(100 * (time - self.begin) / (self.end - self.begin), 2)

    def ticks(self) -> list[Label]:
        length = self.end - self.begin
        step = next((each for each in _TICKS if length / each <= 6), math.ceil(length / 6))
        times = range(math.ceil(self.begin / step) * step, math.floor(self.end) + 1, step)
        return [Label(f"{time} s", self.x(time)) for time in times]


def _informative(lanes: Sequence[RouteCounts]) -> set[str]:
    """Return the names of the rows to draw. Connections usually just repeat what the routes show."""
    routes = [route for route in lanes if route.path and not route.is_persistent]
    shows_trouble = any(map(_is_troubled, routes))
    others = (route for route in lanes if not routes or (_is_troubled(route) and (route.path or not shows_trouble)))
    return {_name(route) for route in (*routes, *others)}


def _note(plot: Plot) -> str:
    """Explain what a reader could mistake: why a plot ends early, or why a retest that passed has failures."""
    if plot.time_of("crash", "probe") is not None:
        return "The measurement ends with the restart."
    if not (plot.fixed and plot.time_of("outage") is not None and any(map(_is_troubled, plot.lanes))):
        return ""
    survives = "is not restarted" if plot.time_of("unready") is not None else "stays ready and is not restarted"
    return f"The pod {survives}. Requests that need the dependency still cannot succeed without it."


def _is_troubled(route: RouteCounts) -> bool:
    return any(route.failed) or any(route.waiting)


def _name(route: RouteCounts) -> str:
    return f"{route.path} (keep-alive)" if route.is_persistent else route.path or "new connections"


def _strip(plot: Plot, route: RouteCounts, axis: _Axis) -> Strip:
    # No real client reaches a replica that is not ready yet, so those failures are not held against it.
    ready = plot.time_of("ready") if plot.time_of("start") is not None else -math.inf
    buckets = list[dict[str, int]]()
    bars = dict[str, str]()
    for number, (ok, failed, waiting) in enumerate(zip(route.ok, route.failed, route.waiting, strict=False)):
        # The bucket in which it became ready has both kinds of failure only if the failures continue.
        continues = any(route.failed[number + 1 : number + 2])
        is_early = ready is None or plot.begin + plot.step * (number + continues) < ready
        buckets.append({"ok": ok, "slow": waiting, "early" if is_early else "lost": failed})
    for number, counts in enumerate(buckets):
        left, right = (axis.x(plot.begin + plot.step * each) for each in (number, number + 0.85))
        for name, top, bottom in _stack(counts):
            bars[name] = f"{bars.get(name, '')}M{left:g} {top:g}H{right:g}V{bottom:g}H{left:g}z"
    return Strip(_name(route), _summary(route, sum(counts.get("lost", 0) for counts in buckets)), bars)


def _stack(counts: Mapping[str, int]) -> Iterator[tuple[str, float, float]]:
    """Yield the class, top and bottom of each part of a bucket's bar. Its worst outcome decides its height."""
    present = [name for name in _HEIGHTS if counts.get(name)]
    bottom = 10.0
    for name in present:
        top = round(bottom - _HEIGHTS[present[-1]] * counts[name] / sum(counts.values()), 1)
        yield name, top, bottom
        bottom = top


def _summary(route: RouteCounts, lost: int) -> str:
    ok = sum(route.ok)
    most_waiting = max(route.waiting, default=0)
    parts = [f"{ok} succeeded" if ok else "none succeeded"]
    if lost:
        parts.append(f"{lost} failed ({route.error})")
    if most_waiting:
        is_stuck = route.waiting[-1] and not (route.ok[-1] or route.failed[-1])
        parts.append(f"{'no response after' if is_stuck and not lost else 'longest wait'} {_seconds(route.longest)}")
    return ", ".join(parts)


def _marks(plot: Plot, axis: _Axis, names: Mapping[str, str]) -> Iterator[Label]:
    """Yield a label for each mark, in the first row in which no other label or line is in its way."""
    taken: list[tuple[int, float, float]] = []
    for mark in plot.marks:
        if mark.kind not in names or (mark.kind, plot.stage) == ("outage", "cold_start"):  # that outage began earlier
            continue
        name = plot.stage if mark.kind == "outage" and plot.stage in _SWITCHES else names[mark.kind]
        text = f"{name} at {_seconds(mark.at)}" if mark.at else name
        x = axis.x(mark.at)
        width = _LETTER * (len(text) + 1)
        is_left = x + width > 100 and x > 50
        left, right = (x - width, x) if is_left else (x, x + width)
        row = next(
            n for n in count() if not any(n <= row and left < end and begin < right for row, begin, end in taken)
        )
        taken.append((row, left, right))
        yield Label(text, x, row, is_left, mark.kind in _HARMFUL)


def _outage(plot: Plot, axis: _Axis) -> tuple[float, float] | None:
    if (began := plot.time_of("outage")) is None or plot.stage in _SWITCHES:
        return None
    ended = plot.time_of("return") or plot.begin + plot.step * max(len(route.ok) for route in plot.lanes)
    return axis.x(began), round(axis.x(ended) - axis.x(began), 2)


def _seconds(seconds: float) -> str:
    return f"{round(seconds, 0 if seconds >= 10 else 1):g} s"
