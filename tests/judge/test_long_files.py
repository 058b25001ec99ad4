"""The cost of judging a file is linear in its size, and an oversized file is refused before it is parsed."""

import pytest

from simian_army.core.util.errors import UsageError
from simian_army.judge import judge
from simian_army.judge.evidence import evidence
from simian_army.judge.metrics.files import read_files
from simian_army.judge.metrics.rows import MAX_VALUES
from simian_army.judge.model import Metric
from tests.judge.metrics import noisy


@pytest.mark.parametrize(("slower", "verdict"), [(1, "pass"), (2, "fail")])
def test_sequential_test_of_a_long_series_has_a_bounded_length(monkeypatch, slower, verdict):
    monkeypatch.setattr(judge, "MOST_TESTED", 50)
    new = [value * slower for seed in range(20) for value in noisy(0.1, seed=seed)]
    old = [value for seed in range(20, 40) for value in noisy(0.1, seed=seed)]
    evidence.cache_clear()
    assert judge.judge_series([Metric("latency", "guard")], [new], [old]).verdict == verdict
    assert evidence.cache_info().misses <= 51


@pytest.mark.parametrize("text", ["time,a\n" + "1,2\n" * (MAX_VALUES // 2), "[" + "1," * MAX_VALUES + "1,1]"], ids=len)
def test_file_with_too_many_values_is_refused(tmp_path, text):
    file = tmp_path / "new.csv"
    file.write_text(text)
    with pytest.raises(UsageError, match="more than 3,000,000 values"):
        read_files(file, file)


def test_few_rows_that_span_many_intervals_are_refused(tmp_path):
    file = tmp_path / "new.csv"
    header = "time," + ",".join(f"m{number}" for number in range(100))
    file.write_text("\n".join([header, *(f"{time}{',1' * 100}" for time in (0, 1, 2, 90_000))]))
    with pytest.raises(UsageError, match="limit is 3,000,000 values"):
        read_files(file, file)
