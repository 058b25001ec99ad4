"""The judge reads files as monitoring tools and spreadsheets write them, or explains how to convert them."""

import json
import shutil
import subprocess
from random import Random

import pytest

from simian_army.core.util.errors import UsageError
from simian_army.judge.metrics.files import read_files
from tools.command import run_simian

START = 1777888800  # 2026-05-04 10:00 UTC
PLAIN = f"time,latency\n{START},0.25\n{START + 60},1500\n"


@pytest.fixture
def read(tmp_path):
    def read(new, old=None):
        for name, content in (("new", new), ("old", old or new)):
            (tmp_path / name).write_bytes(content if isinstance(content, bytes) else content.encode())
        return read_files(tmp_path / "new", tmp_path / "old")

    return read


def column(*cells, separator=","):
    rows = (f'{START + 60 * number}{separator}"{cell}"\n' for number, cell in enumerate(cells))
    return f"time{separator}latency\n{''.join(rows)}"


def prometheus(*series, **more):
    result = [{"metric": labels, "values": [[START, first], [START + 60, "2"]]} for labels, first in series]
    return json.dumps({"status": "success", "data": {"resultType": "matrix", "result": result}, **more})


@pytest.mark.slow
@pytest.mark.parametrize("step", [0, 0.2], ids=["whole seconds", "fractions"])
def test_three_percent_errors_fail_with_a_row_per_request(tmp_path, step):
    chance = Random(2)
    for name, share in (("new.csv", 0.03), ("old.csv", 0)):
        times = [START + second + step * number for second in range(300) for number in range(5)]
        rows = "".join(f"{time},{int(chance.random() < share)}\n" for time in times)
        (tmp_path / name).write_text(f"timestamp,failed\n{rows}")
    done = run_simian("judge", "new.csv", "old.csv", "--allow", "0.005", cwd=tmp_path)
    assert done.returncode == 1, done
    assert ("rows with the same timestamp were averaged (up to 5 per timestamp)" in done.stderr) is (step == 0)


@pytest.mark.parametrize(("share", "code"), [(0, 0), (0.03, 1)])
def test_irregular_requests_are_averaged_by_second(tmp_path, share, code):
    chance = Random(2)
    for name, failing in (("new.csv", share), ("old.csv", 0)):
        rows = "".join(f"{START + chance.uniform(0, 300)},{int(chance.random() < failing)}\n" for _ in range(1500))
        (tmp_path / name).write_text(f"timestamp,failed\n{rows}")
    done = run_simian("judge", "new.csv", "old.csv", "--allow", "0.005", cwd=tmp_path)
    assert (done.returncode, "averaged over 1 s" in done.stderr) == (code, True), done


def test_every_row_of_a_timestamp_has_the_same_weight(read):
    found = read("time,host,failed\n1,a,0\n1,b,0\n1,c,0\n1,d,1\n1,e,\n2,a,1\n")
    assert found.affected == {"failed": [0.25, 1]}


@pytest.mark.parametrize(
    "content",
    [
        PLAIN.replace(",", ";"),
        PLAIN.replace(",", ";").replace(".", ","),
        PLAIN.replace(",", "\t").encode("utf-16"),
        "\ufeffsep=,\r\n" + PLAIN.replace("\n", "\r\n"),
        "sep=;\n" + PLAIN.replace(",", ";"),
        PLAIN.replace("\n", ",\n"),
        PLAIN.replace("\n", "\n   \n,\n"),
        PLAIN.replace(",", ", "),
        PLAIN.upper(),
        PLAIN.replace("time", "ts"),
        "Checkout, last hour\n\n" + PLAIN,
        PLAIN + PLAIN,
        f'time,latency,remark\n{START},0.25,"2 pods, caf\xe9\nrestarted"\n{START + 60},1500,\n'.encode("cp1252"),
        f"time,latency,event\n{START},0.25,deployed\n{START + 60},1500,\n",
        f"time,latency\n{START}000000000,0.25\n{START + 60}000000000,1500\n",
        "Zeit;latency\n04.05.2026 10:00;0,25\n04.05.2026 10:01;1.500\n",
        "date,time,latency\n2026/05/04,10:00:00,0.25\n2026/05/04,10:01:00,1.5 K\n",
    ],
)
def test_csv_dialects_give_the_same_values(read, content):
    found = read(PLAIN, content)
    assert (found.unaffected, found.buckets.start) == ({"latency": [0.25, 1500]}, START)


def test_excel_export_keeps_its_accents_and_units(read):
    content = "time;durée\n1;500\xa0µs\n2;700\xa0µs\n".encode("cp1252")
    assert read(content, content).unaffected == {"durée": pytest.approx([500, 700])}


def test_remarks_may_be_empty_in_one_file(read):
    assert read("time,latency,event\n1,2,deployed\n", "time,latency,event\n1,3,\n").unaffected == {"latency": [3]}


@pytest.mark.parametrize(
    ("cells", "separator", "values"),
    [
        (("980 ms", "1.02 s", "0", "2 min"), ",", [980, 1020, 0, 120_000]),
        (("500\xa0\xb5s", "1,5ms"), ";", [500, 1500]),
        (("512 MiB", "1.5 GiB"), ",", [512, 1536]),
        (("0.3%", "1 %"), ",", [0.3, 1]),
        (("900 req/s", "1.2K req/s"), ",", [900, 1200]),
        (("1,234", "987.5", "1,234,567.5"), ",", [1234, 987.5, 1234567.5]),
        (("1,234", "2"), ";", [1.234, 2]),
        (("1.234", "2"), ",", [1.234, 2]),
        (("1 234,5", "1e-3", "1,5E-3"), ";", [1234.5, 0.001, 0.0015]),
    ],
)
def test_formatted_numbers(read, cells, separator, values):
    assert read(column(*cells, separator=separator)).affected["latency"] == pytest.approx(values)


