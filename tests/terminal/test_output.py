"""Output fits the terminal's width, and wrapped commands can still be pasted."""

import io
import shlex
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from simian_army.cli import main
from simian_army.core.util import printed_commands
from simian_army.terminal import output

REASON = "3 of 4 pods are ready, and the budget of the disruption needs all of them " * 3


@pytest.fixture(params=[60, 140])
def width(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> int:
    monkeypatch.setenv("COLUMNS", str(request.param))
    return int(request.param)


def test_a_long_line_continues_below_its_text(width: int, capsys: pytest.CaptureFixture[str]) -> None:
    output.say(f"  denied  {REASON}", hang=10)
    lines = capsys.readouterr().out.splitlines()
    assert max(map(len, lines)) <= width
    assert all(line.startswith(" " * 10) for line in lines[1:])
    assert " ".join("".join(f"{line} " for line in lines).split()) == f"denied {REASON.strip()}"


@pytest.mark.usefixtures("width")
def test_each_row_is_one_line_in_a_pipe(capsys: pytest.CaptureFixture[str]) -> None:
    output.table(("run", "what"), [("abc", REASON), ("d", "two\nlines")])
    assert capsys.readouterr().out.splitlines() == ["run  what", f"abc  {REASON.strip()}", "d    two lines"]


def test_the_last_column_wraps_or_goes_below(
    width: int, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(output, "is_terminal", lambda: True)
    rows = [(1, "2026-03-04 12:00:00", "pod shop/web-5f6d8c-x2x9p", REASON), (2, "2026-03-04 12:00:01", "", "done")]
    output.table(("seq", "at (UTC)", "target", "what"), rows)
    lines = capsys.readouterr().out.splitlines()
    assert max(map(len, lines)) <= width
    assert lines[1].startswith("1    2026-03-04 12:00:00  pod shop/web-5f6d8c-x2x9p")
    column = lines[0].index("what") if width == 140 else 4
    assert lines[2].startswith(" " * column + lines[2].strip()[0])


def test_a_wrapped_command_is_the_same_command(width: int, capsys: pytest.CaptureFixture[str]) -> None:
    text = "kubectl --context 'my own cluster' label deployment search --namespace shop simian-army/chaos=enabled"
    output.command(text)
    printed = capsys.readouterr().out
    assert max(map(len, printed.splitlines())) <= width
    assert shlex.split(printed.replace("\\\n", "")) == shlex.split(text)


@pytest.mark.parametrize("message", ["run `{}` now", "to remove the label, run: {}", "  {}", "run this:\n    {}"])
@pytest.mark.usefixtures("width")
def test_a_command_in_a_message_stays_on_one_line(message: str, capsys: pytest.CaptureFixture[str]) -> None:
    text = "kubectl --context production-europe label deployment search --namespace shop simian-army/chaos-"
    output.say(message.format(text))
    assert text in capsys.readouterr().out


@pytest.mark.parametrize(
    ("called", "program"),
    [
        ("{bin}/simian", "{bin}/simian"),
        ("{bin}/__main__.py", f"{sys.executable} -m simian_army"),
        ("{bin}/pytest", "simian"),
        ("{path}/simian", "simian"),
    ],
)
def test_commands_name_the_program_as_it_was_called(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], called: str, program: str
) -> None:
    folders = {"bin": tmp_path / "venv" / "bin", "path": tmp_path / "path"}
    for folder in folders.values():
        folder.mkdir(parents=True)
        for name in ("simian", "__main__.py", "pytest"):
            (folder / name).touch(0o755)
    monkeypatch.setenv("PATH", str(folders["path"]) if "path" in called else "")
    monkeypatch.setattr(sys, "argv", [called.format(**folders), "demo"])
    monkeypatch.setenv("COLUMNS", "500")
    printed_commands._program.cache_clear()
    output.say("Next, `simian check` and `kubectl get simian x`:")
    output.command("simian init", 2)
    printed_commands._program.cache_clear()
    program = program.format(**folders)
    assert capsys.readouterr().out == f"Next, `{program} check` and `kubectl get simian x`:\n  {program} init\n"


def test_further_lines_are_marked_and_control_characters_are_removed(capsys: pytest.CaptureFixture[str]) -> None:
    output.note("\nred: \x1b[31m \x9b31m\nend")
    assert capsys.readouterr().err == "\nred: [31m 31m\n  | end\n"


@pytest.mark.parametrize(("encoding", "printed"), [("ascii", "Zoë ☃".encode()), ("latin-1", b"Zo\xeb \\u2603")])
def test_text_with_letters_that_the_locale_lacks_is_printed(
    encoding: str, printed: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    written = io.BytesIO()
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(written, encoding=encoding, write_through=True))
    monkeypatch.setattr(sys, "argv", ["simian", "--version"])
    with pytest.raises(SystemExit):
        main()
    print("Zoë ☃")
    assert printed in written.getvalue()


def test_a_time_names_its_zone_because_one_night_has_an_hour_twice() -> None:
    first = datetime(2026, 10, 25, 0, 30, tzinfo=UTC)
    texts = [output.local(at, ZoneInfo("Europe/Berlin")) for at in (first, first + timedelta(hours=1))]
    assert texts == ["Sun 2026-10-25 02:30:00 CEST", "Sun 2026-10-25 02:30:00 CET"]


@pytest.mark.slow
def test_a_warning_stays_out_of_the_json_on_stdout() -> None:
    code = "from simian_army.core.util.log import warn; warn('ignored', why='forged')"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout == "" and "forged" in done.stderr
