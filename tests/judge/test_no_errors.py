"""An error series does not exist until the first error, so the judge can treat its absence as 0."""

import re
import shlex
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import parse_qsl

import pytest

from simian_army.embedded.aws import CloudServer
from tests.judge.metrics import noisy, range_answer, shop_answer
from tests.platforms.aws.world import World
from tests.stub_server import Reply, Request, serving
from tools.command import Done, run_simian

PASS = 0
FAIL = 1
USAGE = 2
UNCLEAR = 4
PAGE = Path(__file__).parents[2] / "docs/guides/releases.md"
ERRORS = 'errors=sum(rate(errors_total{version="$members"}[1m]))'


def example(start: str) -> list[str]:
    """Return the words of a command in the page."""
    (text,) = re.findall(rf"^\$ simian ({re.escape(start)}.*?[^\\])$", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    return shlex.split(text.replace("\\\n", " "))


def judge(folder: Path, failing: str, *words: str) -> Done:
    """Run a command while 5 % of the requests fail to the release of this name, and to no other."""
    with serving(lambda request: shop_answer(request, lambda query: 0.05 if f'"{failing}"' in query else 0)) as server:
        at = [server.url if word.startswith("http://") else word for word in words]
        return run_simian(*at, cwd=folder, COLUMNS="300", PROMETHEUS_URL=server.url)


@pytest.mark.parametrize(("failing", "code", "line"), [("v2", FAIL, "fail: errors: 0.0"), ("", PASS, "pass: ")])
@pytest.mark.parametrize(
    "words",
    [
        example("judge v2 v1"),
        ["judge", "v2", "v1", "--query", ERRORS, "--missing", "errors=0", "--allow", "errors=0.005"],
    ],
    ids=["as in the page", "with --missing"],
)
def test_a_release_with_errors_fails_beside_one_without_any(
    tmp_path: Path, words: list[str], failing: str, code: int, line: str
) -> None:
    done = judge(tmp_path, failing, *words)
    assert (done.returncode, done.stdout.splitlines()[-1][: len(line)]) == (code, line), done


def test_a_query_that_forgot_it_is_told_what_to_write(tmp_path: Path) -> None:
    done = judge(tmp_path, "v2", "judge", "v2", "v1", "--query", ERRORS, "--allow", "0.005")
    assert done.returncode == UNCLEAR
    assert "errors is missing data for v1" in done.stderr
    assert "--missing errors=0, or use (... or vector(0)) / ... in the query" in done.stderr


def by_path(rates: dict[str, dict[str, float | None]]) -> Callable[[Request], Reply]:
    """Answer with a series for each path of a release; None is a path without traffic."""

    def respond(request: Request) -> Reply:
        query = dict(parse_qsl(request.content.decode())).get("query", "")
        found = []
        for path, rate in next((paths for name, paths in rates.items() if f'"{name}"' in query), {}).items():
            (series,) = range_answer(request, lambda _query, _time: 1.0).body["data"]["result"]
            values = [[time, "NaN" if rate is None else str(rate * float(value))] for time, value in series["values"]]
            found.append({"metric": {"path": path}, "values": values})
        return Reply(200, {"status": "success", "data": {"result": found}})

    return respond


BY_PATH = 'errors=sum by (path) (rate(errors_total{version="$members"}[1m]))'


@pytest.mark.parametrize("old", [{"/cart": 0.05}, {}], ids=["another path failed before", "nothing failed before"])
def test_errors_of_one_path_are_not_compared_with_those_of_another(
    tmp_path: Path, old: dict[str, float | None]
) -> None:
    with serving(by_path({"v2": {"/pay": 0.05}, "v1": old})) as server:
        words = ("judge", "v2", "v1", "--prometheus", server.url, "--query", BY_PATH, "--allow", "0.005")
        done = run_simian(*words, "--missing", "errors=0", cwd=tmp_path, COLUMNS="200")
    assert done.returncode == FAIL
    assert ('errors{path="/pay"}' if old else "errors") in done.stdout.splitlines()[-1]


@pytest.mark.parametrize(("idle", "allow"), [(None, "10%"), (0, "-10%")], ids=["without data", "at 0"])
def test_a_path_without_traffic_in_both_releases_is_left_out(tmp_path: Path, idle: float | None, allow: str) -> None:
    rates = {f"/{number}": idle if number < 5 else 0.1 for number in range(10)}
    with serving(by_path({"v2": rates, "v1": rates})) as server:
        words = ("judge", "v2", "v1", "--prometheus", server.url, "--query", BY_PATH)
        done = run_simian(*words, f"--allow={allow}", cwd=tmp_path)
    assert (done.returncode, "5 of 5 metrics are within" in done.stdout, done.stderr) == (PASS, True, ""), done


def test_what_could_not_be_read_does_not_count_as_0(tmp_path: Path) -> None:
    with serving(lambda _: Reply(503, "overloaded")) as server:
        words = ("judge", "v2", "v1", "--query", ERRORS, "--missing", "0", "--prometheus", server.url)
        assert run_simian(*words, cwd=tmp_path).returncode == UNCLEAR


def test_a_latency_that_is_missing_is_not_0(tmp_path: Path) -> None:
    (tmp_path / "new.csv").write_text("latency,errors\n1,2")
    done = run_simian("judge", "new.csv", "new.csv", "--missing", "0", cwd=tmp_path, COLUMNS="200")
    assert (done.returncode, "latency=0" in done.stderr) == (USAGE, True), done


@pytest.mark.parametrize(("errors", "code"), [(["0.05", ""], FAIL), (["", ""], PASS)])
def test_gaps_in_a_file_can_be_0(tmp_path: Path, errors: list[str], code: int) -> None:
    for name, value in zip(("new.csv", "old.csv"), errors, strict=True):
        rows = [f"{60 * minute},{latency},{value}" for minute, latency in enumerate(noisy(0.1, seed=len(name)))]
        (tmp_path / name).write_text("\n".join(["time,latency,errors", *rows]))
    words = ("judge", "new.csv", "old.csv", "--missing", "errors=0", "--allow", "errors=0.005")
    assert run_simian(*words, cwd=tmp_path).returncode == code


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    with CloudServer() as server:
        yield World(server)


@pytest.mark.slow
@pytest.mark.parametrize(("failed", "code"), [(30.0, FAIL), (0.0, PASS)])
def test_cloudwatch_leaves_out_counts_of_0(world: World, tmp_path: Path, failed: float, code: int) -> None:
    now = datetime.now(UTC).replace(second=30)  # noqa: TID251 - moto keeps recent values only
    balancer = f"app/shop/{failed:g}"
    data = [
        {
            "MetricName": name,
            "Dimensions": [{"Name": "TargetGroup", "Value": group}, {"Name": "LoadBalancer", "Value": balancer}],
            "Timestamp": now - timedelta(minutes=minute),
            "Value": value,
        }
        for minute in range(40)
        for name, group, value in (
            ("TargetResponseTime", "new", noisy(0.1)[minute]),
            ("TargetResponseTime", "old", noisy(0.1, seed=2)[minute]),
            ("HTTPCode_Target_5XX_Count", "new", failed),
        )
        if value
    ]
    for first in range(0, len(data), 20):
        world.api("cloudwatch", "eu-west-1").put_metric_data(
            Namespace="AWS/ApplicationELB", MetricData=data[first : first + 20]
        )
    errors = "AWS/ApplicationELB/HTTPCode_Target_5XX_Count"
    releases = [f"TargetGroup={name},LoadBalancer={balancer}" for name in ("new", "old")]
    words = ["--cloudwatch", "AWS/ApplicationELB/TargetResponseTime", "--cloudwatch", errors, "--last", "30m"]
    words += ["--missing", f"{errors}=0", "--allow", f"{errors}=1"]
    keys = {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_REGION": "eu-west-1"}
    done = run_simian("judge", *releases, *words, cwd=tmp_path, AWS_ENDPOINT_URL=world.server.url, **keys)
    assert done.returncode == code, done


def test_who_compares_a_release_that_is_too_young_is_told_so(tmp_path: Path) -> None:
    rows = [f"{1_700_000_000 + 60 * minute},{0.1 if minute >= 45 else ''}" for minute in range(60)]
    (tmp_path / "new.csv").write_text("\n".join(["time,latency", *rows]))
    (tmp_path / "old.csv").write_text((tmp_path / "new.csv").read_text().replace(",\n", ",0.1\n"))
    done = run_simian("judge", "new.csv", "old.csv", cwd=tmp_path)
    told = " ".join(done.stderr.split())
    assert done.returncode == UNCLEAR
    assert (
        "has data for only the last 15 samples. If it was deployed partway through the period, "
        "compare a shorter period" in told
    )
