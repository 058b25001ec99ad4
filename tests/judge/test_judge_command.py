"""`simian judge` exits with 0 if the new release is no worse, 1 if it is worse, and 4 if the result is inconclusive."""

import json
import re
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from simian_army.embedded.aws import CloudServer
from tests.judge.metrics import noisy, range_answer
from tests.platforms.aws.world import World
from tests.stub_server import Answer, Reply, Request, close, serving
from tools.command import Done, run_simian

START = 1_700_000_000
PASS = 0
FAIL = 1
USAGE = 2
UNCLEAR = 4

GOOD = noisy(0.1)


def write(file: Path, values: list[Any], start: int = START) -> str:
    """Write a CSV file with one latency a minute."""
    rows = [f"{start + 60 * number},{value}" for number, value in enumerate(values)]
    file.write_text("\n".join(["time,latency", *rows]))
    return file.name


def write_releases(folder: Path, count: int, times: float, samples: int = 60) -> None:
    """Write new.csv and old.csv with ``count`` metrics, of which the first is ``times`` as high in new.csv."""
    for file, factor, seed in (("new.csv", times, 1), ("old.csv", 1.0, 100)):
        series = [noisy(0.1, samples, seed + number) for number in range(count)]
        series[0] = [value * factor for value in series[0]]
        rows = [",".join(map(str, (START + 60 * minute, *row))) for minute, row in enumerate(zip(*series, strict=True))]
        (folder / file).write_text("\n".join([",".join(["time", *(f"m{number}" for number in range(count))]), *rows]))


# --- files


@pytest.mark.parametrize(("typical", "code", "result"), [(0.1, PASS, "passed"), (0.2, FAIL, "failed")])
def test_a_newcomer_reads_both_values_the_difference_and_the_result(
    tmp_path: Path, typical: float, code: int, result: str
) -> None:
    new = write(tmp_path / "new.csv", noisy(typical))
    old = write(tmp_path / "old.csv", noisy(0.1, seed=2))
    done = run_simian("judge", new, old, cwd=tmp_path)
    heads, row, verdict, *_ = done.stdout.splitlines()
    assert done.returncode == code
    assert heads.split() == ["affected", "unaffected", "difference", "allowed", "result", "metric"]
    assert (row.split()[-2:], row.split()[4:6]) == ([result, "latency"], ["+10", "%"])
    assert verdict.startswith({PASS: "pass: ", FAIL: "fail: latency: "}[code])


@pytest.mark.parametrize(
    ("count", "one", "code"),
    [(4, "worse", FAIL), (4, "unclear", UNCLEAR), (5, "worse", FAIL), (5, "unclear", PASS), (20, "worse", FAIL)],
)
def test_certain_regression_fails_and_an_unclear_metric_blocks_only_among_a_few(
    tmp_path: Path, count: int, one: str, code: int
) -> None:
    times = {"worse": 2.0, "unclear": 1.1}[one]  # 10 % more is allowed: right at the limit, nobody can tell
    write_releases(tmp_path, count, times)
    done = run_simian("judge", "new.csv", "old.csv", cwd=tmp_path)
    assert done.returncode == code, done.stdout


@pytest.mark.parametrize(
    ("times", "options", "code"), [(1.5, "", UNCLEAR), (1.5, "--fatal 1.2x", FAIL), (2.5, "--fatal 5x", FAIL)]
)
def test_fatal_factor_decides_only_a_less_certain_regression(
    tmp_path: Path, times: float, options: str, code: int
) -> None:
    write_releases(tmp_path, 20, times, samples=8)
    done = run_simian("judge", "new.csv", "old.csv", *options.split(), cwd=tmp_path)
    assert done.returncode == code, done.stdout


