"""The report on two releases lists the worst metrics first, stays small for any input, and escapes all text."""

import json
import re
from html.parser import HTMLParser
from typing import Any

import pytest

from simian_army.core.util.values import replace
from simian_army.judge.losses.history import History
from simian_army.judge.losses.totals import add_up
from simian_army.judge.metrics.allowance import Allowance
from simian_army.judge.metrics.releases import Measured
from simian_army.judge.metrics.series import Buckets
from simian_army.judge.two_releases import Compared, compare, compare_as_kayenta
from simian_army.report.comparison_page import write_page
from tests.judge.releases import Pipeline, measured


class Html(HTMLParser):
    """The elements of a page with their attributes, and its text."""

    def __init__(self, compared: Compared) -> None:
        super().__init__()
        self.elements: list[tuple[str, dict[str, Any]]] = []
        self.text = ""
        self.feed(write_page(compared, "html"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.elements.append((tag, dict(attrs)))

    def handle_data(self, data: str) -> None:
        self.text += data

    def all(self, wanted: str) -> list[dict[str, Any]]:
        return [attributes for tag, attributes in self.elements if tag == wanted]

    def charts(self) -> list[str]:
        return [svg["aria-label"].partition(",")[0] for svg in self.all("svg")]


def data(compared: Compared) -> Any:
    return json.loads(write_page(compared, "json"), parse_constant=lambda name: pytest.fail(f"{name} is not JSON"))


@pytest.mark.slow
def test_the_50_worst_get_a_chart_and_each_other_a_row() -> None:
    factors = {f"m{number}": 1.0 for number in range(60)} | {"m7": 2, "m58": 5, "m3": 1.1, "m9": 0.5, "m20": None}
    compared = compare(measured("v2", "v1", factors), {})
    metrics = data(compared)["metrics"]
    page = Html(compared)
    names = [metric["name"] for metric in metrics]
    assert (names[:4], names[-1], sorted(names)) == (["m58", "m7", "m20", "m3"], "m9", sorted(factors))
    assert ["lines" in metric for metric in metrics] == [True] * 50 + [False] * 10
    assert page.charts() == [f"{name} over time" for name in names[:50]]
    assert len(page.all("tr")) == 1 + 10
    assert f"Failed {compared.judgement.reason}" in page.text
    assert "60 metrics: 2 failed, 1 no data, 1 inconclusive, 56 passed" in page.text


@pytest.mark.parametrize(("allowed", "limit"), [("10%", 2.2), ("-25%", 1.5), ("0.5", 2.5), ("-0.5", 1.5)])
def test_the_limit_follows_the_old_release(allowed: str, limit: float) -> None:
    found = Measured({"m": [1.0, 1.0, None]}, {"m": [2.0, None, 2.0]}, ("v2", "v1"))
    (metric,) = data(compare(found, {"m": Allowance.parse(allowed)}))["metrics"]
    assert metric["lines"] == {"new": [1, 1, None], "old": [2, None, 2], "limit": [limit, None, limit]}


def test_the_worse_release_is_drawn_above_the_limit_and_that_above_the_old_one() -> None:
    page = Html(compare(Measured({"m": [2.0] * 9}, {"m": [1.0] * 9}, ("v2", "v1")), {}))
    from_top = {path["class"]: float(re.split("[ h]", path["d"])[1]) for path in page.all("path")}
    assert from_top["affected"] < from_top["limit"] < from_top["others"]
    assert "sample 1sample 9" in page.text


def test_kayentas_presets_have_no_limit() -> None:
    (metric,) = data(compare_as_kayenta(measured("v2", "v1", {"m": 2}), {}))["metrics"]
    assert (metric["allowed"], metric["status"], metric["lines"]["limit"]) == ("nothing", "harmed", [])


def test_many_samples_are_thinned_to_their_means() -> None:
    compared = compare(Measured({"m": [1.0, 3.0] * 100 + [5.0] * 200}, {"m": [1.0] * 400}, ("v2", "v1")), {})
    assert data(compared)["metrics"][0]["lines"]["new"] == [2] * 50 + [5] * 50
    assert "Each point is the mean of 4 samples" in Html(compared).text


@pytest.mark.slow
@pytest.mark.parametrize("samples", [60, 1000])
def test_2000_metrics_with_long_names_and_a_full_history_stay_below_1_mb(samples: int) -> None:
    one = compare(measured("v2", "v1", {"m": 1.1}, samples), {})  # to judge each of them would only take time
    labels = 'method="POST",namespace="shop-production",path="/api/v2/customers/orders/{}",status="200"'
    names = [f"request_duration_seconds{{{labels.format(number)}}}" for number in range(2000)]
    metrics = [replace(one.metrics[0], name=name, role="scored") for name in names]
    judgement = replace(one.judgement, metrics=tuple(replace(one.judgement.metrics[0], name=name) for name in names))
    commits = [f"{number:040x}" for number in range(51)]
    entry = add_up(judgement, metrics, (commits[1], commits[0]), History()).entry
    history = History(tuple(replace(entry, new=new, old=old) for old, new in zip(commits, commits[1:-1], strict=False)))
    totals = add_up(judgement, metrics, (commits[-1], commits[-2]), history)
    new, old = (dict.fromkeys(names, group["m"]) for group in (one.measured.affected, one.measured.unaffected))
    compared = Compared(replace(one.measured, affected=new, unaffected=old), metrics, totals.judgement, totals.losses)

    pages = write_page(compared, "html"), write_page(compared, "json")

    assert len(totals.losses.releases) == 50
    assert [page.count("orders/1999") for page in pages] == [1, 1]
    assert max(len(page.encode()) for page in pages) < 1_000_000


def test_losses_come_first_if_only_they_are_worse() -> None:
    first, second, third = (Html(compared) for compared in Pipeline().release(3, cpu=1, latency=1.05))
    assert first.charts() == ["latency over time", "cpu over time"]
    assert (
        second.charts()[2:]
        == third.charts()[:2]
        == ["cumulative change in latency across releases", "cumulative change in cpu across releases"]
    )
    assert [path["class"] for path in third.all("path")[:4]] == ["interval", "limit", "values", "bad"]


@pytest.mark.slow
def test_names_stay_text() -> None:
    name = "\"'><script>alert(1)</script><img src=//evil.example>{{ 7 * 7 }}&amp;\u202e\ud800"
    pipeline = Pipeline()
    factors = {f"{name}{number}": 1.07 for number in range(52)}
    pipeline.judge(f"{name}1", name, None, **factors)
    compared = pipeline.judge(f"{name}2", f"{name}1", None, **factors)
    compared = replace(compared, measured=replace(compared.measured, notes=[name]))
    page = Html(compared)
    assert (page.all("script"), page.all("img"), "\u202e" in write_page(compared, "html")) == ([], [], False)
    assert not {"src", "href"} & {key for _, attributes in page.elements for key in attributes}
    assert all(f"{name[:-2]}  {number}" in page.text for number in range(52))
    assert all(name[:-2] in label for label in page.charts())
    assert {metric["name"] for metric in data(compared)["metrics"]} == set(factors)


@pytest.mark.parametrize("allowed", ["10%", "1"])
@pytest.mark.parametrize(
    ("new", "old"),
    [
        ([None] * 8, [None] * 8),
        ([float("nan")] * 8, [1.0] * 8),
        ([0.0] * 8, [0.0] * 8),
        ([1.0] * 8, [0.0] * 8),
        ([-1.0] * 8, [-2.0] * 8),
        ([1.7e308] * 8, [-1.7e308] * 8),
        ([1.0], [1.0]),
    ],
    ids=["no data", "unreadable", "zeros", "from zero", "negative", "huge", "one sample"],
)
def test_odd_series_get_a_page(new: list[Any], old: list[Any], allowed: str) -> None:
    found = Measured({"m": new}, {"m": old}, ("v2", "v1"), buckets=Buckets(1e18, 60, len(new)))
    compared = compare(found, {"m": Allowance.parse(allowed)})
    page = Html(compared)
    assert data(compared)["metrics"][0]["reason"] in page.text
    assert not [path for path in page.all("path") if re.search("nan|inf", path["d"])]
