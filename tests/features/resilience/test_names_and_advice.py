"""Results use the terms of the service that was tested: its kind of replica, its dependencies and its libraries."""

from datetime import timedelta

import pytest

from simian_army.core.model.resilience.nouns import CONTAINER, POD, PROCESS
from simian_army.core.model.resilience.weakness_ids import WEAKNESS_IDS
from simian_army.core.util.values import replace
from simian_army.features.resilience.planning.languages import infer_language
from simian_army.features.resilience.planning.plan import Dependency
from simian_army.features.resilience.planning.software import MYSQL, REDIS
from simian_army.features.resilience.registry import advice_of, all_checks
from tests.features.resilience.objects import service, web
from tests.features.resilience.scripted_app import App
from tests.features.resilience.simulation import World

QUICK = {"hang": timedelta(seconds=5), "reconnect": timedelta(seconds=15), "outage": timedelta(seconds=5)}


@pytest.mark.parametrize(
    ("name", "ports", "scheme", "label"),
    [
        ("localhost:5432", (5432,), "", "PostgreSQL at localhost:5432"),
        ("localhost:5432", (5432,), "redis", "Redis at localhost:5432"),
        ("db", (15432,), "postgresql+asyncpg", "PostgreSQL at db:15432"),
        ("db", (3307,), "jdbc:mysql", "MySQL at db:3307"),
        ("cache", (6379, 9121), "tcp", "Redis at cache"),
        ("gateway", (5432, 6379), "", "gateway"),
        ("localhost:7000", (7000,), "", "localhost:7000"),
    ],
)
def test_dependency_is_named_by_its_scheme_or_port(name, ports, scheme, label):
    dependency = Dependency(name, ports=ports, scheme=scheme)
    assert dependency.label == label
    assert dependency.test.title == f"dependency {name}"


@pytest.mark.parametrize(
    ("words", "variables", "language"),
    [
        ([".venv/bin/python3.13", "app.py"], [], "Python"),
        (["sh", "-c", "exec npm start"], ["PYTHON_VERSION"], "Node.js"),
        (["/entrypoint.sh"], ["PATH", "RUBY_VERSION"], "Ruby"),
        (["/entrypoint.sh"], ["NODE_VERSION", "RUBY_VERSION"], ""),
        (["make", "run"], [], ""),
    ],
)
def test_language_is_inferred_only_if_it_is_clear(words, variables, language):
    assert infer_language(words, variables) == language


def test_manifest_shows_the_language_and_the_scheme():
    app = {"command": ["gunicorn"], "env": [{"name": "DB", "value": "postgres://ann:secret@db:7000/shop"}]}
    cluster = web(service("db", 7000, selector={"app": "db"}), app=app)
    plan = cluster.plan(attended=True, required=["db"]).plan
    assert plan.language == "Python"
    assert [each.label for each in plan.dependencies] == ["PostgreSQL at db:7000"]


@pytest.mark.parametrize(
    ("language", "server", "libraries"),
    [
        ("Node.js", MYSQL, ["mysql2 for Node.js"]),
        ("Node.js", REDIS, ["ioredis", "node-redis"]),
        ("Python", None, ["libpq (psycopg, ActiveRecord)", "asyncpg", "redis-py"]),
        ("PHP", REDIS, []),
    ],
)
def test_advice_has_only_the_settings_that_fit(language, server, libraries):
    check = all_checks()["keeps-dead-connections"]
    advice = check.split_advice(check.advice_for(language, server))
    assert [each.library for each in advice.settings] == libraries
    assert advice.text == check.advice


def test_finding_names_the_dependency_and_its_client():
    world = World(App(timeout=None), **QUICK)
    world.plan = replace(world.plan, language="Python")
    (weakness,) = world.fail("hang").weaknesses
    assert "Redis at cache:6379" in weakness.evidence
    assert [each.library for each in advice_of(weakness).settings] == ["redis-py"]


@pytest.mark.parametrize(
    ("nouns", "subject"), [(POD, "container app"), (PROCESS, "the process"), (CONTAINER, "the container")]
)
def test_evidence_uses_the_nouns_of_the_replica(nouns, subject):
    world = World(App(store_speaks_http=True, on_503="exits"), **QUICK)
    world.plan = replace(world.plan, nouns=nouns)
    assert world.fail("error_response").evidence.startswith(f"{subject} exited")


@pytest.mark.registry
def test_every_check_has_an_id_that_can_be_exempted():
    assert tuple(all_checks()) == WEAKNESS_IDS, "list the ID in simian_army/core/model/resilience/weakness_ids.py"
