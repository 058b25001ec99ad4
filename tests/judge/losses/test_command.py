"""`simian judge` with `--history` and `--report`, as a pipeline runs it."""

import json
import shlex
from pathlib import Path

import pytest

from tests.judge.metrics import noisy
from tools.command import Done, run_simian

PASS = 0
FAIL = 1
USAGE = 2


def judge(folder: Path, number: int, *options: str) -> Done:
    """Judge the files of a release that is 5 % slower than the one before."""
    for file, typical in (("new.csv", 1.05**number), ("old.csv", 1.05 ** (number - 1))):
        rows = (f"2026-05-04T10:{minute:02}:00Z,{value}" for minute, value in enumerate(noisy(typical, seed=number)))
        (folder / file).write_text("\n".join(["time,latency", *rows]))
    return run_simian("judge", "new.csv", "old.csv", *options, cwd=folder, COLUMNS="200")


def test_six_releases_that_each_pass_alone_fail_before_the_end_until_one_is_named_good(tmp_path: Path) -> None:
    assert [judge(tmp_path, number).returncode for number in range(1, 7)] == [PASS] * 6

    def release(number: int, *more: str) -> Done:
        return judge(tmp_path, number, "--history", "history.json", "--release", f"v{number}", *more)

    first = release(1, "--previous", "v0")
    second = release(2)
    third = release(3)
    assert (first.returncode, second.returncode, third.returncode) == (PASS, PASS, FAIL)
    assert "this comparison is the first entry in the release history" in first.stderr
    *_, line, advice, _, verdict = third.stdout.splitlines()
    assert [point.split()[0] for point in line.removeprefix("latency after each release: ").split(",")] == [
        "v1",
        "v2",
        "v3",
    ]
    assert verdict.startswith("fail: latency: cumulative regression of +1") and " since v0 " in verdict
    assert release(3, *shlex.split(advice.split("`")[1])).returncode == PASS
    assert "Cumulative change over 1 release, from the baseline v3 (marked as good) to v4" in release(4).stdout


def test_json_and_pages_have_the_line_over_the_releases_also_if_these_have_no_names(tmp_path: Path) -> None:
    for number, report in enumerate(("first.htm", "judge.HTML", "judge.json"), 1):
        done = judge(tmp_path, number, "--history", "history.json", "--json", "--report", report)
    printed = json.loads(done.stdout)
    page = json.loads((tmp_path / "judge.json").read_text())
    assert (done.returncode, printed["verdict"], page["verdict"]) == (FAIL, "fail", "fail")
    assert printed["losses"] == page["losses"]
    assert [point["release"] for point in page["losses"]["metrics"][0]["line"]] == [
        "release-1",
        "release-2",
        "release-3",
    ]
    assert (page["start"], page["every"]) == ("2026-05-04T10:00:00Z", 60)
    assert "latency across releases, from release-0 to release-2" in (tmp_path / "judge.HTML").read_text()


def test_a_broken_history_ends_with_2_and_stays(tmp_path: Path) -> None:
    (tmp_path / "history.json").write_text('{"simian_history": 1, "entries": [')
    done = judge(tmp_path, 1, "--history", "history.json", "--report", "judge.html")
    assert (done.returncode, done.stdout, "line 1 column 35" in done.stderr) == (USAGE, "", True), done
    assert (tmp_path / "history.json").read_text() == '{"simian_history": 1, "entries": ['


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ("--report judge.md", "must end in .html or .json"),
        ("--report pages/judge.html", "the directory pages does not exist"),
        ("--report h.json --history ./h.json", "would be overwritten"),
        ("--release v2", "require --history FILE"),
        ("--history h.json --release ''", "'' is not a valid release name"),
        ("--history h.json --good v7", "cannot mark 'v7' as good: no such release"),
        ("--history h.json --kayenta", "omit --kayenta"),
        ("--history old.csv", "old.csv is not a valid release history"),
        ("--history .", ". is not a valid release history"),
    ],
)
def test_a_mistake_ends_with_2_and_writes_nothing(tmp_path: Path, options: str, said: str) -> None:
    done = judge(tmp_path, 1, *shlex.split(options))
    assert (done.returncode, said in done.stderr) == (USAGE, True), done
    assert sorted(file.name for file in tmp_path.iterdir()) == ["new.csv", "old.csv"]


def test_a_page_that_cannot_be_written_does_not_change_the_verdict(tmp_path: Path) -> None:
    (tmp_path / "judge.html").mkdir()
    done = judge(tmp_path, 1, "--report", "judge.html")
    assert (done.returncode, "judge.html cannot be written" in done.stderr) == (PASS, True)