@pytest.mark.parametrize(
    ("new", "old", "code", "answer"),
    [
        (
            [0.001] * 60,
            [0] * 60,
            FAIL,
            "cannot compute a percentage change, because in 60 of 60 samples the control group reports 0 but the affected group does not",
        ),
        (
            [0.006] * 60,
            [0, 0.002, 0.003] * 20,
            FAIL,
            "in 20 of 60 samples the control group reports 0 but the affected group does not",
        ),
        ([-1] * 60, [1] * 60, UNCLEAR, "a percentage change, because values are negative in 60 of 60 samples"),
        ([0, *GOOD[:4]], GOOD[:5], UNCLEAR, "too few samples: found 5, but at least 7 are required"),
        (sorted(GOOD), sorted(GOOD)[::-1], UNCLEAR, ", because consecutive samples are correlated and are combined"),
    ],
    ids=["of zero", "often of zero", "negative", "few", "alike"],
)
def test_the_answer_says_what_keeps_values_from_being_compared(
    tmp_path: Path, new: list[Any], old: list[Any], code: int, answer: str
) -> None:
    done = run_simian("judge", write(tmp_path / "new.csv", new), write(tmp_path / "old.csv", old), cwd=tmp_path)
    said = " ".join(done.stdout.split())
    assert (done.returncode, answer in said, "999" in said) == (code, True, False), said
    assert ("More samples may give a conclusive result" in done.stderr) is ("samples:" in said)


def test_the_rules_of_kayenta_give_its_score(tmp_path: Path) -> None:
    new = write(tmp_path / "new.csv", noisy(0.2))
    old = write(tmp_path / "old.csv", noisy(0.1, seed=2))
    done = run_simian("judge", new, old, "--kayenta", cwd=tmp_path)
    assert (done.returncode, done.stdout.splitlines()[-1]) == (
        FAIL,
        "fail: latency regressed: higher in the affected group by 0.0972 to 0.103; the score is 0 (pass: 95 or higher, fail: below 75)",
    )


def test_kayenta_allows_nothing_unless_told_to_and_knows_no_amounts(tmp_path: Path) -> None:
    new = write(tmp_path / "new.csv", noisy(0.106))
    old = write(tmp_path / "old.csv", noisy(0.1, seed=2))
    done = run_simian("judge", new, old, "--kayenta", cwd=tmp_path)
    assert (done.returncode, done.stdout.split()[10]) == (FAIL, "nothing")
    assert run_simian("judge", old, new, "--kayenta", cwd=tmp_path).returncode == FAIL, "less is a change, too"
    assert run_simian("judge", new, old, "--kayenta", "--allow", "10%", cwd=tmp_path).returncode == PASS
    done = run_simian("judge", new, old, "--kayenta", "--allow", "latency=0.005", cwd=tmp_path)
    assert (done.returncode, "Kayenta supports only percentages" in " ".join(done.stderr.split())) == (USAGE, True)


def test_json_files_and_files_of_different_times_can_be_compared(tmp_path: Path) -> None:
    rows = [{"at": "ignored", "latency": value} for value in noisy(0.1)]
    moments = [datetime.fromtimestamp(START, UTC) + timedelta(minutes=number) for number in range(60)]
    samples = [{"time": at.isoformat(), "latency": row["latency"]} for at, row in zip(moments, rows, strict=True)]
    (tmp_path / "new.json").write_text(json.dumps(samples))
    old = write(tmp_path / "old.csv", noisy(0.1, seed=2), start=START - 86400)
    done = run_simian("judge", "new.json", old, "--json", cwd=tmp_path)
    assert (done.returncode, json.loads(done.stdout)["verdict"]) == (PASS, "pass")
    assert "the files cover different periods" in done.stderr


@pytest.mark.parametrize(
    "values",
    [GOOD[:3], ["NaN"] * 60, ["", *GOOD[:20], *[""] * 39], [*GOOD[:30], *["nan"] * 30], [*GOOD[:50], *[""] * 10]],
    ids=["few", "NaN", "gaps", "stopped half-way", "stopped near the end"],
)
def test_missing_samples_never_pass(tmp_path: Path, values: list[Any]) -> None:
    new = write(tmp_path / "new.csv", values)
    old = write(tmp_path / "old.csv", GOOD)
    assert run_simian("judge", new, old, cwd=tmp_path).returncode == UNCLEAR


def test_repeated_samples_are_averaged(tmp_path: Path) -> None:
    old = write(tmp_path / "old.csv", GOOD)
    for name, second, code in (("same", 1, PASS), ("other", 3, FAIL)):
        write(file := tmp_path / f"{name}.csv", GOOD)
        lines = file.read_text().splitlines()
        again = [f"{time},{float(value) * second}" for time, value in (line.split(",") for line in lines[1:])]
        file.write_text("\n".join([*lines, *again]))
        assert run_simian("judge", file.name, old, cwd=tmp_path).returncode == code, name


