"""Results and ``simian why`` name ignored annotations, and a dry run shows how it read the parameters."""

import json

import pytest

from simian_army.core.model.entities import Fault
from simian_army.core.model.params import describe_params
from simian_army.core.plugins.discovery import pick
from simian_army.core.util.values import replace
from simian_army.engine.model import CheckedFault
from simian_army.engine.notes import add_notes
from simian_army.results.runs.run_results import result_of
from tests.stories.shop import EVICT_PODS, events, finish, monkey, run_monkey
from tools.command import run_simian

pytestmark = pytest.mark.slow

WEB = "shop/Deployment/web"


def simian(shop, command):
    return run_simian(*command.split(), cwd=shop.folder)


def test_why_names_ignored_annotations(shop):
    shop.annotate("Deployment", "web", "simian-army/timeout", "300")
    shop.annotate("Deployment", "web", "simian-army/tolerence", "5s")
    printed = simian(shop, "why shop/web").stdout
    assert "simian-army/timeout must be a duration" in printed
    assert "rename it to simian-army/tolerance" in printed
    first, *_ = simian(shop, "why shop/web --json").stdout.splitlines()
    assert len(json.loads(first)["ignored_annotations"]) == 2
    assert "simian-army/timeout" not in simian(shop, "why shop/checkout").stdout


def test_result_names_ignored_annotations(shop):
    shop.configure(EVICT_PODS)
    shop.annotate("Deployment", "web", "simian-army/timeout", "half a second")
    with shop.app() as app:
        run = run_monkey(app, "pods", only=WEB).run.id
        finish(app)
        found = result_of(events(app, run=run))
    (note,) = found.explanation.notes
    assert found.kind == "passed"
    assert note.startswith("shop/web: the annotation simian-army/timeout must be a duration")


@pytest.mark.parametrize("namespace", ["", "bank"], ids=["operator", "another tenant's game day"])
def test_measured_callers_annotations_are_named_only_to_those_who_may_know(shop, namespace):
    shop.configure(monkey("pods", "pod-evict", callers="true", select="{labels: app=web}"))
    shop.annotate("Deployment", "checkout", "simian-army/dependencies", "web")
    shop.label("Deployment", "checkout", "simian-army/tolerance", "5s")
    with shop.app() as app:
        pods = app.monkeys_by_name["pods"]
        checked = CheckedFault(Fault("pod-evict", pods.search()[0][0]), (), taken=True)
        notes = add_notes(app.engine.context, replace(pods, only_in=namespace), checked).notes
    assert [note.partition(":")[0] for note in notes] == ([] if namespace else ["shop/checkout"])


@pytest.mark.parametrize(
    ("command", "shown"),
    [
        ("pod-delete shop/web --set grace=1m", "pod-delete would run with grace=60 s."),
        ("scale-down shop/web --set to=3 --hold 1.5m", "scale-down would run for 1 min 30 s, with to=3."),
    ],
)
def test_dry_run_shows_the_parameters(shop, command, shown):
    assert shown in simian(shop, f"inject {command} --dry-run --no-measure").stdout
    assert shown in simian(shop, f"inject {command} --dry-run --no-measure --json").stdout


def test_dry_run_of_a_game_day_shows_the_parameters(shop):
    (shop.folder / "day.yaml").write_text(
        "name: a day\nsteps: [{fault: pod-delete, target: shop/web, params: {grace: 5}}]"
    )
    done = simian(shop, "gameday day.yaml --dry-run")
    assert "grace=5 s" in done.stdout + done.stderr


def test_parameters_have_units_and_defaults_but_no_secrets():
    assert describe_params(pick("fault", "packet-latency").options.params, {"latency": 2}).startswith("latency=2 ms")
    assert "latency=200 ms" in describe_params(pick("fault", "instance-latency").options.params, {})
    secret = describe_params(pick("fault", "secret-fault").options.params, {"key": "a", "value": "hunter2"})
    assert secret == "key=a, value=(hidden)"
