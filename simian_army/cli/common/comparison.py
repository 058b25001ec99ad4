"""Print the comparison of two releases: a row per metric, the regressions since the baseline, and the verdict."""

from shlex import quote

import msgspec

from simian_army.core.util.text import printable
from simian_army.judge.losses.totals import Loss, Losses
from simian_army.judge.model import Metric
from simian_army.judge.two_releases import Compared, MetricRow, worst_first
from simian_army.judge.words import RESULTS, difference_text, release_text, value_text
from simian_army.terminal import output

CODES = {"pass": 0, "fail": 1, "inconclusive": 4}
COLORS = {"pass": "green", "fail": "red", "inconclusive": "yellow"}

LISTED = 20
"""The maximum number of metrics in the comparison table, which lists the worst first."""

LISTED_LOSSES = 5
"""The maximum number of metrics in the table of regressions since the baseline."""

LISTED_RELEASES = 8
"""How many recent releases to include when printing the worst metric's trend."""


def print_comparison(compared: Compared, more: str, *, as_json: bool) -> None:
    """Print the comparison of two releases as text or JSON.

    If the result is inconclusive, the text advises the user to compare more data. ``more`` describes that data, as in
    "files that cover a longer period".
    """
    judgement = compared.judgement
    losses = compared.losses
    for note in compared.notes():
        output.note(note)
    if as_json:
        output.dump(msgspec.to_builtins(judgement) | ({"losses": msgspec.to_builtins(losses)} if losses else {}))
        return
    rows = worst_first(compared)
    output.table(("affected", "unaffected", "difference", "allowed", "result", "metric"), map(_cells, rows[:LISTED]))
    if len(rows) > LISTED:
        output.say(f"and {output.count(len(rows) - LISTED, 'more metric')}; use --json to see them all")
    if losses:
        _print_losses(losses, {metric.name: metric for metric in compared.metrics})
    output.say(f"{judgement.verdict}: {judgement.reason}", COLORS[judgement.verdict])
    if judgement.verdict == "inconclusive" and any(row.result.status == "inconclusive" for row in rows):
        output.note(f"More samples may give a conclusive result: compare {more}.")


def _cells(row: MetricRow) -> tuple[str, ...]:
    values = value_text(row.affected), value_text(row.unaffected), difference_text(row.metric, row.result.difference)
    return *values, row.allowed, RESULTS[row.result.status], row.metric.name


def _print_losses(losses: Losses, metrics: dict[str, Metric]) -> None:
    output.say(f"\n{losses.summary}")
    if len(losses.releases) > 1:  # with a single release, this would repeat the table above
        rows = [_loss_cells(loss, metrics[loss.name], losses.baseline) for loss in losses.metrics[:LISTED_LOSSES]]
        output.table(("difference", "98 % interval", "result", "metric"), rows)
        if len(losses.metrics) > LISTED_LOSSES:
            more = output.count(len(losses.metrics) - LISTED_LOSSES, "more metric")
            output.say(f"and {more}; use --json to see them all")
        worst = losses.metrics[0]
        if worst.line:
            output.say(printable(f"{worst.name} after each release: {_line(worst, metrics[worst.name])}"))
        if worst.status == "harmed":
            output.say(
                f"To accept these regressions as the new baseline, add `--good {quote(release_text(losses.new))}`"
            )
    output.say("")


def _loss_cells(loss: Loss, metric: Metric, baseline: str) -> tuple[str, ...]:
    typical, low, high = (difference_text(metric, value) for value in (loss.difference, loss.low, loss.high))
    name = loss.name if loss.since in ("", baseline) else f"{loss.name} (only since {release_text(loss.since)})"
    return typical, f"{low} to {high}" if loss.since else "-", RESULTS[loss.status], name


def _line(loss: Loss, metric: Metric) -> str:
    points = [f"{release_text(point.release)} {difference_text(metric, point.difference)}" for point in loss.line]
    return ", ".join(["...", *points[-LISTED_RELEASES:]] if len(points) > LISTED_RELEASES else points)
