"""``simian init --context`` or ``--aws-region`` writes a configuration that needs no editing."""

import re
import shlex
from itertools import islice, product
from zoneinfo import ZoneInfo

import pytest

from simian_army.app.context import read_config
from simian_army.app.limits import working_week
from simian_army.app.monkeys import schedule_of
from simian_army.embedded.aws import REGION, CloudServer
from simian_army.embedded.demo_cloud import demo_cloud
from simian_army.scheduler.fire_times import upcoming
from tests.docs.guides import name_contexts
from tests.platforms.aws.world import HOME, World
from tests.stories.shop import DONE, NOON, OPT_IN, REFUSED, workload
from tools.command import run_simian


@pytest.fixture
def folder(shop):
    name_contexts(shop.folder, {"staging": shop})
    (shop.folder / "new").mkdir()
    return shop.folder / "new"


@pytest.mark.parametrize("context", ["staging", "123", "no", "arn:aws:eks:eu-west-1:1:cluster/shop", "it's #1: ours"])
def test_context_and_uid_are_filled_in(shop, folder, context):
    name_contexts(shop.folder, {context: shop})
    assert run_simian("init", "--context", context, cwd=folder).returncode == 0
    settings = read_config(folder / "simian.yaml").settings
    cluster = settings.platforms.kubernetes
    uid = shop.get("Namespace", "kube-system")["metadata"]["uid"]
    assert (cluster.context, cluster.cluster_uid, shop.writes()) == (context, uid, [])


def test_git_ignores_the_key_and_the_ledger(folder):
    (folder / ".gitignore").write_text("build")  # without a final line break
    run_simian("init", cwd=folder)
    run_simian("init", "--context", "staging", cwd=folder)
    run_simian("halt", "--reason", "a trial", cwd=folder)
    run_simian("resume", "--reason", "a trial", cwd=folder)
    patterns = (folder / ".gitignore").read_text().splitlines()
    assert patterns == ["build", "simian.key*", "simian.db*"]
    assert (folder / "simian.db").exists()
    unignored = {file.name for file in folder.iterdir() if not any(map(file.match, patterns))}
    assert unignored == {".gitignore", "simian.yaml"}


def test_only_faults_by_hand_are_live_at_first(folder):
    run_simian("init", "--context", "staging", cwd=folder)
    settings = read_config(folder / "simian.yaml").settings
    assert (settings.dry_run, settings.is_dry_run("pods")) == (False, True)
    assert settings.safety.waivable == ("cooldown", "hours")


def test_plain_init_is_a_dry_run_and_lists_the_contexts(shop, folder):
    name_contexts(shop.folder, {"staging": shop, "it's ours": shop})
    printed = run_simian("init", cwd=folder).stdout
    assert [command[1:4] for command in suggested_commands(printed, "")] == [
        ["init", "--context", "it's ours"],
        ["init", "--context", "staging"],
    ]
    assert read_config(folder / "simian.yaml").settings.dry_run


@pytest.mark.parametrize("kubeconfig", ["missing", "broken"])
def test_plain_init_needs_no_kubeconfig(folder, kubeconfig):
    (folder / "broken").write_text("contexts: [")
    done = run_simian("init", cwd=folder, KUBECONFIG=str(folder / kubeconfig))
    assert (done.returncode, "KUBECONFIG" in done.stdout) == (0, True)


def test_placeholder_is_replaced_but_not_its_key(folder):
    run_simian("init", cwd=folder)
    key = (folder / "simian.key").read_text()
    assert run_simian("init", "--context", "staging", cwd=folder).returncode == 0
    assert read_config(folder / "simian.yaml").settings.platforms.kubernetes.context == "staging"
    assert (folder / "simian.key").read_text() == key