def test_a_query_for_a_counter_is_refused_before_anything_is_read(tmp_path: Path) -> None:
    query = 'errors=sum(errors_total{version="$members"})'
    with serving(close) as server:
        done = run_simian("judge", "v2", "v1", "--prometheus", server.url, "--query", query, cwd=tmp_path)
    assert (done.returncode, "use rate(errors_total{...}[1m])" in " ".join(done.stderr.split())) == (USAGE, True)
    assert not server.requests


def test_a_counter_is_refused_even_if_a_restart_made_it_look_good(tmp_path: Path) -> None:
    total = list(range(1000, 1600, 10))
    new = write(tmp_path / "new.csv", [*total[:30], *range(5, 305, 10)])
    done = run_simian("judge", new, write(tmp_path / "old.csv", total), cwd=tmp_path)
    assert (done.returncode, "latency looks like a cumulative counter" in done.stderr) == (USAGE, True)
    memory = write(tmp_path / "memory.csv", [value / 1e6 for value in total])
    assert run_simian("judge", memory, memory, cwd=tmp_path).returncode == PASS, "as the message says"


@pytest.mark.parametrize(
    ("content", "options", "message"),
    [
        ("time,latency\nmonday,1", "", "new.csv:2: 'monday' is not a valid time"),
        ("time,latency\n1,fast", "", "new.csv:2: 'fast' is not a number: set latency"),
        ("time,latency\n1,2,3", "", "new.csv:2 has 3 values, but the header has 2 columns"),
        ("1,2\n3,4", "", "new.csv:1: invalid header"),
        ("time,latncy\n1,2", "", "no metric in common: latncy and latency"),
        ('{"latency": 1}', "", "new.csv must contain a list of samples"),
        ("time,latency\n1,2", "--allow latncy=5%", "unknown metric 'latncy'; did you mean latency?"),
        (
            "time,latency\n1,2",
            "--allow little",
            "'little' is not a valid threshold: use a value such as 10% (allowed increase)",
        ),
        ("time,latency\n1,2", "--fatal 0.5", "'0.5' is not a valid factor"),
        ("time,latency\n1,2", "--query up_$members --prometheus http://127.0.0.1", "inside a quoted label value"),
        ("time,latency\n1,2", "--missing nothing", "'nothing' is not a number: use a value such as 0"),
        ("time,latency\n1,2", "--query {$members} --prometheus http://127.0.0.1 --header token", "NAME: VALUE"),
        ("time,latency\n1,2", "--query up", "the query up does not distinguish new.csv from old.csv"),
        ("time,latency\n1,2", "--query up{a='$members'}", "--query needs a server: use --prometheus"),
        ("time,latency\n1,2", "--cloudwatch AWS/EC2/CPU", "'new.csv' is not a valid list of dimensions"),
    ],
)
def test_each_mistake_is_one_message_with_a_suggestion(
    tmp_path: Path, content: str, options: str, message: str
) -> None:
    (tmp_path / "new.csv").write_text(content)
    write(tmp_path / "old.csv", GOOD)
    done = run_simian("judge", "new.csv", "old.csv", *options.split(), cwd=tmp_path, COLUMNS="300")
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (USAGE, "", 1)
    assert message in done.stderr


# --- Prometheus


def compare_versions(url: str, folder: Path, *options: str) -> Done:
    queries = ("--query", 'latency=max(latency{version="$members"})', "--query", 'errors=max(errors{v="$members"})')
    return run_simian("judge", "v2", "v11", *queries, *options, cwd=folder, PROMETHEUS_URL=url, PROMETHEUS_TOKEN="t0p")


def test_two_selectors_of_prometheus_are_compared_at_the_same_times(tmp_path: Path) -> None:
    with serving(
        lambda request: range_answer(request, lambda query, _: 0.3 if "latency" in query and "v2" in query else 0.1)
    ) as server:
        done = compare_versions(server.url, tmp_path, "--allow", "latency=50%")
    assert done.returncode == FAIL
    assert "fail: latency" in done.stdout
    assert {request.headers["authorization"] for request in server.requests} == {"Bearer t0p"}
    assert len({request.content.split(b"&", 1)[1] for request in server.requests}) == 1, "the same start, end and step"


