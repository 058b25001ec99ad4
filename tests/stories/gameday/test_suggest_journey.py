"""``simian suggest --journey`` writes a game day for a journey's missing cells, and prints all that it lacks."""

import re
import shlex

import pytest
import yaml

from simian_army.platforms.kubernetes.platform import Kubernetes
from tests.stories.operators.fleet import as_operator
from tests.stories.outage_store import OUTAGE_LABEL, open_store
from tests.stories.pooled_caller import PROXY_PODS
from tests.stories.shop import ALWAYS_BLACKOUT, DONE, FAILED, OPT_OUT, events, monkey, revert_all, run_monkey

pytestmark = pytest.mark.slow

GUIDE = {
    "budget": "at_least_one: true",
    "safety": f"waivable: [cooldown, hours]\n{ALWAYS_BLACKOUT}\nby_hand: {{faults: [pod-evict, scale-down]}}",
    "cluster": PROXY_PODS,
}
"""The cluster guide's settings, outside office hours."""

NEW_JOURNEY = {"outages": False, "optional": ["store/email"]}


@pytest.fixture
def store(shop, monkeypatch):
    with open_store(shop, monkeypatch) as store:
        store.configure(monkey("pods", "pod-delete"), journey=NEW_JOURNEY, **GUIDE)
        yield store


def steps_in(text):
    return [(step["fault"], step["target"].rpartition("/")[2]) for step in yaml.safe_load(text)["steps"]]


def commands_in(text, program):
    return [shlex.split(line)[1:] for line in text.splitlines() if re.match(rf"\s+\S*{program} ", line)]


def settings_in(text):
    return yaml.safe_load(re.search(r"Merge this.*\n((?:    .*\n)+)", text)[1])


def follow(store, text):
    """Merge the printed settings, and run the printed kubectl commands."""
    settings = yaml.safe_load(store.shop.config.read_text().replace(" on:", " 'on':"))
    for key, section in settings_in(text).items():
        for name, values in section.items():
            settings[key][name] |= values
    store.shop.config.write_text(yaml.safe_dump(settings))

    for words in commands_in(text, "kubectl"):
        labels = dict(word.split("=") for word in words if "=" in word)
        for kind, name in (word.split("/") for word in words if "/" in word and "=" not in word):
            store.change(name, {"metadata": {"labels": labels}}, kind)


def test_the_printed_changes_let_every_step_run(store):
    printed = store.run("suggest", "--journey", "order", "-o", "day.yaml").stdout
    day = (store.shop.folder / "day.yaml").read_text()
    assert steps_in(day) == [
        ("service-outage", "email"),
        ("service-outage", "payment"),
        ("service-latency", "email"),
        ("pod-evict", "basket"),
        ("pod-evict", "email"),
        ("pod-evict", "payment"),
    ]
    assert "restart_callers: true" in day
    assert len(commands_in(printed, "kubectl")) == 2

    follow(store, printed)
    run_the_day, _ = commands_in(printed, "simian")
    rehearsed = store.run(*run_the_day, "--dry-run")
    assert rehearsed.returncode == DONE, rehearsed.stdout
    with store.shop.app() as app:
        assert "restarted before and after the delay" in str([event.data for event in events(app)])
    again = store.run("suggest", "--journey", "order").stderr
    assert "kubectl" not in again
    assert "Merge" not in again


def test_labels_keep_the_existing_faults_enabled(store):
    follow(store, store.run("suggest", "--journey", "order", "-o", "day.yaml").stdout)
    labels = store.shop.get("Deployment", "payment")["metadata"]["labels"]
    faults = {key.removeprefix("simian-army/chaos.") for key in labels if key.startswith("simian-army/")}
    assert faults == {"service-outage", "pod-delete", "pod-evict", "scale-down"}


def test_it_continues_after_a_failure(store):
    store.configure(journey={"optional": ["store/payment"]}, budget="cooldown: 0s, at_least_one: true")
    store.label("payment")
    assert store.run("inject", "service-outage", "store/payment", "--hold", "1h").returncode == FAILED

    done = store.run("suggest", "--journey", "order")
    assert steps_in(done.stdout) == [("service-outage", "email"), ("pod-evict", "payment"), ("pod-evict", "email")]
    assert "pod-evict on store/basket" in done.stderr
    assert " analyse " in done.stderr


def test_step_that_left_its_cell_empty_comes_last(store):
    store.configure(monkey("down", "service-outage", hold="1h"), budget="cooldown: 0s, at_least_one: true")
    store.label("email")
    with store.shop.app() as app:
        assert run_monkey(app, "down").taken
        revert_all(app)
    assert steps_in(store.run("suggest", "--journey", "order").stdout)[-1] == ("service-outage", "email")


def test_steps_fit_into_the_budget(store):
    store.configure(budget="per_day: 1")
    done = store.run("suggest", "--journey", "order")
    assert steps_in(done.stdout) == [("service-outage", "email")]
    assert "per_day" in done.stderr


def test_without_steps_it_shows_the_table_and_writes_no_file(store):
    store.configure(budget="per_day: 0")
    done = store.run("suggest", "--journey", "order", "-o", "day.yaml")
    assert "required (declared)" in done.stdout
    assert not (store.shop.folder / "day.yaml").exists()


@pytest.mark.parametrize(("label", "value"), [(OPT_OUT, "true"), (OUTAGE_LABEL, "disabled")])
def test_owners_refusal_is_never_overridden(store, label, value):
    store.label("email", label, value)
    done = store.run("suggest", "--journey", "order")
    assert ("service-outage", "email") not in steps_in(done.stdout)
    assert "service-outage on store/email" in done.stderr


def test_operator_gets_values_for_the_chart(store, monkeypatch):
    monkeypatch.setenv("SIMIAN_NAMESPACE", "simian-army")
    granted = ("pod-delete", "pod-evict", "scale-down", "service-outage")
    monkeypatch.setattr(
        Kubernetes, "describe_missing_permissions", lambda _, kind, namespace: "" if kind.name in granted else namespace
    )
    done = as_operator(store.shop, "ada", "suggest", "--journey", "order", "-o", "day.yaml")
    faults = ["pod-evict", "scale-down", "service-latency", "service-outage"]
    assert settings_in(done.stdout) == {
        "config": {"safety": {"by_hand": {"faults": faults}}, "journeys": {"order": {"outages": True}}},
        "rights": {"faults": ["pod-delete", *faults]},  # a monkey uses it
    }


@pytest.mark.parametrize("words", [[], ["store/email", "--journey", "order"], ["--journey", "oder"]])
def test_it_needs_one_workload_or_journey(store, words):
    assert store.run("suggest", *words).returncode == 2
