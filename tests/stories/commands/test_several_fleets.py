"""Commands for several fleets handle each one in parallel; other commands reject a repeated ``-c``."""

import json
import threading

import pytest

from simian_army.cli import halt as halt_command
from simian_army.cli.commands import COMMANDS
from simian_army.cli.common.config_option import FOR_SEVERAL_FLEETS
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.printed_commands import simian as printed
from simian_army.terminal import fleets
from tests.stories.shop import CORDON_NODES, KEY, run_monkey
from tools.command import run_simian


@pytest.fixture
def simian(shop):
    """Run a command line next to two fleets: simian.yaml, and us.yaml with its own ledger."""
    other = shop.config.read_text().replace("fleet: test", "fleet: us\nledger: sqlite:///us.db")
    (shop.folder / "us.yaml").write_text(other)
    (shop.folder / "broken.yaml").write_text("fleet: [")
    return lambda line: run_simian(*line.split(), cwd=shop.folder)


def halts(simian):
    return [json.loads(simian(f"status --json -c {file}").stdout)["halt"] for file in ("simian.yaml", "us.yaml")]


def documents(done):
    return {each["config_file"]: each for each in map(json.loads, done.stdout.splitlines())}


@pytest.mark.parametrize(
    "line",
    ["halt -c simian.yaml -c us.yaml", "-c simian.yaml halt --config=us.yaml", "-c simian.yaml -c us.yaml halt"],
)
def test_halt_stops_every_fleet(shop, simian, line):
    done = simian(f"{line} --reason incident")
    assert done.returncode == 0
    assert halts(simian) == ["incident", "incident"]
    for file in ("simian.yaml", "us.yaml"):
        assert f"-c {shop.folder / file}" in done.stdout


@pytest.mark.slow
@pytest.mark.parametrize("bad", ["broken.yaml", "missing.yaml"])
def test_bad_file_does_not_prevent_other_halts(simian, bad):
    done = simian(f"halt -c {bad} -c simian.yaml -c us.yaml --reason incident --json")
    assert done.returncode == 2
    assert halts(simian) == ["incident", "incident"]
    outcomes = {file: "error" in each for file, each in documents(done).items()}
    assert outcomes == {bad: True, "simian.yaml": False, "us.yaml": False}
    assert bad in done.stderr.splitlines()[-1]


@pytest.mark.slow
def test_hanging_fleet_does_not_delay_other_halts(shop, simian, monkeypatch):
    halt_fleet = halt_command.halt_fleet
    other_is_halted = threading.Event()

    def hang_in_first_fleet(loaded, *args, **options):
        if loaded.settings.fleet == "test":
            assert other_is_halted.wait(30)
            raise LedgerError(printed("status"))
        halted = halt_fleet(loaded, *args, **options)
        other_is_halted.set()
        return halted

    monkeypatch.setattr(halt_command, "halt_fleet", hang_in_first_fleet)
    done = simian("halt -c simian.yaml -c us.yaml --reason incident --json")
    assert (done.returncode, halts(simian)) == (1, [None, "incident"])
    assert documents(done)["simian.yaml"]["error"] == f"simian status -c {shop.config}"


@pytest.mark.slow
def test_revert_continues_after_a_bad_file(shop, simian):
    with shop.app() as app:
        assert run_monkey(app, "nodes").taken
    done = simian("revert --all -c broken.yaml -c simian.yaml -c us.yaml --json")
    assert (done.returncode, shop.cordoned()) == (2, [])
    held = {file: each.get("held") for file, each in documents(done).items()}
    assert held == {"broken.yaml": None, "simian.yaml": 0, "us.yaml": 0}


@pytest.mark.slow
def test_revert_finds_the_fleet_of_a_run(shop, simian):
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
    assert (simian(f"revert {run} -c simian.yaml -c us.yaml").returncode, shop.cordoned()) == (0, [])
    assert simian("revert nosuchrun -c simian.yaml -c us.yaml").returncode == 2


@pytest.mark.slow
def test_other_commands_reject_several_files(shop, simian):
    lines = [f"-c simian.yaml -c us.yaml {name}" for name in COMMANDS if name not in FOR_SEVERAL_FLEETS]
    lines += ["once pods -c simian.yaml -c us.yaml", "-c simian.yaml plan -c us.yaml"]
    lines += ["audit -c simian.yaml verify -c us.yaml", "audit verify -c simian.yaml -c us.yaml"]
    for line in lines:
        done = simian(line)
        assert (done.returncode, "simian.yaml, us.yaml" in done.stderr) == (2, True), line
    assert not shop.writes()


def test_same_file_twice_counts_once(shop, simian):
    assert simian(f"-c simian.yaml audit -c {shop.config}").returncode == 0