@pytest.mark.parametrize(
    ("options", "edit", "context"),
    [([], "# my note\n", "staging"), (["--context", "staging"], "", "staging"), ([], "", "typo")],
    ids=["edited", "filled in", "unknown context"],
)
def test_refused_init_changes_no_file(folder, options, edit, context):
    run_simian("init", *options, cwd=folder)
    config = folder / "simian.yaml"
    config.write_text(config.read_text() + edit)
    before = {file: file.read_text() for file in folder.iterdir()}
    assert run_simian("init", "--context", context, "--live", cwd=folder).returncode == 2
    assert {file: file.read_text() for file in folder.iterdir()} == before


def test_live_configuration_passes_the_check(folder):
    assert run_simian("init", "--context", "staging", "--live", cwd=folder).returncode == 0
    assert read_config(folder / "simian.yaml").settings.is_dry_run("pods") is False
    checked = run_simian("check", cwd=folder)
    assert checked.returncode == 0, checked


def suggested_commands(printed, name):
    printed = printed.replace("\\\n", "").replace("NAMESPACE", "shop").replace("NAME", name)
    return [shlex.split(line) for line in re.findall(r"^ +((?:\S*simian|kubectl|aws) .*)", printed, re.MULTILINE)]


@pytest.mark.slow
def test_the_one_next_step_leads_to_the_first_fault(shop, folder):
    shop.create(workload("Deployment", "api", {}, replicas=3))
    printed = run_simian("init", "--context", "staging", cwd=folder).stdout
    (inject,) = suggested_commands(printed, "api")

    denied = run_simian(*inject[1:], "--dry-run", cwd=folder)
    opt_in, *_, rerun = suggested_commands(denied.stdout, "api")
    assert opt_in[:3] == ["kubectl", "--context", "staging"]
    assert f"{OPT_IN}=enabled" in opt_in
    shop.label("Deployment", "api", OPT_IN, "enabled")
    assert run_simian(*rerun[1:], cwd=folder).returncode == DONE


@pytest.mark.slow
@pytest.mark.parametrize(("options", "mode"), [([], "dry run for pods"), (["--live"], "live for pods")])
def test_check_says_which_monkeys_are_live(folder, options, mode):
    run_simian("init", "--context", "staging", *options, cwd=folder)
    assert mode in run_simian("check", cwd=folder, COLUMNS="200").stdout


def init_with_latency(folder):
    run_simian("init", "--context", "staging", "--live", cwd=folder)
    config = folder / "simian.yaml"
    (commented,) = re.findall(r"  # - name: slow\n(?:  #   .*\n)+", config.read_text())
    text = config.read_text().replace(commented, re.sub(r"(?m)^  # ", "  ", commented))
    config.write_text(text.replace("# proxy_pods:", "proxy_pods:"))
    return config


@pytest.mark.slow
def test_cooldowns_of_the_example_monkeys_do_not_overlap(folder):
    config = init_with_latency(folder)
    settings = read_config(config).settings
    times = {}
    for monkey in settings.monkeys:
        schedule = schedule_of(monkey.schedule, working_week(settings))
        times[monkey.use] = list(islice(upcoming(schedule, NOON, ZoneInfo(settings.timezone), "seed"), 50))
    closest = min(abs(eviction - delay) for eviction, delay in product(times["chaos"], times["latency"]))
    assert closest > settings.safety.budget.cooldown


@pytest.mark.slow
def test_latency_monkey_only_needs_uncommenting(folder):
    config = init_with_latency(folder)
    assert [monkey.use for monkey in read_config(config).settings.monkeys] == ["chaos", "conformity", "latency"]
    checked = run_simian("check", cwd=folder)
    assert checked.returncode == 0, checked


@pytest.fixture
def aws(monkeypatch):
    with CloudServer() as server:
        demo_cloud(server.url)
        monkeypatch.setenv("AWS_ENDPOINT_URL", server.url)
        yield World(server)


