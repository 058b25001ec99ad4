"""A command that is printed on a terminal names its configuration only if it has to."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.core.util.printed_commands import (
    Destination,
    as_called,
    current_destination,
    set_destination,
    simian,
    thread_destination,
)


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    file = tmp_path / "prod" / "simian.yaml"
    file.parent.mkdir()
    file.touch()
    monkeypatch.chdir(tmp_path)
    before = current_destination()
    set_destination(Destination(file))
    yield file
    set_destination(before)


def test_file_in_the_current_directory_is_omitted(config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert as_called(simian("status")) == f"simian status -c {config}"
    monkeypatch.chdir(config.parent)
    assert (
        as_called(f"run `{simian('status')}`, then {simian('resume')}.") == "run `simian status`, then simian resume."
    )
    assert simian("status") == f"simian status -c {config}", "stored text is read elsewhere"


def test_file_in_the_variable_is_omitted(config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SIMIAN_CONFIG", "prod/simian.yaml")
    assert as_called(simian("status")) == "simian status"
    Path("simian.yaml").touch()  # which the next command reads, unless the variable was exported
    assert as_called(simian("status")) == f"simian status -c {config}"


def test_variable_that_names_another_file_keeps_the_option(config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(config.parent)
    monkeypatch.setenv("SIMIAN_CONFIG", "staging.yaml")
    assert as_called(simian("status")) == f"simian status -c {config}"


@pytest.mark.parametrize("options", ["-c {}.old", "-c {} -c us.yaml", "-c us.yaml -c {}"])
def test_other_files_keep_their_options(config: Path, monkeypatch: pytest.MonkeyPatch, options: str) -> None:
    monkeypatch.chdir(config.parent)
    command = f"simian halt {options.format(config)}"
    assert as_called(command) == command


def test_one_of_several_fleets_keeps_the_option(config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(config.parent)
    with thread_destination(Destination(config)):
        assert as_called(simian("status")) == f"simian status -c {config}"