@pytest.fixture
def folder(shop, simian):
    """A folder with the fleets eu and us, next to files that are not configurations."""
    folder = shop.folder / "fleets"
    folder.mkdir()
    for name, suffix in (("eu", "yaml"), ("us", "yml")):
        text = shop.config.read_text().replace("fleet: test", f"fleet: {name}\nledger: sqlite:///{name}.db")
        (folder / f"{name}.{suffix}").write_text(text)
    (folder / ".hidden.yaml").write_text("[")
    (folder / "eu.key").write_text("[")
    return folder


@pytest.mark.slow
@pytest.mark.parametrize("command", ["status", "halt", "revert --all", "resume --reason over", "coverage"])
def test_each_file_of_a_folder_gets_one_line(simian, folder, command):
    (folder / "bad.yaml").write_text("fleet: [")
    done = simian(f"{command} -c fleets")
    named = [line.split(":")[0] for line in done.stdout.splitlines() if line.startswith("fleets/")]
    assert (done.returncode, sorted(named)) == (2, ["fleets/bad.yaml", "fleets/eu.yaml", "fleets/us.yml"])
    assert done.stderr.split()[-1] == "fleets/bad.yaml"


@pytest.mark.slow
@pytest.mark.parametrize("command", ["status", "halt", "revert --all", "resume --reason over", "coverage"])
def test_every_command_accepts_a_shell_glob(simian, folder, command):
    done = simian(f"{command} -c fleets/eu.yaml fleets/us.yml --json")
    assert (done.returncode, sorted(documents(done))) == (0, ["fleets/eu.yaml", "fleets/us.yml"])


@pytest.mark.slow
@pytest.mark.parametrize(
    "line",
    [
        "halt -c simian.yaml us.yaml --reason incident",
        "halt --reason incident --config simian.yaml us.yaml",
        "-c simian.yaml us.yaml halt --reason incident",
        "halt -c [su]*.yaml --reason incident",  # quoted, so the shell has not expanded it
        "halt --config=[su]*.yaml --reason incident",
    ],
)
def test_glob_halts_every_fleet(simian, line):
    assert (simian(line).returncode, halts(simian)) == (0, ["incident", "incident"])


@pytest.mark.slow
def test_glob_without_matches_is_an_error(simian):
    assert simian("halt -c us.yaml eu-*.yaml --reason incident").returncode == 2
    assert halts(simian) == [None, "incident"]


@pytest.mark.slow
def test_glob_that_matches_a_key_does_not_print_it(simian, folder):
    (folder / "eu.key").write_text(f"{KEY}\n")
    done = simian("halt -c fleets/eu.key fleets/eu.yaml --reason incident")
    assert (done.returncode, KEY in done.stdout + done.stderr) == (2, False)


@pytest.mark.slow
@pytest.mark.parametrize("files", ["simian.yaml", "simian.yaml us.yaml"])
def test_run_may_follow_the_files(shop, simian, files):
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
    (shop.folder / run).mkdir()  # such as a folder of logs
    assert (simian(f"revert -c {files} {run}").returncode, shop.cordoned()) == (0, [])


@pytest.mark.slow
def test_suffix_in_upper_case_is_not_skipped(simian, folder):
    (folder / "us.yml").rename(folder / "us.YAML")
    assert sorted(documents(simian("halt -c fleets --json"))) == ["fleets/eu.yaml", "fleets/us.YAML"]


@pytest.mark.slow
def test_folder_is_halted_and_resumed_without_notifier_secrets(simian, folder):
    with (folder / "eu.yaml").open("a") as file:
        file.write("notices: [{use: apprise, with: {urls: ['${env:UNSET_SLACK_URL}']}}]\n")

    def reasons():
        return {each["fleet"]: each["halt"] for each in documents(simian("status --json -c fleets")).values()}

    assert simian("halt -c fleets --reason incident").returncode == 0
    assert reasons() == {"eu": "incident", "us": "incident"}
    assert simian("resume -c fleets --reason over").returncode == 0
    assert reasons() == {"eu": None, "us": None}


@pytest.mark.slow
def test_coverage_adds_up_fleets_and_names_those_it_cannot_read(shop, simian, folder):
    (folder / "away.yaml").write_text(shop.config.read_text() + "ledger: sqlite:///missing/simian.db\n")
    done = simian("coverage -c fleets --output all.md")
    assert (done.returncode, "0 of 2 opted-in workloads" in done.stdout.splitlines()[-1]) == (1, True)
    assert "away.yaml" in (shop.folder / "all.md").read_text()
    (folder / "away.yaml").unlink()
    assert [each["opted_in"] for each in documents(simian("coverage -c fleets --json")).values()] == [2, 2]
    assert [simian(f"coverage -c fleets {option}").returncode for option in ("--fail-under 1", "-n typo")] == [1, 2]


@pytest.mark.slow
def test_empty_folder_is_an_error(shop, simian):
    (shop.folder / "empty").mkdir()
    assert simian("halt -c empty -c us.yaml --reason incident").returncode == 2
    assert halts(simian) == [None, "incident"]


