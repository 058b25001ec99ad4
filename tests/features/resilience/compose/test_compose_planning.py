"""What `simian test --compose` plans for a recorded project."""

import pytest

from simian_army.core.util.errors import UsageError
from simian_army.features.resilience.planning.libraries import NODE_REDIS
from simian_army.features.resilience.replicas.compose.dependencies import PROXY
from simian_army.features.resilience.replicas.compose.docker import project_directory
from simian_army.features.resilience.replicas.compose.documents import LABEL
from tests.features.resilience.compose.recorded import Shop


@pytest.fixture
def shop():
    return Shop()


def dependencies(planned):
    return {each.name: each.ports for each in planned.plan.testable}


def test_project_overrides_the_image(shop):
    shop.web["stop_signal"] = "SIGQUIT"
    planned = shop.plan()
    assert (planned.plan.endpoint.port, planned.service.stop_signal, planned.service.grace) == (8000, "SIGQUIT", 90)
    assert planned.service.health_command == ["/bin/sh", "-c", "test -n $HOME"]


def test_image_provides_the_defaults(shop):
    del shop.web["ports"], shop.web["stop_grace_period"], shop.web["healthcheck"]
    shop.image["Healthcheck"] = {"Test": ["CMD", "/check"]}
    planned = shop.plan()
    assert (planned.plan.endpoint.port, planned.service.stop_signal, planned.service.grace) == (3000, "SIGINT", 10)
    assert planned.service.health_command == ["/check"]


def test_several_ports_need_a_choice(shop):
    shop.web["ports"].append({"target": 9229})
    with pytest.raises(UsageError, match="--port 8000"):
        shop.plan()


def test_published_ports_mean_the_containers(shop):
    shop.config["services"]["db"]["ports"] = [{"target": 5432, "published": "15432"}]
    planned = shop.plan(port="80", optional=["localhost:15432"])
    assert planned.plan.endpoint.port == 8000
    assert planned.redirects["db"].dependency.need == "optional"


@pytest.mark.parametrize("condition", ["service_completed_successfully", "service_started"])
def test_dependencies_exclude_a_completed_migration(shop, condition):
    shop.web["depends_on"]["migrate"]["condition"] = condition
    shop.containers["migrate"]["Config"]["ExposedPorts"] = {"8000/tcp": {}}
    assert dependencies(shop.plan()) == {"cache": (6379,), "db": (5432,)}


def test_stopped_dependency_gets_the_command_that_starts_it(shop):
    shop.environment["COMPOSE_FILE"] = "my shop.yaml"
    shop.stop("db")
    with pytest.raises(UsageError, match=r"`COMPOSE_FILE='my shop\.yaml' docker compose up --detach db`"):
        shop.plan()


def test_stopped_service_that_is_only_mentioned_is_left_out(shop):
    shop.stop("cache")
    assert dependencies(shop.plan()) == {"db": (5432,)}


def test_writable_mount_allows_only_one_container(shop):
    assert not shop.plan().parallel_problem
    del shop.web["volumes"][0]["read_only"]
    with pytest.raises(UsageError, match="`docker compose stop web`"):
        shop.plan()
    shop.stop("web")
    assert "/uploads; omit --parallel" in shop.plan().parallel_problem


def test_worker_must_be_stopped_and_needs_no_port(shop):
    with pytest.raises(UsageError, match="`docker compose stop web`"):
        shop.plan(job="./submit")
    shop.stop("web")
    assert shop.plan(job="./submit").plan.endpoint.port == 0


@pytest.mark.parametrize(("restart", "warns"), [("no", True), ("on-failure", False)])
def test_worker_without_a_restart_policy_gets_a_warning(shop, restart, warns):
    shop.stop("web")
    shop.web["restart"] = restart
    assert any("restart policy" in note for note in shop.plan(job="./submit").report.notes) is warns


@pytest.mark.parametrize(("key", "value"), [("network_mode", "host"), ("volumes_from", ["db"]), ("pid", "service:db")])
def test_service_that_cannot_be_copied_is_refused(shop, key, value):
    shop.web[key] = value
    with pytest.raises(UsageError, match=key):
        shop.plan()


