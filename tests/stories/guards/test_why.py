"""``simian why`` shows whether a target can get a fault, which guard denies it, and the command that would allow it."""

import json
import re
import shlex
import subprocess
from datetime import timedelta
from pathlib import Path

import pytest

from simian_army.cli.why import why
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Decision, Fault, Fix, Selector, Target
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.printed_commands import EMBEDDED, Destination, set_destination, simian
from simian_army.engine.decisions.advice import CommandBuilder, changes, never
from simian_army.faults.kubernetes.scale_down import ScaleDown
from simian_army.terminal.output import remedy
from tests.real.cluster.policy import needs
from tests.stories.large_fleet import HEALTHY, open_large_fleet
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    CORDON_NODES,
    EVICT_PODS,
    OPT_IN,
    OPT_OUT,
    Json,
    Shop,
    denials,
    events,
    monkey,
    revert_all,
    run_monkey,
)
from tools.cluster import build
from tools.command import run_simian


class WhyCommand:
    """Runs ``simian why``."""

    def __init__(self, shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
        self._shop = shop
        self._capsys = capsys

    def text(self, target: str, namespace: str = "", *, verbose: bool = False) -> str:
        why([target], namespace=namespace, verbose=verbose, config=self._shop.config)
        return self._capsys.readouterr().out

    def json(self, target: str) -> list[Json]:
        """Return the answer of each monkey."""
        why([target], config=self._shop.config, as_json=True)
        return [json.loads(line) for line in self._capsys.readouterr().out.splitlines()]


@pytest.fixture
def simian_why(shop: Shop, capsys: pytest.CaptureFixture[str]) -> WhyCommand:
    return WhyCommand(shop, capsys)


def denied_by(answer: Json) -> list[str]:
    return [verdict["guard"] for verdict in answer["verdicts"] if not verdict["allowed"]]


@pytest.mark.slow
def test_a_target_is_named_as_in_kubectl_and_every_monkey_answers_for_what_it_would_hit(
    shop: Shop, simian_why: WhyCommand
) -> None:
    shop.configure(EVICT_PODS, CORDON_NODES, "{name: rules, use: conformity, on: kubernetes, schedule: {every: 2h}}")
    for target, namespace in (("shop/web", ""), ("web", "shop"), ("deploy/web", "shop"), ("deployment shop/web", "")):
        assert "pod shop/web-" in simian_why.text(target, namespace)
    pods, nodes, rules = simian_why.json(f"shop/{shop.pods('web')[0]}")
    assert pods["allowed"]
    assert not nodes["allowed"]
    assert not rules["allowed"], "it only reports"


@pytest.mark.slow
def test_a_denial_comes_with_the_command_that_changes_it(shop: Shop, simian_why: WhyCommand) -> None:
    shop.configure(EVICT_PODS, safety=ALWAYS_BLACKOUT)
    (answer,) = simian_why.json("shop/search")
    assert denied_by(answer) == ["opt-in", "blackout"]
    command = f"kubectl --context here label deployment search --namespace shop {OPT_IN}=enabled --overwrite"
    assert answer["to_allow"]["changes"][0]["change"] == command
    assert command in simian_why.text("shop/search")
    assert OPT_OUT in simian_why.text("shop/search", verbose=True)
    assert "To opt out" not in simian_why.text("shop/cart", verbose=True), "it has opted out"


@pytest.mark.slow
def test_answer_comes_first_and_detail_needs_verbose(shop: Shop, simian_why: WhyCommand) -> None:
    rules = "{name: rules, use: conformity, on: kubernetes, schedule: {every: 2h}}"
    shop.configure(rules, CORDON_NODES, EVICT_PODS, monkey("more", "pod-delete"))

    denied = simian_why.text("shop/search")
    assert denied.startswith("shop/search cannot be targeted now.")
    assert denied.count(f"{OPT_IN}=enabled") == 1, "one command for both monkeys"
    verbose = simian_why.text("shop/search", verbose=True)
    for detail in ("readiness-probe", "allowed  quorum", "monkey nodes", OPT_OUT):
        assert (detail in denied, detail in verbose) == (False, True), detail

    allowed = simian_why.text("shop/web")
    assert allowed.startswith("shop/web can be targeted now.")
    assert f"{OPT_OUT}=true" not in allowed


@pytest.mark.parametrize("key", [OPT_IN, f"{OPT_IN}.pod-evict"])
@pytest.mark.parametrize("kind", ["Pod", "Deployment", "Namespace"])
def test_annotation_is_noticed_but_does_not_opt_in(shop: Shop, simian_why: WhyCommand, kind: str, key: str) -> None:
    shop.configure(EVICT_PODS)
    pod = shop.pods("search")[0]
    shop.annotate(kind, {"Pod": pod, "Deployment": "search", "Namespace": "shop"}[kind], key, "enabled")

    (answer,) = simian_why.json(f"shop/{pod}")

    assert denied_by(answer) == ["opt-in"]
    (change,) = answer["to_allow"]["changes"]
    assert f"{key} is an annotation on" in change["reason"]
    assert f"label deployment search --namespace shop {key}=enabled" in change["change"]


def test_whoever_lost_a_pod_sees_the_fault_and_the_label_that_allowed_it(shop: Shop, simian_why: WhyCommand) -> None:
    assert "Last fault" not in simian_why.text("shop/web")
    with shop.app() as app:
        (evicted,) = run_monkey(app, "pods").taken
    answer = simian_why.text("shop/web", verbose=True)
    assert f"Last fault: pod-evict on {evicted.fault.target}" in answer
    assert f"allowed  opt-in: {OPT_IN}=enabled on" in answer
    with pytest.raises(UsageError, match="if you meant a pod that has been deleted, specify its workload"):
        simian_why.text(f"shop/{evicted.fault.target.name}")


@pytest.mark.slow
def test_a_fault_on_the_node_of_a_pod_counts_for_its_workload(shop: Shop, simian_why: WhyCommand) -> None:
    drain = monkey("nodes", "node-drain", select="{names: [node-a]}", hold="1h")
    shop.configure(EVICT_PODS, drain, safety="quorum: {keep: 0, whole: false}")
    with shop.app() as app:
        assert run_monkey(app, "nodes").taken
        revert_all(app)
    answer = simian_why.text("shop/web", verbose=True)
    assert "Last fault: node-drain on node node-a" in answer
    assert "affected by a fault on their node" in answer
    assert "Last fault" not in simian_why.text("shop/search")


@pytest.mark.slow
def test_a_blackout_that_will_be_over_needs_no_change(shop: Shop, simian_why: WhyCommand) -> None:
    begin, end = (shop.clock.now() + timedelta(hours=hours) for hours in (-1, 3))
    shop.configure(EVICT_PODS, safety=f"blackouts: [{{daily: '{begin:%H:%M}-{end:%H:%M}'}}]")
    (answer,) = simian_why.json("shop/web")
    assert denied_by(answer) == ["blackout"]
    assert answer["to_allow"]["changes"] == []
    assert [run["allowed"] for run in answer["later"]][-1]


@pytest.mark.slow
def test_a_held_target_and_a_cordoned_node_are_denied_now(shop: Shop, simian_why: WhyCommand) -> None:
    shop.configure(monkey("nodes", "node-cordon", hold="1m"))
    with shop.app() as app:
        (held,) = run_monkey(app, "nodes").taken
        (answer,) = simian_why.json(f"node {held.fault.target.name}")
        assert "lock" in denied_by(answer)
        assert answer["later"][-1]["allowed"]  # the next run may come before the fault ends
        revert_all(app)
    shop.change("Node", "node-c", {"spec": {"unschedulable": True}})
    (answer,) = simian_why.json("node node-c")
    assert denied_by(answer) == ["node-cordon"], "the fault itself refuses it"


@pytest.mark.slow
def test_what_the_server_would_not_accept_is_denied_before_anything_begins(shop: Shop, simian_why: WhyCommand) -> None:
    shop.configure(monkey("hogs", "cpu-hog", select="{labels: app=web}"))
    quota = 'pods "simian-army-1" is forbidden: exceeded quota: small'
    with shop.refusing("POST", "/shop/pods", message=quota), shop.app() as app:
        (answer,) = simian_why.json("shop/web")
        assert denied_by(answer) == ["cpu-hog"]
        assert quota in answer["verdicts"][0]["reason"]
        assert quota in denials(run_monkey(app, "hogs"))["cpu-hog"]
        assert events(app, Phase.INTENDED) == []
    for code, answer_without_meaning in (
        (403, 'User "ann" cannot create resource "pods"'),  # she may still ask
        (400, 'admission webhook "policy" does not support dry run'),
    ):
        with shop.refusing("POST", "/shop/pods", code=code, message=answer_without_meaning):
            assert simian_why.json("shop/web")[0]["allowed"]


@pytest.mark.slow
def test_a_namespace_is_answered_for_group_by_group(shop: Shop, simian_why: WhyCommand) -> None:
    shop.configure(EVICT_PODS)
    (answer,) = simian_why.json("shop")
    assert (answer["found"], answer["groups"]) == (14, 5)
    assert [row["group"] for row in answer["first"] if row["allowed"]] == ["shop/Deployment/web"]
    assert {row["guard"]: row["groups"] for row in answer["refused"]} == {"opt-in": 3, "quorum": 1}
    text = simian_why.text("namespace shop")
    assert text.startswith("1 of 5 ")
    assert f"label namespace shop {OPT_OUT}=true" in run_simian("why", "shop", "--verbose", cwd=shop.folder).stdout


@pytest.mark.slow
def test_what_the_monkey_itself_would_never_hit_is_said(shop: Shop, simian_why: WhyCommand) -> None:
    for line, guard in (
        (monkey("pods", "pod-evict", dry_run="true"), "dry-run"),
        (monkey("pods", "pod-evict, mode: {fixed-percent: 10}"), "mode"),
        (monkey("pods", "pod-evict", select="{labels: app=cart}"), "select"),
    ):
        shop.configure(line)
        assert guard in simian_why.text("shop/web")


@pytest.mark.slow
def test_a_name_that_does_not_exist_gets_the_closest_one(shop: Shop, simian_why: WhyCommand) -> None:
    shop.configure(EVICT_PODS, cluster="namespaces: [shop]")
    for name, words in (
        ("shop/chekout", "shop/checkout"),
        ("shopp", "did you mean shop"),
        ("node node-a", "pods"),
        ("kube-system/dns", "namespaces"),
    ):
        with pytest.raises(UsageError, match=words):
            simian_why.text(name)


@pytest.mark.real
@pytest.mark.parametrize("name", ["shop/search", "node node-a"])
@pytest.mark.real_date
def test_kubectl_takes_the_printed_commands_and_they_do_what_is_said(
    shop: Shop, simian_why: WhyCommand, name: str
) -> None:
    def run(command: str) -> None:
        program, *words = shlex.split(command)
        assert program == "kubectl"
        subprocess.run([kubectl, *words], check=True, capture_output=True, timeout=60)

    try:
        kubectl = build.kubectl()
    except build.CannotBuildError as error:
        needs(f"kubectl cannot be built: {error}")
    shop.configure(CORDON_NODES if "node" in name else EVICT_PODS)
    (answer,) = simian_why.json(name)
    for _ in range(3):  # one change at a time
        if not answer["allowed"]:
            run(answer["to_allow"]["changes"][0]["change"])
            (answer,) = simian_why.json(name)
    assert answer["allowed"]
    run(answer["never"])
    (answer,) = simian_why.json(name)
    assert "opt-in" in denied_by(answer)


# The commands for AWS and toxiproxy


def target(platform: str, kind: str, group: str = "") -> Target:
    return Target(platform, kind, "arn:x", "i-1" if kind == "instance" else "web", "1234/eu-west-1", group, None, {})


INSTANCE = target("aws", "instance")
PROXY = target("toxiproxy", "proxy")
MEMBER = target("aws", "instance", "1234/eu-west-1/AutoScalingGroup/web")


def test_every_platform_has_a_command_for_an_opt_in_and_for_an_opt_out() -> None:
    commands = CommandBuilder(proxies=("shop-*",))
    opted_out = Fix("label", key=OPT_OUT, place=("instance", ""))
    no_opt_in = Fix("label", key=OPT_IN, value="enabled", place=("AutoScalingGroup", "web"))
    for subject, fix, command in (
        (INSTANCE, opted_out, f"aws ec2 delete-tags --region eu-west-1 --resources i-1 --tags Key={OPT_OUT}"),
        (MEMBER, no_opt_in, f"ResourceType=auto-scaling-group,Key={OPT_IN},Value=enabled,PropagateAtLaunch=false"),
        (PROXY, Fix("setting", key="platforms.toxiproxy.opt_in", value="web"), '["shop-*", "web"]'),
    ):
        (change,) = changes(subject, [Decision("opt-in", allowed=False, reason="denied", fix=fix)], commands)
        assert command in change.change
    tags = f"--tags Key={OPT_OUT},Value=true"
    assert never(INSTANCE, commands) == f"aws ec2 create-tags --region eu-west-1 --resources i-1 {tags}"
    assert '["shop-*", "!web"]' in never(PROXY, commands)


def test_aws_knows_the_parameters_of_the_printed_commands() -> None:
    import botocore.session
    from botocore import xform_name

    for subject, place in ((INSTANCE, ("instance", "i-1")), (MEMBER, ("AutoScalingGroup", "web"))):
        words = shlex.split(CommandBuilder().label(subject, place, "key", "value"))
        model = botocore.session.get_session().get_service_model(words[1])
        operations = {xform_name(name, "-"): model.operation_model(name) for name in model.operation_names}
        known = operations[words[2]].input_shape.members["Tags"].member.members
        assert {part.split("=")[0] for part in words[words.index("--tags") + 1].split(",")} <= set(known)


def test_a_command_for_an_embedded_platform_reaches_no_cluster_of_the_reader(
    capsys: pytest.CaptureFixture[str],
) -> None:
    set_destination(Destination(Path("/tmp/simian.yaml"), EMBEDDED, EMBEDDED))
    assert "--context simian-embedded " in never(target("kubernetes", "pod"), CommandBuilder())
    assert "--profile simian-embedded " in never(INSTANCE, CommandBuilder())
    assert simian("resume") == "simian resume -c /tmp/simian.yaml"
    remedy(never(INSTANCE, CommandBuilder()), "", 2)
    assert capsys.readouterr().out.startswith(
        "    # to run this command on a real account, change the --profile value:\n    aws --profile"
    )


@pytest.mark.slow
def test_a_service_that_cannot_be_slowed_down_says_why_and_what_to_do(shop: Shop, simian_why: WhyCommand) -> None:
    proxy_pods = "proxy_pods: {sidecar: 'simian-army:1'}"
    shop.configure("{name: slow, use: latency, on: kubernetes, schedule: {every: 2h}, hold: 1m}", cluster=proxy_pods)
    shop.change("Service", "web", {"spec": {"sessionAffinity": "ClientIP", "internalTrafficPolicy": "Local"}})
    (answer,) = simian_why.json("service shop/web")
    assert denied_by(answer) == ["service-latency", "opt-in", "blast-radius"], "first what no label changes"
    assert [change["guard"] for change in answer["to_allow"]["changes"]] == denied_by(answer)
    text = " ".join(simian_why.text("service shop/web").split())
    assert (
        "spec.sessionAffinity is ClientIP: proxy pods hide client IPs, which would break session affinity; set this field"
        in text
    )
    assert "spec.internalTrafficPolicy is Local: nodes without a proxy pod would drop the Service's traffic" in text


@pytest.mark.slow
def test_a_workload_whose_pods_are_unknown_gets_an_answer_for_now_and_later(
    shop: Shop, simian_why: WhyCommand, monkeypatch: pytest.MonkeyPatch
) -> None:
    def reach(_: ScaleDown, fault: Fault) -> Selector:
        raise PlatformError(f"{fault.target}: its pods are unknown")

    monkeypatch.setattr(ScaleDown, "blast_radius", reach)
    shop.configure(monkey("sizes", "scale-down", hold="1m"))
    (answer,) = simian_why.json("deployment shop/web")
    assert denied_by(answer) == ["platform"]
    assert [run["allowed"] for run in answer["later"]] == [False] * 3
    assert "its pods are unknown" in simian_why.text("deployment shop/web")


@pytest.mark.slow
def test_failing_workload_gets_its_own_cause_and_command(tmp_path: Path) -> None:
    with open_large_fleet(tmp_path, 20) as fleet:
        brief = fleet.terminal("why", "payments/api").stdout
        verbose = fleet.terminal("why", "payments/api", "--verbose").stdout

    assert f"simian analyse {fleet.runs['payments/api']} --cause 'no room'" in brief
    assert "quorum" not in brief
    assert "DENIED   quorum" in verbose


@pytest.mark.slow
def test_paused_fleet_promises_no_run(tmp_path: Path) -> None:
    commands = [("why", HEALTHY), ("why", "media"), ("plan",)]
    promise = re.compile(r"next runs?:|09:00-14:50 UTC; next")
    with open_large_fleet(tmp_path, 20) as fleet:
        running = [fleet.terminal(*words).stdout for words in commands]
        fleet.configure(is_paused=True)
        paused = [fleet.terminal(*words).stdout for words in commands]

    assert [bool(promise.search(screen)) for screen in running] == [True] * 3
    assert [screen for screen in paused if promise.search(screen) or "paused" not in screen] == []


@pytest.mark.slow
def test_last_fault_names_the_person_and_the_reason(shop: Shop) -> None:
    run_simian("once", "pods", "--reason", "OPS-43", cwd=shop.folder)
    (last,) = (line for line in run_simian("why", "shop/web", cwd=shop.folder).stdout.splitlines() if "Last" in line)
    assert "(OPS-43)" in last
    assert "monkey pods" not in last


@pytest.mark.slow
def test_denial_that_monkeys_share_is_explained_once(shop: Shop) -> None:
    shop.configure(EVICT_PODS, monkey("rehearsal", "pod-evict", dry_run="true"))
    printed = run_simian("why", "shop/search", cwd=shop.folder).stdout
    assert printed.count("no simian-army/chaos label") == 1
    assert printed.count("label deployment search") == 1
    assert "set `dry_run: false` on monkey rehearsal" in printed


@pytest.mark.slow
def test_each_limit_is_named_once(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-evict", budget="{cooldown: 2h}"), budget="cooldown: 1h, max_percent: 100")
    run_simian("once", "pods", cwd=shop.folder)
    named = re.findall(r"\([^()]*cooldown\)", run_simian("why", "shop/web", cwd=shop.folder).stdout)
    assert named == ["(see safety.budget.cooldown)", "(see monkeys[].budget.cooldown)"]
