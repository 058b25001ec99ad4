"""Align the metrics from two CSV or JSON files, so that they have the same names, units and time buckets."""

import math
import statistics
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path

from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import counted, decimal_text, join_first, printable, quoted
from simian_army.core.util.values import Value
from simian_army.judge.metrics.cells import PLAIN, Unit
from simian_army.judge.metrics.rows import MAX_VALUES
from simian_army.judge.metrics.series import Buckets
from simian_army.judge.metrics.table import Sample, Table, read_table

MOST_BUCKETS = 100_000
LISTED = 5
SHIFTED = "the files cover different periods, so differences in conditions such as load may skew the result"


class FileSeries(Value):
    """The metrics from two files, resampled into the same time buckets.

    If the files cover different periods, the timestamps in ``buckets`` are those of the ``affected`` file. ``notes``
    explain how the files were interpreted.
    """

    affected: Mapping[str, list[float | None]]
    unaffected: Mapping[str, list[float | None]]
    buckets: Buckets
    notes: Sequence[str]


def read_files(affected: Path, unaffected: Path) -> FileSeries:
    """Read the metrics from two files, and resample them into matching time buckets.

    If one file lacks a metric, its series for that metric is filled with None.

    Files that cover different periods are aligned at their first samples.

    Raises:
        UsageError: a file is unreadable or invalid, or the files cannot be compared, for example because they have no
            metrics in common.
    """
    tables = read_table(affected), read_table(unaffected)
    groups = _match_names(*tables)
    if not groups[0].keys() & groups[1].keys():
        listed = " and ".join(_listed(list(group)) for group in groups)
        fix = "use the same metric names in both files; a metric name should not include the release name"
        raise UsageError(f"{affected} and {unaffected} have no metric in common: {listed}; {fix}")
    names = list(dict.fromkeys(name for group in groups for name in group))
    units = {name: _common_unit(name, [*groups[0].get(name, ()), *groups[1].get(name, ())]) for name in names}
    times = [sorted({sample.time for samples in group.values() for sample in samples}) for group in groups]
    is_request_log = any(map(_is_request_log, times))
    length = max(*map(_distance, times), 1.0 if is_request_log else 0.0)
    shifted = times[0][-1] < times[1][0] or times[1][-1] < times[0][0]
    starts = [found[0] for found in times] if shifted else [min(found[0] // length * length for found in times)] * 2
    count = max(int((found[-1] - start) // length) + 1 for found, start in zip(times, starts, strict=True))
    if count > MOST_BUCKETS:
        raise UsageError(
            f"{affected} and {unaffected} span {count} sampling intervals, but the limit is {MOST_BUCKETS}"
        )
    if count * len(names) > MAX_VALUES:  # a few rows can span many intervals
        raise UsageError(
            f"{affected} and {unaffected} span {count} sampling intervals of {len(names)} metrics, but the limit is "
            f"{MAX_VALUES:,} values: export fewer metrics, or a shorter time range"
        )
    new, old = (
        {name: Buckets(start, length, count).fill(_converted(group.get(name, ()), units[name])) for name in names}
        for group, start in zip(groups, starts, strict=True)
    )
    notes = [*_file_notes(affected, tables[0]), *_file_notes(unaffected, tables[1])]
    if is_request_log:
        notes.append(f"rows are unevenly spaced and under 1 s apart, so they are averaged over {length:g} s intervals")
    if with_units := [f"{name} in {unit.name}" for name, unit in units.items() if unit != PLAIN]:
        notes.append(f"the results and --allow values use these units: {_listed(with_units)}")
    return FileSeries(new, old, Buckets(starts[0], length, count), [*notes, SHIFTED] if shifted else notes)


def _match_names(new: Table, old: Table) -> list[dict[str, Sequence[Sample]]]:
    """Return both tables' metrics. If a name differs between them only in case, use the spelling from ``new``."""
    spelling = {name.casefold(): name for name in new.metrics if name not in old.metrics}
    renamed = {
        name if name in new.metrics else spelling.pop(name.casefold(), name): samples
        for name, samples in old.metrics.items()
    }
    return [  # a column of remarks may be empty in one file
        {name: samples for name, samples in metrics.items() if name not in other.ignored or _with_values(samples)}
        for metrics, other in ((new.metrics, old), (renamed, new))
    ]


def _common_unit(name: str, samples: Sequence[Sample]) -> Unit:
    """Return the unit to convert a metric's values to: the smallest one in use, such as ``ms`` rather than ``s``.

    Absolute thresholds are interpreted in this unit, so the smallest unit gives the strictest threshold.
    """
    examples = {sample.unit: sample for sample in reversed(_with_values(samples)) if sample.value or sample.unit.base}
    smallest = min(examples, default=PLAIN)
    for unit, sample in examples.items():
        if unit.base != smallest.base:
            this, other = (
                f"{decimal_text(each.value)} {each.unit.name}".strip() for each in (sample, examples[smallest])
            )
            found = f"{quoted(this)} cannot be compared with {quoted(other)} ({examples[smallest].place})"
            fix = f"export all values of {printable(name)} in the same unit"
            raise UsageError(f"{sample.place}: {found}; {fix}")
    return smallest if smallest.base else PLAIN


def _converted(samples: Sequence[Sample], unit: Unit) -> Iterator[tuple[float, float]]:
    return ((sample.time, sample.value * (sample.unit.size / unit.size)) for sample in samples)


def _file_notes(file: Path, table: Table) -> Iterator[str]:
    if table.ignored:
        yield f"{file}: ignored {counted(len(table.ignored), 'text column')}: {_listed(table.ignored)}"
    counts = (Counter(sample.time for sample in _with_values(samples)) for samples in table.metrics.values())
    most = max((rows for count in counts for rows in count.values()), default=0)
    if most > 1:
        yield f"{file}: rows with the same timestamp were averaged (up to {most} per timestamp)"


def _with_values(samples: Sequence[Sample]) -> list[Sample]:
    return [sample for sample in samples if not math.isnan(sample.value)]


def _distance(times: Sequence[float]) -> float:
    """Return the median interval between samples, in seconds."""
    distances = [after - before for before, after in pairwise(times)]
    return statistics.median(distances) if distances else 1.0


def _is_request_log(times: Sequence[float]) -> bool:
    """Return True if the rows are irregularly spaced and usually under a second apart, as in a request log."""
    usual = _distance(times)
    regular = sum(math.isclose(after - before, usual, rel_tol=0.1) for before, after in pairwise(times))
    return usual < 1 and regular < 0.8 * (len(times) - 1)


def _listed(names: Sequence[str]) -> str:
    return printable(join_first(names, LISTED))
