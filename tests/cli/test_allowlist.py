"""Every command and parameter is either on the operators' allowlist, or deliberately left to administrators."""

import pytest
import typer

from simian_army.actions.allowlist import ALLOWED
from simian_army.cli.commands import COMMANDS, app
from simian_army.core.model.params import admin_params, find_admin_values
from simian_army.core.util.errors import Refused
from tests.stories.operators.fleet import session_of
from tools.built_in import built_in_faults
from tools.command import run_simian

pytestmark = pytest.mark.slow

ADMINISTRATORS_COMMANDS = {
    *("audit copy", "console", "demo", "health", "iam", "init", "judge", "leave"),
    *("rbac", "run", "sandbox", "serve", "test", "watchdog"),
}
ON_EVERY_COMMAND = {"config", "kube_context", "_context"}
ADMINISTRATORS_PARAMETERS = {
    "analyse": {"route"},
    "check": {"notify", "journey", "chart", "encoded"},
    "conform": {"files"},
    "revert": {"force"},
}


def as_operator(folder, *words):
    with session_of("ada"):
        return run_simian(*words, cwd=folder)


def all_commands():
    group = typer.main.get_command(app)
    for name in COMMANDS:
        command = group.get_command(None, name)
        yield name, command
        if name in ALLOWED:
            yield from ((f"{name} {word}", each) for word, each in getattr(command, "commands", {}).items())


def test_every_command_and_parameter_is_classified():
    commands = dict(all_commands())
    assert commands.keys() - ALLOWED.keys() == ADMINISTRATORS_COMMANDS
    for name, allowed in ALLOWED.items():
        parameters = {parameter.name for parameter in commands[name].params} - ON_EVERY_COMMAND
        assert parameters == {*allowed, *ADMINISTRATORS_PARAMETERS.get(name, ())}, name


def test_every_spelling_of_an_unlisted_parameter_is_refused(tmp_path):
    for name, command in dict(all_commands()).items():
        for parameter in command.params if name in ALLOWED else ():
            for option in parameter.opts if parameter.name not in ALLOWED[name] else ():
                value = [] if parameter.is_flag else ["other.yaml"]
                done = as_operator(tmp_path, *name.split(), option, *value)
                assert (done.returncode, "administrator" in done.stderr) == (Refused.exit_code, True), (name, option)


@pytest.mark.parametrize(
    "words",
    [
        ("revert", "--reason", "-c", "RUN", "/other.yaml"),  # the command line's rewriting inserts another -c
        ("audit", "-c", "other.yaml", "verify"),
        ("audit", "copy", "--from", "sqlite:///other.db"),
    ],
)
def test_indirect_spellings_are_refused(tmp_path, words):
    done = as_operator(tmp_path, *words)
    assert (done.returncode, "administrator" in done.stderr) == (Refused.exit_code, True)


def test_parameters_for_administrators():
    options = {name: plugin.options for name, plugin in built_in_faults().items()}
    assert {f"{fault} {name}" for fault, each in options.items() for name in admin_params(each.params)} == {
        *("cpu-hog image", "memory-hog image", "pod-failure image", "exec argv"),
        *("config-fault value", "secret-fault value", "node-taint key", "node-taint value", "service-latency probe"),
        *("dns-fault to", "dependency-latency cluster_domain", "zone-shift all_pods_of"),
        *(f"{fault} accept" for fault, each in options.items() if "accept" in each.params),
    }


@pytest.mark.parametrize(
    ("fault", "params", "reserved"),
    [
        ("zone-outage", {"max_percent": 34}, []),
        ("zone-outage", {"max_percent": 35}, ["max_percent"]),
        ("zone-outage", {"max_percent": "many"}, []),
        ("zone-shift", {"max_percent": 50}, []),
        ("zone-shift", {"max_percent": 51}, ["max_percent"]),
        ("instance-latency", {"sources": ["10.0.0.0/8", "10.0.0.1", "S3"]}, []),
        ("instance-latency", {"sources": ["S3", "db.example.com"]}, ["sources"]),
        ("instance-terminate", {"accept": ["scale-in-protection"]}, ["accept"]),
    ],
)
def test_values_for_administrators(fault, params, reserved):
    assert find_admin_values(built_in_faults()[fault].options.params, params) == reserved
