"""What an operator may inject, probe, retest and read, and when a name counts as verified."""

import json
from datetime import timedelta

import pytest

from simian_army.actions.check.by_hand import bypassed_limits
from simian_army.app.context import read_config, read_config_for_revert
from simian_army.core.events.event import BY_INJECT
from simian_army.core.model.entities import Fault
from simian_army.core.util.errors import ConfigError, Refused
from simian_army.platforms.kubernetes.platform import NO_EXEC
from simian_army.platforms.kubernetes.rights.operator_policy import find_policy_problem
from tests.console.visitor import visiting
from tests.stories.failures import DELETE_WEB, find_targets, record_failure
from tests.stories.operators.fleet import DENIAL, RESTRICTED, as_operator, policy, restrict
from tests.stories.shop import monkey, revert_all, run_monkey
from tools.command import run_simian

SECRET = "dummy-secret-value"
PROBES = """game_day_objects: {probes: {
  too-few: {workload: shop/search, ready: 99},
  errors: {prometheus: "http://127.0.0.1:1", query: 'errors{namespace="$namespace"}', max: 1}}}"""


def day_with(step="fault: pod-delete", probe="{workload: shop/web}"):
    return f"name: a day\nsteps:\n- {{{step}, target: shop/web}}\nsteady_state:\n- {probe}\n"


@pytest.mark.parametrize(
    ("code", "message", "is_in_force"),
    [
        (422, DENIAL, True),
        (404, 'pods "policy-check" not found', False),
        (403, 'pods "policy-check" is forbidden: User "agent" cannot create resource "pods/exec"', False),
        (422, "ValidatingAdmissionPolicy 'other' with binding 'other' denied request: no exec here", False),
    ],
    ids=["our policy", "no policy", "RBAC", "another policy"],
)
def test_only_our_own_denial_shows_the_policy(shop, code, message, is_in_force):
    with policy(shop, code, message):
        assert (find_policy_problem() == "") is is_in_force


@pytest.mark.slow
def test_check_fails_without_the_policy(shop):
    restrict(shop)
    with policy(shop):
        assert run_simian("check", cwd=shop.folder).returncode == 0
    with policy(shop, 404, "not found"):
        assert run_simian("check", cwd=shop.folder).returncode == 1


@pytest.mark.parametrize("safety", ["", "by_hand: {max_hold: 5m}"])
def test_restricted_fleet_must_list_its_faults_but_can_still_halt(shop, safety):
    shop.configure(safety=safety, more=RESTRICTED)
    with pytest.raises(ConfigError) as error:
        read_config(shop.config)
    assert [mistake.path for mistake in error.value.mistakes] == ["operators.restricted"]
    assert read_config_for_revert(shop.config)[0].settings.fleet == "test"


def test_restricted_fleet_prints_no_role_that_a_rollback_would_leave(shop):
    restrict(shop)
    done = run_simian("rbac", "--operators", "sre", cwd=shop.folder)
    assert (done.returncode, done.stdout) == (2, "")


@pytest.mark.parametrize(
    ("day", "place"),
    [
        (day_with("fault: pod-delete, use: latency"), ":3 steps[0].use"),
        (day_with("monkey: slow, restart_callers: true"), ":3 steps[0].restart_callers"),
        (day_with("fault: dns-fault, params: {to: other.example}"), ":3 steps[0].params.to"),
        (day_with("fault: config-fault, params: {key: a, value: b}"), ":3 steps[0].params.value"),
        (day_with("fault: zone-outage, params: {max_percent: 100}"), ":3 steps[0].params.max_percent"),
        (day_with(probe="{http: 'http://127.0.0.1:1'}"), ":5 steady_state[0].http"),
        (day_with(probe="{workload: shop/web, ca: secret.txt}"), ":5 steady_state[0].ca"),
        (day_with(probe="{workload: shop/web, within: '${env:KUBECONFIG}'}"), ":5 steady_state[0].within"),
        (day_with(probe="unknown"), ":5 steady_state[0]"),
        (day_with(probe="errors"), ":5 steady_state[0]"),
    ],
)
def test_game_day_is_refused_with_the_line_and_key(shop, day, place):
    restrict(shop, monkey("slow", "service-latency"), more=PROBES)
    done = as_operator(shop, "ada", "gameday", "day.yaml", "--dry-run", day=day)
    assert done.returncode == 2
    assert f"day.yaml{place}" in done.stderr


def test_higher_limit_is_refused_with_the_advice_to_use_a_monkey(shop):
    restrict(shop, by_hand="faults: [zone-outage]")
    done = as_operator(shop, "ada", "inject", "zone-outage", "node-1", "--set", "max_percent=100")
    assert done.returncode == Refused.exit_code
    assert "configured monkey" in " ".join(done.stderr.split())