@pytest.mark.parametrize(
    ("options", "hint"),
    [
        ({"compose": "webb"}, "did you mean"),
        ({"dependency": ["cach"]}, "did you mean"),
        ({"dependency": ["localhost:1"]}, "published"),
        ({"optional": ["db"], "required": ["postgres"]}, "both"),
        ({"port": "70000"}, "65535"),
        ({"remote_engine": "staging.test"}, "local engine"),
    ],
)
def test_invalid_option(shop, options, hint):
    with pytest.raises(UsageError, match=hint):
        shop.plan(**options)


def test_remote_engine_is_used_only_if_named(shop):
    shop.endpoint = "ssh://deploy@staging.test"
    for named in ("", "other.test"):
        with pytest.raises(UsageError, match=r"--remote-engine staging\.test"):
            shop.plan(remote_engine=named)
    assert {words[0] for words in shop.commands} == {"context"}
    assert shop.plan(remote_engine="staging.test").plan.tests


@pytest.mark.parametrize(
    ("options", "builds"), [({}, False), ({"build": True}, True), ({"build": True, "dry_run": True}, False)]
)
def test_build(shop, options, builds):
    shop.plan(**options)
    assert (("compose", "build", "web") in shop.commands) is builds


def test_build_includes_an_image_that_another_service_builds(shop):
    shop.config["services"]["cache"]["image"] = "shop-web:latest"
    shop.plan("cache", build=True)
    assert ("compose", "build", "web") in shop.commands


@pytest.mark.parametrize("image", ["shop-web", "shop_web"])
def test_built_image_has_the_name_that_compose_gives_it(shop, image):
    shop.built = image
    shop.plan(dry_run=True)
    assert ("image", "inspect", "--", image) in shop.commands


@pytest.mark.parametrize("settings", [{"scale": 0}, {"deploy": {"replicas": 0}}])
def test_service_without_replicas_has_to_run_only_if_it_is_named(shop, settings):
    shop.config["services"]["base"] = {"image": "base", **settings}
    shop.web["depends_on"]["base"] = {"condition": "service_started", "required": True}
    assert "base" not in dependencies(shop.plan())
    with pytest.raises(UsageError, match="up --detach --scale=base=1 base"):
        shop.plan(dependency=["base:80"])


def test_retest_covers_only_its_dependency(shop):
    assert set(dependencies(shop.plan(dependency=["db"], experiment=["hang"]))) == {"db"}
    assert set(dependencies(shop.plan(dependency=["db"]))) == {"cache", "db"}
    assert set(dependencies(shop.plan(experiment=["hang"]))) == {"cache", "db"}


def test_typed_scheme_names_the_dependency(shop):
    planned = shop.plan(dependency=["cache:6379"], schemes={"cache:6379": "valkey"})
    assert planned.redirects["cache"].dependency.label == "Valkey at cache:6379"


@pytest.mark.parametrize("settings", [{"restart": "always"}, {"command": ["--max-connections=50"]}])
def test_stopped_server_is_not_taken_for_a_migration(shop, settings):
    database = shop.config["services"]["db"]
    del shop.web["environment"], database["expose"]
    database.update(settings)
    shop.stop("db")
    with pytest.raises(UsageError, match="up --detach db"):
        shop.plan()


def test_printed_command_selects_the_same_engine(shop):
    shop.environment["DOCKER_HOST"] = shop.endpoint
    with pytest.raises(UsageError, match=f"`DOCKER_HOST={shop.endpoint} docker compose stop web`"):
        shop.plan(job="./submit")


def test_own_names_never_lead_to_the_users_container(shop):
    assert {"web:127.0.0.1", "api:127.0.0.1", "shop-web:127.0.0.1"} <= set(shop.files()[0]["extra_hosts"])


def test_proxy_leaves_the_images_other_ports_free(shop):
    shop.config["services"]["cache"]["expose"].append("3000")
    assert [each.port for each in shop.plan().redirects["cache"].forwards] == [6379]


