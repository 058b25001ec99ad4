"""Large libraries are loaded only when they are needed. `benchmarks/startup.py` measures the start-up time."""

import subprocess
import sys

import pytest


@pytest.mark.slow
def test_jinja2_is_loaded_only_to_write_a_page() -> None:
    modules = ("cli.demo", "cli.judge", "cli.once", "cli.report", "features.gameday.cli.gameday")
    commands = ", ".join(f"simian_army.{name}" for name in modules)
    program = f"import sys, {commands}; sys.exit('jinja2' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program], timeout=120, check=False).returncode == 0


@pytest.mark.slow
def test_http_client_and_server_are_loaded_only_when_used() -> None:
    names = ("check", "halt", "health", "judge", "once", "revert", "run", "status")
    imports = ", ".join(["simian_army.app.monitoring", *(f"simian_army.cli.{name}" for name in names)])
    program = f"import sys, {imports}; print(*{{'urllib3', 'uvicorn', 'starlette'}} & set(sys.modules))"
    assert subprocess.check_output([sys.executable, "-c", program], timeout=120).split() == []


@pytest.mark.slow
def test_agent_without_a_terminal_does_not_load_rich() -> None:
    program = "import sys, simian_army.cli.run; assert 'rich' not in sys.modules; import rich.console"
    subprocess.run([sys.executable, "-c", program], capture_output=True, timeout=120, check=True)


def test_the_plug_ins_load_without_boto3_which_would_cost_each_agent_18_megabytes() -> None:
    imports = "import sys; from simian_army.core.plugins.discovery import entry_points"
    load = "[point.load() for point in entry_points() if point.group.endswith(('faults', 'monkeys'))]"
    program = f"{imports}; {load}; sys.exit('botocore' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program], timeout=120, check=False).returncode == 0


COMPARE_ENVIRONMENTS = """
import contextlib, os
before = dict(os.environ)
from simian_army.cli import main
from simian_army.core.util.environment import users_environment
with contextlib.suppress(SystemExit):
    main()
print(os.environ["PYDANTIC_DISABLE_PLUGINS"], users_environment() == before)
"""


@pytest.mark.slow
@pytest.mark.parametrize(("given", "used"), [({}, "__all__"), ({"PYDANTIC_DISABLE_PLUGINS": "mine"}, "mine")])
def test_pydantic_plugins_are_disabled_but_not_for_users_programs(given, used) -> None:
    command = [sys.executable, "-c", COMPARE_ENVIRONMENTS, "--help"]
    assert subprocess.check_output(command, env=given, text=True, timeout=120).split()[-2:] == [used, "True"]