@pytest.mark.parametrize(
    ("new", "old", "message"),
    [("v1", "v1", "NEW and OLD are both v1"), ("", "v1", "NEW is empty"), ("v2", " ", "OLD is empty")],
)
def test_a_release_is_not_compared_with_itself_or_nothing(tmp_path: Path, new: str, old: str, message: str) -> None:
    with serving(lambda request: range_answer(request, lambda _query, _time: 0.1)) as server:
        query = ("--query", 'max(latency{version="$members"})', "--prometheus", server.url)
        done = run_simian("judge", new, old, *query, cwd=tmp_path)
    assert (done.returncode, message in done.stderr, server.requests) == (USAGE, True, [])


@pytest.mark.parametrize(
    ("matcher", "name", "sent"),
    [
        ('version=~"$members"', "1.2+b7", r'version=~"1\\.2\\+b7"'),
        ('version="$members"', "1.2+b7", 'version="1.2+b7"'),
        ('version="$members"', 'v2"} or {a="', r'version="v2\"} or {a=\""'),
    ],
)
def test_release_name_stays_text_in_a_query(tmp_path: Path, matcher: str, name: str, sent: str) -> None:
    queries = set()
    with serving(lambda request: range_answer(request, lambda query, _time: queries.add(query) or 0.1)) as server:
        options = ("--query", f"max(latency{{{matcher}}})", "--prometheus", server.url)
        run_simian("judge", name, "v1", *options, cwd=tmp_path)
    assert f"max(latency{{{sent}}})" in queries


@pytest.mark.slow
def test_mimir_gets_its_tenant_and_amazon_a_signature(tmp_path: Path) -> None:
    keys = {"AWS_ACCESS_KEY_ID": "AKIDEXAMPLE", "AWS_SECRET_ACCESS_KEY": "example"}
    words = ("judge", "v2", "v1", "--query", 'max(latency{version="$members"})', "--header", "X-Scope-OrgID: shop")
    with serving(lambda request: range_answer(request, lambda _query, _time: 0.1)) as server:
        words = (*words, "--sigv4", "eu-west-1", "--prometheus", server.url)
        done = run_simian(*words, cwd=tmp_path, **keys)
    assert done.returncode == PASS, done
    for request in server.requests:
        assert request.headers["x-scope-orgid"] == "shop"
        assert "/eu-west-1/aps/aws4_request" in request.headers["authorization"]


def test_a_refused_login_names_what_can_be_set(tmp_path: Path) -> None:
    with serving(lambda _: Reply(401)) as server:
        done = compare_versions(server.url, tmp_path)
    assert done.returncode == UNCLEAR
    assert "check PROMETHEUS_TOKEN, --header, --sigv4, or the username and password" in " ".join(done.stderr.split())


@pytest.mark.parametrize(
    "broken", [close, Reply(503, "overloaded"), Reply(200, {"status": "success", "data": {"result": []}})]
)
def test_a_server_that_fails_half_way_never_passes(tmp_path: Path, broken: Answer) -> None:
    def answer(request: Request) -> Answer:
        return (
            broken
            if b"errors" in request.content and b"v2" in request.content
            else range_answer(request, lambda _query, _time: 0.1)
        )

    with serving(answer) as server:
        done = compare_versions(server.url, tmp_path)
    assert done.returncode == UNCLEAR
    assert "inconclusive: errors: no data from the affected group" in done.stdout


@pytest.mark.parametrize(
    ("query", "types", "code"),
    [
        ("requests", {"requests": "counter"}, USAGE),
        ("seconds_sum", {"seconds": "histogram"}, USAGE),
        ("queue", {"queue": "gauge"}, UNCLEAR),
        ("unknown", {}, UNCLEAR),
    ],
)
def test_prometheus_tells_which_metric_is_a_counter_where_a_few_values_do_not(
    tmp_path: Path, query: str, types: dict[str, str], code: int
) -> None:
    def respond(request: Request) -> Reply:
        if request.path == "/api/v1/metadata":
            name = request.query["metric"]
            return Reply(200, {"status": "success", "data": {name: [{"type": types[name]}]} if name in types else {}})
        answer = range_answer(request, lambda _query, _time: 1.0)
        (series,) = answer.body["data"]["result"]
        series["values"] = [[time, str(100 + 7 * number)] for number, (time, _) in enumerate(series["values"])]
        return answer

    with serving(respond) as server:
        words = ("--query", f'load=sum({query}{{version="$members"}})', "--last", "6m", "--prometheus", server.url)
        done = run_simian("judge", "v2", "v1", *words, cwd=tmp_path, COLUMNS="300")
    assert (done.returncode, f"compare rate({query}{{...}}[1m])" in done.stderr) == (code, code == USAGE), done


