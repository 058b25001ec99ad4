"""The latency monkey on AWS, with an emulated Systems Manager. ``web`` is an Auto Scaling group of three instances."""

import json
from contextlib import contextmanager
from datetime import timedelta
from functools import partial
from pathlib import Path

import pytest

from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.embedded.aws import CloudServer
from simian_army.embedded.aws_additions.ssm import Ssm
from simian_army.measuring.exposure import judge_exposure
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest
from tests.engine.fakes import FakeWatchdog
from tests.platforms.aws.trouble import failing
from tests.platforms.aws.world import HOME, NORTH, World, quick_botocore
from tests.stories.pooled_caller import verdict_of, wait_for
from tests.stories.shop import KEY, Clock, denials, events, run_monkey, skip_time
from tools.command import run_simian

DOCUMENT = "AWSFIS-Run-Network-Latency-Sources"
slow = pytest.mark.slow


@pytest.fixture(scope="module")
def cloud():
    with quick_botocore(), CloudServer() as server:
        yield World(server)


@pytest.fixture(autouse=True)
def ssm(cloud, tmp_path, monkeypatch):
    cloud.server.reset()
    monkeypatch.chdir(tmp_path)
    cloud.group("web", 3, **{"simian-army/latency": "enabled"})
    configure(cloud)
    ssm = cloud.server.addition(Ssm)
    ssm.clock = Clock()
    return ssm


def configure(cloud, params="sources: [db.example.com, 10.1.0.0/16], latency: 300ms", settings="hold: 5m"):
    Path("simian.yaml").write_text(
        f"fleet: shop\ndry_run: false\nkey: {KEY}\n"
        f"platforms: {{aws: {{regions: [{NORTH}], accounts: ['{HOME}'], endpoint: '{cloud.server.url}'}}}}\n"
        f"monkeys: [{{name: slow, use: latency, on: aws, schedule: {{every: 2h}}, with: {{{params}}}, {settings}}}]"
    )


@contextmanager
def agent(ssm):
    with open_context(read_config(Path("simian.yaml")), clock=ssm.clock) as context, build_app(context) as app:
        app.fault_holder.watchdog = FakeWatchdog()
        context.lease.acquire()
        yield app


def inject(app):
    fired = run_monkey(app, "slow")
    assert fired.taken, denials(fired)
    return fired.run.id


def simian(*words):
    return run_simian(*words, cwd=Path.cwd())


def test_one_command_delays_the_sources_and_installs_nothing(cloud, ssm):
    with agent(ssm) as app:
        run = inject(app)
        skip_time(ssm, app, 301)
        assert verdict_of(app, run).kind == "not tested"
    (command,) = ssm.commands
    assert (command["DocumentName"], command["Status"], command["TimeoutSeconds"]) == (DOCUMENT, "Success", 30)
    assert int(*command["Parameters"].pop("DurationSeconds")) <= 300
    assert command["Parameters"] == {
        "Sources": ["db.example.com,10.1.0.0/16"],
        "DelayMilliseconds": ["300"],
        "JitterMilliseconds": ["10"],
        "TrafficType": ["ingress"],
        "InstallDependencies": ["False"],
    }
    assert "simian-army/held" not in str(cloud.instances())


@slow
def test_a_halt_leaves_the_revert_pending_until_the_printed_time(ssm):
    with agent(ssm) as app:
        inject(app)
        (held,) = app.fault_holder.active.held()
        assert f"{held.end + timedelta(minutes=2):%H:%M:%S}" in simian("halt").stderr
        wait_for(app, "the cancellation", lambda: ssm.commands[0]["Status"] == "Cancelled")
        for _ in range(8):
            skip_time(ssm, app, 40)
            app.fault_holder.tick()
        assert events(app, Phase.REVERTED, Phase.STUCK) == []
        skip_time(ssm, app, 100)
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))


@slow
def test_a_command_that_is_not_delivered_in_time_is_cancelled(ssm, cloud):
    with agent(ssm) as app:
        (held,) = app.fault_holder.active.held(inject(app))
        ssm.commands[0]["Status"] = "Delayed"
        kind = app.kinds["instance-latency"]
        assert not kind.observe(held.fault).ending
        skip_time(ssm, app, 31)
        assert kind.observe(held.fault).ending
        wait_for(app, "the cancellation", lambda: "CancelCommand" in [write.action for write in cloud.server.writes])


