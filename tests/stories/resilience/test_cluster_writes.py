"""`simian test` with a write, on the embedded cluster."""

import json
import re
import shlex

import pytest

from simian_army.core.util.errors import Refused
from simian_army.embedded.resilience.demo_kubelet import DemoKubelet
from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.replica import Setup
from simian_army.features.resilience.replicas.kubernetes.write_consent import WRITES
from simian_army.features.resilience.runner import Runner
from tests.stories.shop import agent_if, denials, monkey, open_shop, run_monkey
from tools.command import run_simian

TEST = ("test", "shop/web", "--only", "startup", "--request", "POST /orders?key=s3cret s3cret")
SECRET = re.compile("s3cret|czNjcmV0")  # also as base64


@pytest.fixture
def shop(tmp_path):
    with open_shop(tmp_path) as shop:
        shop.server.manager.kubelet = DemoKubelet(shop.server.cluster)
        shop.opt_in_to_tests("web")
        shop.annotate("Deployment", "web", WRITES, "POST /orders")
        yield shop


@pytest.mark.slow
def test_refusal_prints_the_command_that_adds_the_write(shop):
    shop.configure()
    shop.annotate("Deployment", "web", WRITES, "PUT /cart")
    done = run_simian(*TEST, cwd=shop.folder)
    command = shlex.split(re.search("kubectl [^`\n]*", done.stdout)[0])
    assert (done.returncode, command[-1]) == (3, f"{WRITES}=PUT /cart, POST /orders")


@pytest.mark.slow
def test_body_and_query_appear_in_no_output(shop, caplog):
    shop.configure()
    reports = ["report.html", "report.md", "report.xml", "report.json"]
    with agent_if(shop, runs=True):
        done = run_simian(*TEST, "--json", *(f"--report={name}" for name in reports), cwd=shop.folder)
    document = json.loads(done.stdout)
    (route,) = document["discovery"]["paths"]
    assert (done.returncode, route["method"], route["path"]) == (0, "POST", "/orders?key=***"), done
    assert (document["writes"]["sent"] > 0, document["writes"]["is_exact"]) == (True, True)
    outputs = [
        done,
        caplog.text,
        run_simian("audit", "--json", cwd=shop.folder),
        shop.get("Deployment", "web"),
        shop.server.objects("Event"),
        *((shop.folder / name).read_text() for name in reports),
    ]
    assert not SECRET.search(str(outputs))


def test_suggested_context_omits_the_body_and_query(shop):
    done = run_simian(*TEST, cwd=shop.folder)
    assert ("POST /orders" in done.stderr, SECRET.search(done.stderr)) == (True, None)


def test_suggested_context_omits_a_dependencys_password(shop):
    urls = ("--dependency", "redis://:s3cret@cache", "--optional=postgres://ann:s3cret@db/shop")
    done = run_simian("test", "shop/web", *urls, cwd=shop.folder)
    assert ("--optional=db:5432" in done.stderr, SECRET.search(done.stderr)) == (True, None)


def test_configured_monkey_cannot_pose_as_a_user(shop):
    shop.configure(monkey("writer", "test-pod, params: {attended: true, request: POST /orders}", hold="30m"))
    with shop.app() as app:
        assert "cannot send writes" in str(denials(run_monkey(app, "writer")))


@pytest.mark.slow
def test_withdrawn_permission_prevents_the_next_pod(shop, monkeypatch):
    refusals = []

    def run_test(runner, _planned):
        shop.annotate("Deployment", "web", WRITES, None)
        try:
            runner.replicas.start(Setup(Step()))
        except Refused as refusal:
            refusals.append(refusal)

    monkeypatch.setattr(Runner, "run_test", run_test)
    shop.server.manager.kubelet = None
    shop.configure()
    run_simian(*TEST, cwd=shop.folder)
    assert WRITES in str(refusals)