@pytest.mark.slow
def test_aws_configuration_passes_the_check_and_its_tag_opts_in(aws, folder):
    groups = aws.api("autoscaling", REGION)
    groups.create_auto_scaling_group(
        AutoScalingGroupName="api",
        MinSize=1,
        MaxSize=3,
        DesiredCapacity=3,
        AvailabilityZones=[f"{REGION}a"],
        LaunchTemplate={"LaunchTemplateName": "web"},
    )
    printed = run_simian("init", "--aws-region", REGION, "--live", cwd=folder).stdout
    config = folder / "simian.yaml"
    platforms = read_config(config).settings.platforms
    assert (platforms.aws.accounts, platforms.kubernetes, aws.writes()) == ((HOME,), None, [])

    (opt_in,) = suggested_commands(printed, "api")
    for command in ("check", "conform", "plan"):
        done = run_simian(command, cwd=folder)
        assert done.returncode == 0, done

    config.write_text(re.sub(r"(?s)  blackouts:.*?(?=  budget:)", "", config.read_text()))  # pass at any hour
    (group,) = groups.describe_auto_scaling_groups(AutoScalingGroupNames=["api"])["AutoScalingGroups"]
    once = ["once", "instances", "--target", group["Instances"][0]["InstanceId"], "--dry-run"]
    assert run_simian(*once, cwd=folder).returncode == REFUSED
    tag = dict(field.split("=") for field in opt_in[-1].split(","))
    groups.create_or_update_tags(Tags=[{**tag, "PropagateAtLaunch": False}])
    assert run_simian(*once, cwd=folder).returncode == DONE


@pytest.mark.slow
@pytest.mark.usefixtures("aws")
def test_cluster_and_account_share_a_configuration(folder):
    run_simian("init", "--context", "staging", "--aws-region", REGION, "--live", cwd=folder)
    monkeys = read_config(folder / "simian.yaml").settings.monkeys
    assert [monkey.on for monkey in monkeys] == ["kubernetes", "kubernetes", "aws", "aws"]
    checked = run_simian("check", cwd=folder)
    assert checked.returncode == 0, checked


@pytest.mark.slow
@pytest.mark.usefixtures("aws")
def test_missing_aws_credentials_write_nothing(folder, monkeypatch):
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    done = run_simian("init", "--aws-region", REGION, cwd=folder)
    assert (done.returncode, "AWS_PROFILE" in done.stderr, list(folder.iterdir())) == (2, True, [])


@pytest.mark.slow
@pytest.mark.usefixtures("aws")
def test_unknown_aws_profile_writes_nothing(folder):
    done = run_simian("init", "--aws-region", REGION, cwd=folder, AWS_PROFILE="typo")
    assert (done.returncode, "typo" in done.stderr, list(folder.iterdir())) == (2, True, [])


@pytest.mark.slow
def test_scheduled_tests_only_need_uncommenting(folder):
    run_simian("init", "--context", "staging", cwd=folder)
    config = folder / "simian.yaml"
    config.write_text(config.read_text().replace("# - {name: tests", "- {name: tests"))
    settings = read_config(config).settings
    assert [monkey.use for monkey in settings.monkeys] == ["chaos", "conformity", "resilience"]
    assert settings.is_dry_run("tests")


@pytest.mark.parametrize(
    "options",
    [
        ["--live"],
        ["--context", ""],
        ["--context", "a\nb"],
        ["--context", "typo"],
        ["--live", "--key-secret", "a/b"],
        ["--aws-region", ""],
        ["--aws-region", "europe"],
        ["--aws-region", "eu-west-1", "--key-secret", "a/b"],
    ],
)
def test_bad_options_write_nothing(folder, options):
    assert (run_simian("init", *options, cwd=folder).returncode, list(folder.iterdir())) == (2, [])


@pytest.mark.parametrize("status", [403, 404, 500])
def test_unreadable_uid_writes_nothing(shop, folder, status):
    with shop.refusing("GET", "/namespaces/kube-system", code=status):
        done = run_simian("init", "--context", "staging", cwd=folder)
    assert (bool(done.returncode), done.stderr.startswith("simian: "), list(folder.iterdir())) == (True, True, [])