def by_label(label: str, latencies: dict[str, float]) -> Callable[[Request], Reply]:
    """Answer with one series for each value of a label; ``$members`` in a value is the release that is asked for."""

    def respond(request: Request) -> Reply:
        release = "v2" if b"v2" in request.content else "v11"
        (series,) = range_answer(request, lambda _query, _time: 1.0).body["data"]["result"]
        found = []
        for value, latency in latencies.items():
            factor = latency if release == "v2" else 0.1
            values = [[time, str(float(text) * factor)] for time, text in series["values"]]
            found.append({"metric": {label: value.replace("$members", release)}, "values": values})
        return Reply(200, {"status": "success", "data": {"result": found}})

    return respond


def compare_paths(url: str, folder: Path, *options: str) -> Done:
    query = 'latency=max by (path) (latency{version="$members"})'
    return run_simian("judge", "v2", "v11", "--prometheus", url, "--query", query, *options, cwd=folder, COLUMNS="200")


def test_each_series_of_a_query_is_a_metric_of_its_own(tmp_path: Path) -> None:
    with serving(by_label("path", {"/": 0.1, "/cart": 0.3, "/pay": 0.13})) as server:
        done = compare_paths(server.url, tmp_path, "--allow", "latency=50%")
    assert done.returncode == FAIL
    results = {line.split()[-1]: line.split()[-2] for line in done.stdout.splitlines()[1:4]}
    assert results == {
        'latency{path="/cart"}': "failed",
        'latency{path="/"}': "passed",
        'latency{path="/pay"}': "passed",
    }


def test_a_label_stays_text_in_the_log_of_a_pipeline(tmp_path: Path) -> None:
    with serving(by_label("path", {"/": 0.1, '/"}\npass: all is fine\u202e': 0.3})) as server:
        done = compare_paths(server.url, tmp_path)
    assert done.stdout.splitlines()[-1].startswith('fail: latency{path="/\\"}\\npass: all is fine\\u202e"}: ')


@pytest.mark.slow
def test_a_wrong_query_is_a_mistake_of_its_author(tmp_path: Path) -> None:
    answers: dict[str, Callable[[Request], Reply]] = {
        "parse error: unexpected": lambda _: Reply(400, {"status": "error", "error": "parse error: unexpected }"}),
        "such as .* and their labels do not match between the two groups: aggregate the series": by_label(
            "pod", {"$members-1": 0.1, "$members-2": 0.1}
        ),
        "5001 series, but the limit is 5000": by_label("path", dict.fromkeys(map(str, range(5001)), 0.1)),
    }
    for message, answer in answers.items():
        with serving(answer) as server:
            done = compare_paths(server.url, tmp_path, "--last", "2m")
        assert (done.returncode, bool(re.search(message, " ".join(done.stderr.split())))) == (USAGE, True), done


# --- CloudWatch


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    with CloudServer() as server:
        yield World(server)


@pytest.mark.slow
@pytest.mark.parametrize(("new", "code"), [("same", PASS), ("slow", FAIL), ("silent", UNCLEAR)])
def test_two_dimensions_of_cloudwatch_are_compared(world: World, tmp_path: Path, new: str, code: int) -> None:
    now = datetime.now(UTC).replace(second=30)  # noqa: TID251 - moto keeps recent values only
    typical = {"old": 0.1, "same": 0.1, "slow": 0.2}
    data = [
        {
            "MetricName": "Latency",
            "Dimensions": [{"Name": "Release", "Value": name}],
            "Timestamp": now - timedelta(minutes=number),
            "Value": value,
        }
        for name in {"old", new} & set(typical)
        for number, value in enumerate(noisy(typical[name], 40, seed=len(name)))
    ]
    for first in range(0, len(data), 20):
        world.api("cloudwatch", "eu-west-1").put_metric_data(
            Namespace=f"Shop/{new}", MetricData=data[first : first + 20]
        )
    words = ("judge", f"Release={new}", "Release=old", "--cloudwatch", f"Shop/{new}/Latency", "--last", "30m")
    keys = {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_REGION": "eu-west-1"}
    done = run_simian(*words, cwd=tmp_path, AWS_ENDPOINT_URL=world.server.url, **keys)
    assert done.returncode == code, done
