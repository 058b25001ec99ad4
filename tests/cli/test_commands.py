"""Command lookup and help. A mistyped command never leads to a suggestion that injects faults."""

from pathlib import Path

import pytest
from typer.testing import CliRunner

from simian_army.cli.commands import COMMANDS, NEVER_SUGGESTED, app


def simian(*words: str) -> str:
    return CliRunner().invoke(app, list(words)).output


def test_help_lists_every_command_whole_in_80_columns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    text = simian("-h")
    assert text == simian("--help")
    assert all(f"{name} " in text and line in text for name, line in COMMANDS.items())
    assert max(map(len, text.splitlines())) <= 80
    assert "--install-completion" in text


def test_help_follows_the_order_of_adoption() -> None:
    listed = [line.split()[0] for line in simian("--help").splitlines() if line.endswith(tuple(COMMANDS.values()))]
    assert listed.index("init") < listed.index("once") < listed.index("test") < listed.index("halt")


@pytest.mark.parametrize(
    ("typed", "meant"), [("dry-run", "plan"), ("hlat", "halt"), ("logs", "audit"), ("rum", None), ("onc", None)]
)
def test_an_unknown_command_never_suggests_one_that_injects_faults(typed: str, meant: str | None) -> None:
    text = simian(typed)
    assert f"Unknown command '{typed}'." in text
    assert (f"Did you mean {meant}?" in text) is (meant is not None)
    assert not any(f"mean {name}?" in text for name in NEVER_SUGGESTED)


def test_the_configuration_may_be_named_before_the_command(tmp_path: Path) -> None:
    for words in (["plan"], ["audit"], ["audit", "verify"]):
        result = CliRunner().invoke(app, ["-c", str(tmp_path / "mine.yaml"), *words])
        assert "mine.yaml" in str(result.exception), words


@pytest.mark.parametrize(
    ("command", "arguments"),
    [("judge", "NEW OLD"), ("once", "MONKEY"), ("conform", "[TARGET]"), ("gameday", "FILE"), ("revert", "[RUN]")],
)
def test_arguments_are_named_as_other_tools_name_them(command: str, arguments: str) -> None:
    usage, *_ = CliRunner().invoke(app, [command, "--help"]).output.splitlines()
    assert usage == f"Usage: simian {command} [OPTIONS] {arguments}"


@pytest.mark.parametrize(
    ("typed", "hint"),
    [
        ("inject scale-down shop/web --duration 2m", "`--hold 2m`"),
        ("inject scale-down shop/web --for=2m", "`--hold 2m`"),
        ("inject scale-down shop/web duration=2m", "`--hold 2m`"),
        ("inject service-latency shop/web latency=300ms", "`--set latency=300ms`"),
        ("inject service-latency latency=300ms", "`--set latency=300ms`"),
        ("inject service-latency shop/web --latency 300ms", "`--set latency=300ms`"),
        ("inject pod-delete deployment web", "`deployment/web`"),
        ("inject pod-delete -l app=web", "`select.labels`"),
        ("inject pod-delete shop/web --context prod", "platforms.kubernetes.context"),
        ("once pods shop/web", "`--target shop/web`"),
        ("once pods --duration 1m", "`--hold 1m`"),
        ("inject pod-delete shop/web --dry-rn", "--dry-run"),
        ("status now", "extra argument(s) (now)"),
    ],
)
def test_likely_mistake_points_to_the_right_option(typed: str, hint: str) -> None:
    result = CliRunner().invoke(app, typed.split())
    assert (result.exit_code, hint in result.output) == (2, True), result.output
