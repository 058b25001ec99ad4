"""The judge returns a verdict for any response from a monitoring system, and never passes on missing data."""

import math

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.judge import kayenta
from simian_army.judge.judge import Judge, judge_series
from simian_army.judge.model import Metric

VALUES = st.one_of(
    st.none(),
    st.floats(),
    st.sampled_from([0.0, math.nan, math.inf, -1.0, 1e308, -1e308, 5e-324, 100.0]),
    st.just(100.0),
)
METRICS = st.builds(
    Metric,
    name=st.just("metric"),
    role=st.sampled_from(["guard", "scored", "info"]),
    worse=st.sampled_from(["higher", "lower"]),
    absolute=st.sampled_from([None, 0.005, 1e300]),
    limit=st.sampled_from([None, 500.0]),
    required=st.booleans(),
)


@st.composite
def series(draw: st.DrawFn) -> tuple[Metric, list[float | None], list[float | None]]:
    """A metric with its values; often one value many times, as from a stuck exporter or a counter that was reset."""
    size = draw(st.integers(0, 70))
    one = st.one_of(
        st.lists(VALUES, min_size=size, max_size=size),
        st.tuples(VALUES, VALUES, st.integers(0, size)).map(lambda a: [a[0]] * a[2] + [a[1]] * (size - a[2])),
    )
    return draw(METRICS), draw(one), draw(one)


@pytest.mark.slow
@given(series(), st.booleans())
def test_odd_series_get_an_answer_and_pass_only_with_data(
    found: tuple[Metric, list[float | None], list[float | None]], with_before: bool
) -> None:
    metric, affected, unaffected = found

    before = ([affected], [unaffected]) if with_before else None
    judgement = judge_series([metric], [affected], [unaffected], before=before)
    kayenta.judge_series([metric], [affected], [unaffected])

    msgspec.json.encode(judgement)
    both = [
        a is not None and u is not None and math.isfinite(a) and math.isfinite(u)
        for a, u in zip(affected, unaffected, strict=True)
    ]
    if sum(both) < 7 or sum(both) < 0.8 * len(both) or metric.role == "info":
        assert judgement.verdict != "pass"


@pytest.mark.slow
@given(series())
def test_a_live_judge_never_passes_a_guard_that_lost_its_data(
    found: tuple[Metric, list[float | None], list[float | None]],
) -> None:
    metric, affected, unaffected = found
    judge = Judge([msgspec.structs.replace(metric, role="guard")])

    for values in [*zip(affected, unaffected, strict=True), (None, None), (None, None)]:
        answer = judge.add_sample(*([value] for value in values))

    assert answer.stop
    assert judge.conclude().verdict != "pass"
