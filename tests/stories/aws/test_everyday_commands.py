"""The everyday commands know AWS workloads, even those that no monkey selects."""

import json
from pathlib import Path

import pytest

from tests.platforms.aws.ecs import OPTED_IN
from tests.platforms.aws.world import NORTH
from tests.stories.aws.estate import Estate
from tests.stories.shop import DONE, FAILED
from tools.command import run_simian

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("unwatched_new_tasks")]


@pytest.mark.parametrize("name", ["web", "asg/web"])
def test_group_can_be_named_although_its_instances_share_its_name(estate: Estate, name: str) -> None:
    estate.group(Name="web")
    assert estate.simian("inject", "instance-terminate", name, "--dry-run").returncode == DONE


def test_name_of_instances_in_several_groups_stays_ambiguous(estate: Estate) -> None:
    estate.group("web", Name="web")
    estate.group("canary", Name="web")
    done = estate.simian("inject", "instance-terminate", "web", "--dry-run")
    assert (done.returncode, "ambiguous" in done.stderr) == (2, True)


def test_service_that_failed_by_hand_is_known_to_coverage_and_why(estate: Estate) -> None:
    estate.configure(limit="1s")
    estate.ecs.service("api", OPTED_IN)
    estate.ecs.service("untested", OPTED_IN)
    estate.ecs.state.is_paused = True
    assert estate.simian("inject", "task-stop", "shop/api").returncode == FAILED

    coverage = estate.simian("coverage").stdout
    assert ("shop/api" in coverage, "failed" in coverage, "untested" in coverage) == (True, True, False), coverage
    (row,) = json.loads(estate.simian("coverage", "--json").stdout)["workloads"]
    assert row["name"] == f"{row['namespace']}/shop/api"
    why = estate.simian("why", "shop/api")
    assert (why.returncode, "task-stop" in why.stdout) == (DONE, True), why.stdout + why.stderr


def test_cache_without_its_kind_gets_a_suggestion(estate: Estate) -> None:
    done = estate.simian("inject", "db-failover", "sessions")
    assert (done.returncode, "cache/sessions" in done.stderr) == (2, True), done


def test_lone_instance_was_stopped_and_recovered(estate: Estate) -> None:
    name, *_ = (estate.world.start(OPTED_IN) for _ in range(4))
    done = estate.simian("inject", "instance-stop", name, "--hold", "1s", "--set", "accept=public-address")
    assert f"{name} was stopped, and recovered" in " ".join(done.stdout.split()), done


def test_starter_configuration_checks_services_and_caches(estate: Estate) -> None:
    estate.ecs.service("api", desiredCount=1)
    estate.world.api("elasticache").create_replication_group(
        ReplicationGroupId="sessions", ReplicationGroupDescription="", Engine="redis", NumCacheClusters=1
    )
    Path("simian.yaml").unlink()
    env = {"AWS_ENDPOINT_URL": estate.world.server.url}
    assert run_simian("init", "--aws-region", NORTH, cwd=Path.cwd(), **env).returncode == DONE
    done = run_simian("conform", "--json", cwd=Path.cwd(), **env)
    assert done.stdout, done.stderr
    findings = json.loads(done.stdout)["findings"]
    assert {finding["target"].rpartition("/")[2] for finding in findings} == {"api", "sessions"}