def test_both_files_use_the_smallest_unit(read):
    found = read(column("1.2 s"), column("600 ms"))
    assert (found.affected, found.unaffected) == ({"latency": [1200]}, {"latency": [600]})
    assert "latency in ms" in found.notes[0]


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (column("198 ms"), "'198 ms' cannot be compared with|cannot be compared with '198 ms'"),
        (column("1", "2 furlongs"), "new:3: .* unknown unit"),
        (column("987", "1,234"), "new:3: .* ambiguous"),
        (column("987", "1.234", separator=";"), "new:3: .* ambiguous"),
        (column("1,23,4"), "new:2: .* not a number"),
        ("time,latency,failed\n1,2,true\n", "new:2: 'true' is not a number"),
        ("time,latency\n05/04/2026 10:00,1\n", "new:2: .* not a valid time"),
        ("time,kind,latency\n1,read,2\n1,write,3\n", "new:3: .* more than one time series"),
        ("time,metric,latency\n1,p50,2\n2,p99,3\n", "new:3: .* more than one time series"),
        (PLAIN.replace("time", "when"), "new:2: .* rename it to `time`"),
        ('time,latency,note\n1,2,"open\n2,9,\n', "not valid CSV"),
        (b"\x1f\x8b\x08", "gunzip"),
        (prometheus(), "contains no series"),
        (prometheus(({}, "1"), warnings=["a store is down"]), "partial"),
        ('{"status": "error", "error": "timeout"}', "failed .*timeout"),
        ('{"status": "success", "data": {"result": [{"metric": {}, "value": [1, "2"]}]}}', "query_range"),
        ('{"root_group": {}, "metrics": {}}', "k6 summary"),
    ],
)
def test_unclear_files_are_rejected_with_the_cause(read, content, cause):
    with pytest.raises(UsageError, match=cause):
        read(content, PLAIN)


def test_single_prometheus_series_are_paired_whatever_their_labels(read):
    found = read(prometheus(({"version": "v2"}, "NaN")), prometheus(({"version": "v1"}, "1")))
    assert (found.affected, found.unaffected) == ({"value": [None, 2]}, {"value": [1, 2]})


def test_several_prometheus_series_are_paired_by_labels(read):
    cart = ({"__name__": "p99", "path": "/cart"}, "3")
    pay = ({"__name__": "p99", "path": "/pay"}, "4")
    found = read(prometheus(cart, pay), prometheus(pay, cart))
    assert found.affected == found.unaffected == {'p99{path="/cart"}': [3, 2], 'p99{path="/pay"}': [4, 2]}


TIMES = ["2026-05-04T10:00:00+00:00", "2026-05-04T10:01:00+00:00"]
K6 = [(0, "http_reqs", 1), (0, "http_req_duration", 4), (0, "http_req_duration", 6), (0, "http_req_failed", 0)]
K6 += [(1, "http_req_duration", 7), (1, "http_req_failed", 1)]
K6_VALUES = {"latency": [5, 7], "failed": [0, 1]}


@pytest.mark.parametrize(
    ("tool", "content", "values"),
    [
        (
            "k6",
            "metric_name,timestamp,metric_value,check,url\n"
            + "".join(f'{name},{START + 60 * minute},{value:f},,"/a,b"\n' for minute, name, value in K6),
            K6_VALUES,
        ),
        (
            "k6",
            '{"type":"Metric","data":{"type":"trend"},"metric":"http_req_duration"}\n'
            + "\n".join(
                json.dumps({"metric": name, "type": "Point", "data": {"time": TIMES[minute], "value": value}})
                for minute, name, value in K6
            ),
            K6_VALUES,
        ),
        (
            "CloudWatch",
            json.dumps({"MetricDataResults": [{"Label": "Latency", "Timestamps": TIMES[::-1], "Values": [7, 5]}]}),
            {"Latency": [5, 7]},
        ),
        (
            "CloudWatch",
            json.dumps({"Datapoints": [{"Timestamp": TIMES[0], "ExtendedStatistics": {"p99": 5}, "Unit": "Seconds"}]}),
            {"p99": [5]},
        ),
        (
            "CloudWatch",
            "Id,m1\nStatusCode,Complete\nMessages,\nFull label,Shop Latency\nLabel,Latency\n2026/05/04 10:00:00,5\n",
            {"Latency": [5]},
        ),
        (
            "Datadog",
            json.dumps({"status": "ok", "series": [{"metric": "web.latency", "pointlist": [[START * 1e3, 5]]}]}),
            {"web.latency": [5]},
        ),
        ("Datadog", f'query,group,time,value\r\n"avg:latency{{a:b,c:d}}",*,{TIMES[0]},5\r\n', {"value": [5]}),
    ],
)
def test_printed_command_converts_a_known_export(tmp_path, tool, content, values):
    (tmp_path / "it's new").write_text(content)
    done = run_simian("judge", "it's new", "it's new", cwd=tmp_path, COLUMNS="80")
    problem, command, _ = done.stderr.split("`")
    assert (done.returncode, tool in problem) == (2, True), done
    if not shutil.which(command.split()[0]):
        pytest.skip(f"{command.split()[0]} is not installed")
    subprocess.run(["sh", "-c", command], cwd=tmp_path, check=True)
    (converted,) = tmp_path.glob("*-converted.*")
    found = read_files(converted, converted)
    assert (found.affected, found.buckets.start) == (values, START)