@slow
@pytest.mark.parametrize(("status", "seconds"), [("InProgress", 800), ("Cancelling", 800), ("Delayed", 280)])
def test_the_revert_counts_from_the_last_unfinished_status_of_a_late_command(cloud, ssm, status, seconds):
    with agent(ssm) as app, failing(cloud.server, "ssm:CancelCommand", "InternalServerError", 500):
        (held,) = app.fault_holder.active.held(inject(app))
        revert = partial(app.kinds["instance-latency"].revert, held.fault, held.mark)
        (command,) = ssm.commands
        ssm.clock.passed += seconds
        command |= {"Status": status, "RequestedDateTime": ssm.clock.now()}
        assert revert().under_way

        command["Status"] = "Cancelled"
        ssm.clock.passed += 300
        assert revert().under_way
        ssm.clock.passed += 100
        assert revert().holds


@slow
def test_no_jitter_is_sent_as_one_millisecond(cloud, ssm):
    configure(cloud, "sources: [db.example.com], jitter: 0")
    with agent(ssm) as app:
        inject(app)
    assert ssm.commands[0]["Parameters"]["JitterMilliseconds"] == ["1"]


@slow
@pytest.mark.parametrize(
    ("params", "is_allowed"),
    [("sources: [ALL]", False), ("sources: [ALL], accept: [scale-in-protection]", True), ("sources: [S3]", True)],
)
def test_scale_in_protection_denies_only_a_delay_of_all_sources(cloud, ssm, params, is_allowed):
    cloud.protect("web", *cloud.instances())
    configure(cloud, params)
    with agent(ssm) as app:
        assert bool(run_monkey(app, "slow").taken) is is_allowed


@slow
def test_a_failed_request_is_not_repeated_and_may_still_start_a_command(cloud, ssm):
    with agent(ssm) as app, failing(cloud.server, "ssm:SendCommand", "InternalServerError", 500):
        run_monkey(app, "slow")
        app.fault_holder.tick()
        assert app.fault_holder.active.held()
    assert [write.action for write in cloud.server.writes].count("SendCommand") == 1


@slow
@pytest.mark.parametrize("status", ["Failed", "Success"])
def test_a_command_that_ends_early_is_inconclusive(ssm, status):
    with agent(ssm) as app:
        run = inject(app)
        ssm.commands[0]["Status"] = status
        app.fault_holder.tick()
        skip_time(ssm, app, 420)
        assert verdict_of(app, run).kind == "inconclusive"


@slow
@pytest.mark.parametrize(("one_in", "is_felt"), [(3, True), (20, False)])
def test_the_delay_is_felt_if_the_instances_share_of_requests_slows_down(ssm, one_in, is_felt):
    with agent(ssm) as app:
        inject(app)
        (held,) = app.fault_holder.active.held()
        fault = FaultTimeline(app.engine.context.kinds.criteria(held.fault), effect=20)
    times = [305 if second >= fault.effect and second % one_in == 0 else 5 for second in range(300)]
    requests = [SentRequest(second, took, has_failed=False) for second, took in enumerate(times)]
    assert judge_exposure("shop", requests, fault).exposed is is_felt


@slow
@pytest.mark.parametrize(
    ("node", "tag", "reason"),
    [
        ({"PingStatus": "ConnectionLost"}, "team", "offline"),
        ({"PlatformType": "Windows"}, "team", "only Linux"),
        ({}, "eks:cluster-name", "Kubernetes node"),
        ({}, "AmazonECSManaged", "ECS host"),
    ],
)
def test_an_unsuitable_instance_is_denied(cloud, ssm, node, tag, reason):
    for name in cloud.instances():
        ssm.nodes[name] = node
        cloud.tag(name, {tag: "shop"})
    with agent(ssm) as app:
        assert reason in str(denials(run_monkey(app, "slow")))
    assert cloud.writes() == []


@slow
@pytest.mark.parametrize(
    ("mistake", "key"),
    [
        ({"params": "latency: 300"}, "sources"),
        ({"params": "sources: []"}, "sources"),
        ({"params": "sources: ['db.example.com cache.example.com']"}, "sources"),
        ({"params": "sources: [10.0.0.300]"}, "sources"),
        ({"settings": "hold: 6m"}, "hold"),
    ],
)
def test_a_mistake_is_a_configuration_error(cloud, mistake, key):
    configure(cloud, **mistake)
    done = simian("plan")
    assert done.returncode == 2
    assert "simian.yaml:5" in done.stderr
    assert key in done.stderr


@slow
def test_the_policy_allows_only_amazons_document():
    statements = json.loads(simian("iam").stdout)["Statement"]
    (sending,) = [statement for statement in statements if "ssm:SendCommand" in statement["Action"]]
    assert sending["Resource"] == [
        f"arn:aws:ec2:{NORTH}:{HOME}:instance/*",
        f"arn:aws:ssm:{NORTH}::document/{DOCUMENT}",
    ]
