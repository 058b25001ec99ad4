"""Advice names only the libraries that a project's package manifests list."""

import json
import os
from datetime import timedelta

import pytest

from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.values import replace
from simian_army.features.resilience.planning.libraries import LIBRARIES, NODE_REDIS, WITHOUT_ADVICE
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.package_manifests import MAX_BYTES, find_libraries
from simian_army.features.resilience.planning.software import MYSQL, POSTGRESQL, REDIS
from simian_army.features.resilience.registry import advice_of, all_checks
from simian_army.features.resilience.replicas.local.addresses import Command
from simian_army.features.resilience.replicas.local.planning import LocalChoices, plan_tests
from simian_army.features.resilience.replicas.local.service import LocalService
from simian_army.features.resilience.verdicts.advice import SEE_MANUAL
from tests.features.resilience.objects import web
from tests.features.resilience.scripted_app import App
from tests.features.resilience.simulation import World

GO_MOD = "module shop\n\nrequire (\n\tgithub.com/jackc/pgx/v5 v5.13.0 // indirect\n)\n// github.com/lib/pq v1.10.9\n"
POM = "<dependency><artifactId>spring-boot-starter-data-jpa</artifactId></dependency>"


def package_json(*dependencies, **other_keys):
    return json.dumps({"dependencies": dict.fromkeys(dependencies, "^5.0.0"), **other_keys})


def advised(folder, server, language="", weakness="keeps-dead-connections"):
    check = all_checks()[weakness]
    advice = check.split_advice(check.advice_for(language, server, find_libraries(folder)))
    return [setting.library for setting in advice.settings]


@pytest.mark.parametrize(
    ("file", "text", "server", "library"),
    [
        ("package.json", package_json("redis", "pg"), REDIS, "node-redis"),
        ("package.json", package_json("redis", devDependencies={"ioredis": "6"}), REDIS, "node-redis"),
        ("package.json", package_json("ioredis", scripts={"redis": "docker run redis"}), REDIS, "ioredis"),
        ("go.mod", GO_MOD, POSTGRESQL, "pgx"),
        ("go.mod", "require gorm.io/driver/mysql v1.6.0", MYSQL, "database/sql with go-sql-driver/mysql"),
        ("requirements-prod.txt", "# psycopg==3.3\nAsyncPG>=0.30 ; python_version > '3'", POSTGRESQL, "asyncpg"),
        ("requirements/base.txt", "psycopg2_binary==2.9", POSTGRESQL, "libpq (psycopg, ActiveRecord)"),
        ("pyproject.toml", 'dependencies = ["redis[hiredis]~=8.2"]', REDIS, "redis-py"),
        ("pom.xml", POM, MYSQL, "JDBC"),
        ("build.gradle.kts", 'implementation("com.zaxxer:HikariCP:6.3.0")', POSTGRESQL, "JDBC"),
        ("Gemfile", 'gem "rails"\ngem "pg"', POSTGRESQL, "libpq (psycopg, ActiveRecord)"),
    ],
)
def test_only_the_listed_library_gets_advice(tmp_path, file, text, server, library):
    (tmp_path / file).parent.mkdir(exist_ok=True)
    (tmp_path / file).write_text(text)
    assert advised(tmp_path, server) == [library]


@pytest.mark.parametrize("weakness", all_checks())
def test_node_redis_never_gets_the_settings_of_ioredis(tmp_path, weakness):
    (tmp_path / "package.json").write_text(package_json("redis"))
    assert "ioredis" not in advised(tmp_path, REDIS, "Node.js", weakness)


def test_manifest_of_another_language_is_ignored(tmp_path):
    (tmp_path / "package.json").write_text(package_json("ioredis"))
    assert advised(tmp_path, REDIS, "Python") == ["redis-py"]


def test_without_a_client_for_the_server_the_language_decides(tmp_path):
    (tmp_path / "package.json").write_text(package_json("pg"))
    assert advised(tmp_path, REDIS, "Node.js") == ["ioredis", "node-redis"]


def test_library_shows_the_language_of_a_compiled_program(tmp_path):
    (tmp_path / "go.mod").write_text(GO_MOD)
    assert advised(tmp_path, None, weakness="cuts-requests-in-flight") == ["Go"]


def test_unknown_language_gets_the_general_rule_and_the_manual():
    check = all_checks()["no-timeout"]
    assert check.advice_for("", REDIS) == f"{check.advice} {SEE_MANUAL}"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize("newline", ["\r\n", "\r"])
def test_manifests_are_read_however_they_were_saved(tmp_path, encoding, newline):
    (tmp_path / "requirements.txt").write_text("# café\nasyncpg\n", encoding, newline=newline)
    (tmp_path / "package.json").write_text('{"author": "Zoë",\n"dependencies": {"pg": "8"}}', encoding, newline=newline)
    assert advised(tmp_path, POSTGRESQL) == ["asyncpg", "node-postgres"]


@pytest.mark.parametrize("text", ["", "[]", '{"dependencies": ["pg"]}', '{"a":' + "[" * 100_000], ids=len)
def test_broken_package_json_is_skipped(tmp_path, text):
    (tmp_path / "package.json").write_text(text)
    assert not find_libraries(tmp_path)


def test_oversized_and_special_files_are_skipped(tmp_path):
    (tmp_path / "requirements.txt").write_text("asyncpg".ljust(MAX_BYTES + 1))
    os.mkfifo(tmp_path / "go.mod")
    (tmp_path / "Gemfile").mkdir()
    (tmp_path / "pom.xml").symlink_to("pom.xml")
    assert not find_libraries(tmp_path)
    assert not find_libraries(tmp_path / "missing")


def test_scheduled_test_ignores_the_agents_folder(tmp_path, monkeypatch):
    (tmp_path / "go.mod").write_text(GO_MOD)
    monkeypatch.chdir(tmp_path)
    assert web().plan(attended=True).plan.libraries
    assert not web().plan(attended=False).plan.libraries


def test_local_test_searches_the_current_folder(tmp_path, monkeypatch):
    (tmp_path / "package.json").write_text(package_json("redis"))
    monkeypatch.chdir(tmp_path)
    choices = LocalChoices(TestOptions(), {}, ResilienceSettings(), {})
    with plan_tests(LocalService(Command(["./shop"], {}), 8000), choices) as planned:
        assert planned.plan.libraries == {NODE_REDIS}


@pytest.mark.slow
def test_finding_has_the_settings_for_the_listed_library():
    world = World(App(timeout=None), hang=timedelta(seconds=5))
    world.plan = replace(world.plan, libraries=frozenset({NODE_REDIS}))
    (weakness,) = world.fail("hang").weaknesses
    assert [setting.library for setting in advice_of(weakness).settings] == ["node-redis"]


def test_manifests_are_searched_for_every_library_with_a_setting():
    settings = [setting for check in all_checks().values() for setting in check.settings]
    libraries = {library for setting in settings for library in setting.libraries if library.packages}
    assert libraries == set(LIBRARIES) - set(WITHOUT_ADVICE)


@pytest.mark.parametrize(("packages", "server"), [(("knex", "pg"), POSTGRESQL), (("mariadb",), MYSQL)])
def test_no_advice_for_a_pool_that_the_project_does_not_use(tmp_path, packages, server):
    (tmp_path / "package.json").write_text(package_json(*packages))
    assert advised(tmp_path, server, weakness="stays-on-old-primary") == []