@pytest.mark.slow
def test_inject_offers_only_the_listed_faults_and_names_all_that_the_others_lack(shop):
    restrict(shop, by_hand="faults: [pod-delete]")
    rows = map(json.loads, as_operator(shop, "ada", "inject", "--json").stdout.splitlines())
    obstacles = {row["fault"]: row["obstacle"] for row in rows}
    assert [fault for fault, obstacle in obstacles.items() if not obstacle] == ["pod-delete"]
    assert "safety.by_hand.faults" in obstacles["exec"]
    assert NO_EXEC in obstacles["exec"]


@pytest.mark.slow
@pytest.mark.parametrize("probe", ["too-few", "{workload: shop/search, ready: 99}"])
def test_game_day_obeys_a_named_or_a_workload_probe(shop, probe):
    restrict(shop, more=PROBES)
    done = as_operator(shop, "ada", "gameday", "day.yaml", day=day_with(probe=probe))
    assert done.returncode == Refused.exit_code
    assert "shop/search" in done.stdout
    assert shop.writes() == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("started_by", "params", "listed", "code"),
    [
        ("images", {"image": "example.invalid/own:1"}, "[]", 0),
        (BY_INJECT, {}, "[pod-failure]", 0),
        (BY_INJECT, {}, "[]", Refused.exit_code),
        (BY_INJECT, {"image": "example.invalid/own:1"}, "[pod-failure]", Refused.exit_code),
        ("gameday", {"image": "example.invalid/own:1"}, "[pod-failure]", Refused.exit_code),
        ("gameday-chaos", {}, "[pod-failure]", Refused.exit_code),
    ],
    ids=["monkey", "by hand", "not listed", "image", "step's image", "step's use"],
)
def test_retest(shop, started_by, params, listed, code):
    restrict(shop, DELETE_WEB, monkey("images", "pod-failure"), by_hand=f"faults: {listed}")
    with shop.app() as app:
        fault = Fault("pod-failure", find_targets(app, "pod", "web-*")[0], params, hold=timedelta(minutes=1))
        run = record_failure(app, started_by, fault)
    assert as_operator(shop, "ada", "inject", "--retest", run, "--dry-run").returncode == code


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "kind"), [("config-fault", "ConfigMap"), ("secret-fault", "Secret")])
def test_no_output_shows_a_replaced_value_or_the_new_one(shop, fault, kind):
    encoded = "ZHVtbXktc2VjcmV0LXZhbHVl"
    labels = {"simian-army/chaos": "enabled", f"simian-army/chaos.{fault}": "enabled"}
    metadata = {"name": "settings", "namespace": "shop", "labels": labels}
    data = {"password": encoded if kind == "Secret" else SECRET}
    shop.create({"apiVersion": "v1", "kind": kind, "metadata": metadata, "data": data})
    value = f", value: {SECRET}-2" if kind == "Secret" else ""
    restrict(shop, monkey("settings", f"{fault}, params: {{key: password{value}}}", hold="1h"))

    def outputs(run):
        for words in (("audit",), ("status",), ("why", "configmap/settings"), ("plan",), ("coverage",)):
            for options in ((), ("--json",)):
                done = as_operator(shop, "ada", *words, *options)
                yield done.stdout + done.stderr
        for form in ("json", "html", "markdown"):
            for subject in ((run,), ("--since", "1d")):
                yield as_operator(shop, "ada", "report", *subject, "--format", form).stdout
        with visiting(shop) as visitor:
            yield from (visitor.get(page).html for page in ("/", "/history", "/monkeys", f"/report?run={run}"))

    with shop.app() as app:
        run = run_monkey(app, "settings").run.id
        during = "".join(outputs(run))
        revert_all(app)
    shown = during + "".join(outputs(run))
    assert run in shown
    assert SECRET not in shown
    assert encoded not in shown
    assert SECRET in json.dumps(run_simian("audit", "--json", cwd=shop.folder).stdout)


@pytest.mark.parametrize(("approval", "keys"), [("{}", ["monkeys[0].approval"]), ("{by: another-operator}", [])])
def test_check_warns_if_faults_by_hand_need_a_weaker_approval(shop, approval, keys):
    pods = monkey("pods", "pod-evict", approval="{by: another-operator}")
    restrict(shop, pods, by_hand=f"faults: [pod-evict], approval: {approval}")
    assert [key for key, _, _ in bypassed_limits(read_config(shop.config).settings)] == keys