@pytest.mark.slow
def test_fleets_that_never_answer_time_out(shop, simian, monkeypatch):
    release = threading.Event()
    monkeypatch.setattr(halt_command, "read_config_for_revert", lambda _file: release.wait(30))
    monkeypatch.setattr(fleets, "KEEP_ORDER", 0.01)
    monkeypatch.setattr(fleets, "TIMEOUT", 0.02)
    done = simian("halt -c simian.yaml -c us.yaml --json")
    release.set()
    assert (done.returncode, [each["exit_code"] for each in documents(done).values()]) == (1, [1, 1])


@pytest.mark.slow
def test_unreachable_cluster_fails_only_the_status_of_several_fleets(shop, simian):
    with shop.refusing("GET", code=503):
        assert simian("status").returncode == 0
        assert simian("status -c simian.yaml -c us.yaml").returncode == 1


@pytest.mark.slow
def test_environment_names_the_configuration(shop, simian):
    (shop.folder / "us.yaml").rename(shop.folder / "u s.yaml")

    def fleet(*words):
        return json.loads(run_simian(*words, "--json", cwd=shop.folder, SIMIAN_CONFIG="u s.yaml").stdout)["fleet"]

    assert (fleet("status"), fleet("plan")) == ("us", "us")
    assert fleet("status", "-c", "simian.yaml") == fleet("-c", "simian.yaml", "status") == "test"


# An agent in the cluster, with a ledger on its own volume


@pytest.fixture
def laptop(shop):
    """Run a command line with a ledger and a halt file that the agent does not see."""
    own = "{namespace: shop}"
    shop.configure(CORDON_NODES, more=f"leader: {own}\nhalt: {own}\nwatchdog: {own}")
    spec = {"acquireTime": "2026-11-23T12:00:00.000000Z"}  # released, so the agent need not wait for it
    metadata = {"name": "simian-army-test", "namespace": "shop"}
    shop.create({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec})
    folder = shop.folder / "laptop"
    folder.mkdir()

    def run(line, old="", new=""):
        text = shop.config.read_text().replace(f"leader: {own}\n", "")
        (folder / "simian.yaml").write_text(text.replace(old, new))
        return run_simian(*line.split(), cwd=folder)

    return run


@pytest.mark.slow
def test_halt_reaches_an_agent_with_its_own_ledger(shop, laptop):
    with shop.app() as app:
        assert laptop("halt --reason incident").returncode == 0
        assert app.engine_context.halts.read_now().halt.reason == "incident"
        status = json.loads(laptop("status --json").stdout)
        assert (status["halt"], "agent_with_other_ledger" in status) == ("incident", True)
        assert laptop("resume --reason over").returncode == 0
        assert app.engine_context.halts.read_now().halt is None


@pytest.mark.slow
def test_coverage_does_not_use_an_empty_ledger_in_place_of_the_agents(shop, laptop):
    with shop.app():
        done = laptop("coverage --json")
    assert (done.returncode, done.stdout, "ledger" in done.stderr) == (1, "", True)


@pytest.mark.slow
def test_status_ignores_a_halt_that_the_agent_cannot_see(shop, laptop):
    with shop.app():
        laptop("halt --reason incident")
        shop.annotate("ConfigMap", "simian-army-halt", "simian-army/halt", None)
        assert json.loads(laptop("status --json").stdout)["halt"] is None


@pytest.mark.slow
@pytest.mark.parametrize("options", ["", "--json"])
def test_halt_fails_if_it_cannot_reach_that_agent(shop, laptop, options):
    with shop.app() as app:
        with shop.refusing("configmaps"):
            assert laptop(f"halt {options}").returncode == 1
        assert laptop(f"halt {options}", "cluster_uid: ", "cluster_uid: 0").returncode == 1
        assert app.engine_context.halts.read_now().halt is None


@pytest.mark.slow
def test_revert_needs_the_key_and_records_of_that_agent(shop, laptop):
    with shop.app(watchdog=True) as app:
        shop.start_watchdog()
        assert run_monkey(app, "nodes").taken
        assert laptop("revert --all", f"key: {KEY}", f"key: x{KEY}\nledger: sqlite:///other.db").returncode == 1
        assert shop.cordoned() == ["node-a"]
        assert laptop("revert --all").returncode == 0
        assert shop.cordoned() == []
        assert laptop("revert --all", "watchdog: {namespace: shop}", "").returncode == 1


@pytest.mark.slow
def test_each_fleet_has_its_own_owner_labels(shop, simian):
    shop.change("Deployment", "web", {"metadata": {"labels": {"team": "by-team", "squad": "by-squad"}}})
    for file, label in (("simian.yaml", "team"), ("us.yaml", "squad")):
        with (shop.folder / file).open("a") as config:
            config.write(f"\nowner_labels: [{label}]\n")

    shown = simian("coverage -c simian.yaml -c us.yaml --json").stdout
    assert "by-team" in shown
    assert "by-squad" in shown