def test_other_servers_on_an_outside_host_keep_working(shop):
    shop.web["environment"] = {"DB": "postgres://laptop.test/shop", "CACHE": "redis://laptop.test"}
    redirect = shop.plan(optional=["laptop.test:6379"]).redirects["laptop.test:6379"]
    assert not redirect.hosts
    (forward,) = redirect.forwards
    assert redirect.command.environment == shop.web["environment"] | {"CACHE": f"redis://{PROXY}:{forward.port}"}
    assert "laptop.test:9200" not in dependencies(shop.plan(dependency=["laptop.test:9200"]))


def test_limits_of_zero_are_restored(shop):
    shop.web["ulimits"] = {"core": {}, "nofile": 1024}
    assert shop.files()[1]["ulimits"] == {"core": {"soft": 0, "hard": 0}, "nofile": 1024}


def test_project_is_found_from_another_folder(tmp_path):
    (tmp_path / "compose.yaml").touch()
    assert project_directory({}, tmp_path / "src") == tmp_path
    assert project_directory({"COMPOSE_FILE": "deploy/base.yaml:dev.yaml"}, tmp_path) == tmp_path / "deploy"


def test_numeric_password_is_not_taken_for_a_port(shop):
    shop.web["environment"]["DATABASE_URL"] = "postgres://postgres:31337@postgres/shop"
    planned = shop.plan()
    assert "31337" not in repr((planned.plan, planned.report))


def test_error_from_compose_is_not_quoted(shop):
    shop.errors["compose config"] = 'failed to read .env: unterminated quoted value "hunter2'
    with pytest.raises(UsageError, match="docker compose config --quiet") as raised:
        shop.plan()
    assert "hunter2" not in str(raised.value)


def test_sidecar_gets_the_network_settings_but_no_name(shop):
    sidecar, container = shop.files()
    assert sidecar["networks"] == ["back", "default"]
    assert sidecar["file"]["networks"]["back"] == {"name": "shop_back", "external": True}
    assert sidecar["dns_search"] == ["shop.test"]
    assert "payments.test:10.99.0.1" in sidecar["extra_hosts"]
    assert not {"hostname", "ports"} & {*sidecar, *container}
    assert container["labels"] == sidecar["labels"] == {LABEL: "test"}


def test_every_name_of_a_dependency_leads_to_the_proxy(shop):
    sidecar, container = shop.files("db")
    hosts = dict(each.split(":") for each in sidecar["extra_hosts"])
    assert {name for name in hosts if hosts[name] == PROXY} == {"db", "postgres", "database", "shop-db-1"}
    assert container["environment"]["DATABASE_URL"] == shop.web["environment"]["DATABASE_URL"]


def test_proxy_reaches_an_extra_host_under_another_name(shop):
    redirect = shop.plan(dependency=["payments.test:443"]).redirects["payments.test:443"]
    (forward,) = redirect.forwards
    assert dict(redirect.hosts) == {"payments.test": PROXY, forward.to_host: "10.99.0.1"}


def test_dependency_on_the_services_own_port_needs_a_variable(shop):
    assert "cache" not in dependencies(shop.plan(dependency=["cache:8000"]))
    shop.web["environment"]["CACHE_URL"] = "http://cache:8000/v1"
    (forward,) = (each for each in shop.plan().redirects["cache"].forwards if each.to_port == 8000)
    assert forward.port != 8000
    assert shop.files("cache")[1]["environment"]["CACHE_URL"] == f"http://cache:{forward.port}/v1"


def test_only_a_missing_volume_is_replaced_with_a_temporary_one(shop):
    assert shop.files()[1]["file"]["volumes"] == {"uploads": {"name": "shop_uploads", "external": True}}
    shop.volumes.clear()
    assert shop.files()[1]["file"]["volumes"] == {"uploads": {"name": "test_uploads", "labels": {LABEL: "test"}}}


def test_only_a_server_is_asked_to_switch_its_consumers_off(shop):
    shop.stop("web")
    assert shop.files()[1]["environment"]["SIMIAN_TEST"] == "1"
    assert "SIMIAN_TEST" not in shop.files(job="./submit")[1]["environment"]


def test_libraries_come_from_the_build_context(shop, tmp_path):
    (tmp_path / "package.json").write_text('{"dependencies": {"redis": "5"}}')
    shop.web["build"] = {"context": str(tmp_path)}
    assert shop.plan().plan.libraries == {NODE_REDIS}
