"""The plug-in finds the file arguments in a command line, and rejects commands that cannot work in the agent's pod."""

import shlex
from pathlib import Path

import pytest

from simian_army.cli.kubectl.arguments import parse_command, parse_invocation
from simian_army.core.util.errors import UsageError
from simian_army.terminal.kubectl.flags import without_secrets
from simian_army.terminal.kubectl.invocation import FleetCommand, Invocation


def parse(line: str) -> FleetCommand | None:
    return parse_command(parse_invocation(shlex.split(line)))


def test_own_options_may_come_before_or_after_the_command() -> None:
    invocation = parse_invocation(["--context", "prod", "halt", "--fleet-namespace=chaos", "--reason", "x"])
    assert invocation == Invocation(("halt", "--reason", "x"), context="prod", fleet_namespace="chaos")


@pytest.mark.parametrize(
    ("line", "inputs", "outputs"),
    [
        ("gameday --from 2 day.yaml --report a.html --report=b.xml", ["day.yaml"], ["a.html", "b.xml"]),
        ("gameday -", ["-"], []),
        ("analyse run-1 --file why.yaml", ["why.yaml"], []),
        ("suggest shop/web -oday.yaml", [], ["day.yaml"]),
        ("coverage --output coverage.html", [], ["coverage.html"]),
        ("test shop/web --report test.html", [], ["test.html"]),
        ("halt --reason --report", [], []),
        ("audit verify --hash abc", [], []),
    ],
)
def test_files_on_the_users_machine(line: str, inputs: list[str], outputs: list[str]) -> None:
    command = parse(line)
    assert command
    assert command.inputs == tuple(map(Path, inputs))
    assert command.outputs == tuple(map(Path, outputs))


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("--context prod test --request / -- npm start", "`simian test --request / -- npm start`"),
        ("test --compose web", "`simian test --compose web`"),
        ("test shop/web --env-file .env", "--env-file"),
        ("conform -f web.yaml", "`simian conform -f web.yaml`"),
        ("status -c other.yaml", "`simian status -c other.yaml`"),
        ("audit verify -c other.yaml", "--config"),
        ("-c other.yaml status", "-c cannot precede"),
        ("console day.yaml", "gameday FILE"),
        ("--context prod init", "`simian init --context prod`"),
        ("demo", "`simian demo`"),
        ("run", "the chart already starts"),
        ("--context prod leave", "`helm uninstall RELEASE --kube-context prod -n simian-army`"),
        ("-n shop halt", "--fleet-namespace"),
        ("halt --as", "--as requires a value"),
        ("statsu", "status"),
        ("halt --raeson x", "--reason"),
        ("--context '' halt", "--context requires a value"),
        ("halt --context", "--context requires a value"),
    ],
)
def test_refusals_show_what_to_do(line: str, advice: str) -> None:
    with pytest.raises(UsageError) as refusal:
        parse(line)
    assert advice in str(refusal.value)


def test_a_refusal_does_not_repeat_credentials() -> None:
    with pytest.raises(UsageError) as refusal:
        parse("test --header 'Authorization: Bearer hunter2' -- npm start")
    assert "hunter2" not in str(refusal.value)


@pytest.mark.parametrize("line", ["gameday --help", "once -h", "audit verify --help"])
def test_help_needs_no_cluster(line: str) -> None:
    assert parse(line) is None


@pytest.mark.parametrize("line", ["-n shop why web", "--namespace=shop why web", "-nshop why web", "why web -n shop"])
def test_namespace_may_come_before_or_after_the_command(line):
    assert parse(line).values["namespace"] == "shop"


def test_any_command_accepts_the_fleets_own_namespace():
    assert parse("-n simian-army halt").words == ("halt",)


def test_reason_may_look_like_a_flag():
    assert parse("halt --reason '-sev1 incident'").values["reason"] == "-sev1 incident"


@pytest.mark.parametrize(
    ("url", "shown"), [("http://proxy:3128", "http://proxy:3128"), ("http://ann:hunter2@proxy:3128", "PROXY-URL")]
)
def test_proxy_url_is_forwarded_and_its_login_is_hidden(url: str, shown: str) -> None:
    flags = parse_invocation([f"--proxy-url={url}", "status"]).flags
    assert flags == ("--proxy-url", url)
    assert without_secrets(flags) == ["--proxy-url", shown]
