"""`simian test` fits a pass into 15 lines and three findings into 60, and `--verbose` prints the rest."""

import math
import re
import shlex
import sys
from datetime import timedelta
from functools import cache

import pytest

from simian_army.core.model.resilience.nouns import PROCESS
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions import compose, local_run
from simian_army.features.resilience.planning.plan import Dependency
from simian_army.features.resilience.replicas.local.planning import DRAIN, unobservable_checks
from simian_army.features.resilience.runner import Runner
from tests.features.resilience.compose.recorded import Shop
from tests.features.resilience.scripted_app import NEVER, App
from tests.features.resilience.simulation import Pod, World
from tests.stories.restricted_user import DEVELOPER, restricted_to
from tests.stories.shop import open_shop
from tools.command import run_simian

pytestmark = pytest.mark.slow
WIDTH = 100
QUICK = {"hang": timedelta(seconds=15), "reconnect": timedelta(seconds=15), "outage": timedelta(seconds=5)}
SOUND = App()
WEAK = App(listens_after_sigterm=0, timeout=NEVER, pool_size=5)
WEAK_LOCALLY = App(listens_after_sigterm=0, finishes_requests=False, timeout=NEVER, pool_size=5)
PLACES = ["process", "compose", "cluster"]


@cache
def results(app, *, is_local):
    """Return the results of a whole run on a simulated service with PostgreSQL, whose advice is the longest."""
    world = World(app, Pod(readiness="" if is_local else "http"), **QUICK)
    plan = replace(world.plan, dependencies=[Dependency("db.example", ports=(5432,))], language="Python")
    if is_local:
        world.signal_takes = 0.01
        plan = replace(
            plan,
            settings=replace(plan.settings, drain=DRAIN),
            unobservable=dict(unobservable_checks("", "")),
            has_manifest=False,
            nouns=PROCESS,
        )
    world.plan = plan
    return world.run()


@pytest.fixture
def simian_test(tmp_path, monkeypatch):
    """Return a function that runs the whole command in one of the places, with the results of a simulated service."""
    monkeypatch.setenv("COLUMNS", str(WIDTH))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("DATABASE_URL", "postgres://localhost/shop")
    monkeypatch.setattr("tempfile.tempdir", "/tmp")  # the output names a file there
    monkeypatch.setattr(compose, "Docker", lambda *_: Shop())

    def in_cluster(app, *options):
        by_name = {test.name: test for test in results(app, is_local=False)}
        monkeypatch.setattr(Runner, "run_test", lambda runner, planned: runner._publish(by_name[planned.name]))
        with open_shop(tmp_path) as shop:
            shop.opt_in_to_tests("web")
            with restricted_to(shop, DEVELOPER):
                words = ["shop/web", "--context", "here", "--dependency", "db.example:5432"]
                return run_simian("test", *words, "--external-host", "db.example", *options, cwd=tmp_path)

    def run(place, app, *options):
        options = ("--request", "/products", *options)
        if place == "cluster":
            return in_cluster(app, *options)

        def run_tests(subject, _clock, show, _stop):
            show(subject.report, "")
            return replace(subject.report, tests=results(app, is_local=True), finished=3)

        monkeypatch.setattr(local_run, "run_tests", run_tests)
        process = ["--dependency", "localhost:5432", "--", sys.executable, "app.py"]
        return run_simian("test", *options, *(process if place == "process" else ["--compose", "web"]), cwd=tmp_path)

    return run


def height(text):
    """Return how many rows of the terminal a text fills, without its progress lines."""
    lines = [line for line in text.splitlines() if not re.match(r"\[\d+/\d+\]", line)]
    return sum(max(1, math.ceil(len(line) / WIDTH)) for line in lines)


def words_of(done):
    return " ".join(done.stdout.split())


@pytest.mark.parametrize("place", PLACES)
def test_a_pass_fits_15_lines_with_its_evidence_and_its_limits(simian_test, place):
    done = simian_test(place, SOUND)

    assert done.returncode == 0, done
    assert height(done.stdout + done.stderr) <= 15, done.stdout + done.stderr
    assert "Not covered:" in words_of(done)
    for test in results(SOUND, is_local=place != "cluster"):
        assert test.result != "passed" or test.evidence in words_of(done)
    assert len(re.findall(r"(?m)^  n/a .*\n(?! {14})", done.stdout)) == done.stdout.count("  n/a  ") == 1

    opening = done.stdout.partition("  passed")[0].splitlines() + re.findall(".*halt.*", done.stderr)
    about_data = [line for line in opening if "real data" in line]
    assert len(about_data) == (place == "compose")
    assert len(opening) - len(about_data) <= 3


@pytest.mark.parametrize("place", PLACES)
def test_three_findings_fit_60_lines_with_a_retest_for_each(simian_test, place):
    done = simian_test(place, WEAK if place == "cluster" else WEAK_LOCALLY)

    assert done.stdout.count("FAILED") == 3, done.stdout
    assert height(done.stdout + done.stderr) <= 60, done.stdout + done.stderr
    commands = re.findall(r"(?m)^  (simian test .*)", done.stdout.replace("\\\n", ""))
    assert len({tuple(shlex.split(command)) for command in commands}) == 3


def test_the_opening_warns_of_writes(simian_test):
    done = simian_test("process", SOUND, "--request", "POST /orders")
    assert "POST /orders" in done.stdout.partition("  passed")[0]


@pytest.mark.parametrize("place", ["process", "cluster"])
def test_verbose_prints_the_plan_the_reasons_and_the_table(simian_test, place):
    words = words_of(simian_test(place, SOUND, "--verbose"))
    for detail in ("resilience.burst", "prestop-hook-fails", "AT STARTUP"):
        assert detail in words


def test_a_dry_run_prints_the_plan(simian_test):
    assert "resilience.burst" in simian_test("process", SOUND, "--dry-run").stdout
