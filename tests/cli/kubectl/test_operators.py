"""The plug-in switches to a restricted session if the policy denies the usual one, and a halt always goes ahead."""

import json
import re
from urllib.parse import parse_qs, urlsplit

import pytest

from simian_army.app.context import read_config
from simian_army.console.secret import is_valid_secret
from simian_army.console.tickets import read_ticket
from simian_army.core.events.event import Phase
from tests.cli.kubectl.laptop import ADA, AGENT_WITH_POLICY, PLUGIN_MODULE
from tests.stories.operators.fleet import DENIAL, RESTRICTED, policy, restrict
from tests.stories.shop import KEY, events, monkey, run_monkey
from tests.stories.team import terminal
from tools.cluster.waiting import BUSY
from tools.command import run_simian

pytestmark = [pytest.mark.slow, pytest.mark.real_date]


@pytest.fixture
def laptop(laptop, shop):
    """The laptop of an operator."""
    restrict(shop)
    laptop.set_cluster(program=AGENT_WITH_POLICY, denial=DENIAL)
    laptop.set_chart_config(f"{RESTRICTED}\nconsole: {{listen: '127.0.0.1:9107'}}")
    return laptop


def halting_users(shop):
    lines = run_simian("audit", "--phase", "halted", "--json", cwd=shop.folder).stdout.splitlines()
    return [json.loads(line)["actor"] for line in lines]


def test_denied_session_is_repeated_under_the_users_name(shop, laptop):
    with policy(shop):
        done = laptop.run("halt")
    assert (done.returncode, done.stderr) == (0, "")
    assert [words[-1] for words in laptop.calls("exec")] == ["halt", "--operator=ada@example.com"]
    assert halting_users(shop) == ["ada@example.com (kubectl, verified)"]


def test_halt_does_not_wait_for_a_hanging_check(shop, laptop):
    hang = "policy.TIMEOUT_TO_STOP = 0.01; policy._provoke_denial = __import__('threading').Event().wait; from"
    laptop.set_cluster(program=AGENT_WITH_POLICY.replace("; from", f"; {hang}"))
    assert laptop.run("halt").returncode == 0
    assert halting_users(shop) == [ADA]


def test_halt_uses_the_configmap_if_whoami_fails(shop, laptop):
    laptop.set_cluster(user="")
    assert laptop.run("halt").returncode == 0
    assert len(laptop.calls("annotate")) == 1
    assert halting_users(shop) == []


def test_approve_asks_in_the_operators_terminal(shop, laptop):
    restrict(shop, monkey("pods", "pod-evict", approval="{by: another-operator}"))
    with shop.app() as app, policy(shop):
        run = run_monkey(app, "pods").run.id
        with terminal(laptop.folder, "--context", "prod", "approve", run, program=PLUGIN_MODULE) as screen:
            screen.shows("[y/N]")
            assert events(app, Phase.APPROVED) == []
            screen.type("y\n")
            assert screen.process.wait(BUSY) == 0
        assert len(events(app, Phase.APPROVED)) == 1


def console_link(laptop):
    with laptop.start("console", "--no-browser", "--port", "0") as plugin:
        line = next(line for line in plugin.stdout if "#" in line)
        plugin.terminate()
        plugin.wait()
    return urlsplit(re.findall(r"http://\S+", line)[0])


def test_console_gets_a_ticket(shop, laptop):
    with policy(shop):
        link = console_link(laptop)
    (secret,) = parse_qs(link.query)["secret"]
    (ticket,) = parse_qs(link.fragment)["ticket"]
    assert is_valid_secret(read_config(shop.config), secret, shop.clock.now())
    assert read_ticket(KEY.encode(), ticket, shop.clock.now()) == "ada@example.com"


def test_console_opens_without_a_ticket_if_the_policy_is_missing(shop, laptop):
    assert parse_qs(console_link(laptop).fragment) == {"name": ["ada@example.com"]}
