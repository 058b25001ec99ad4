"""`simian test --fail-on not-tested`, and what `simian test` prints of a header."""

import json

import pytest

from simian_army.core.util.values import replace
from simian_army.features.resilience.runner import Runner
from tests.stories.shop import Shop
from tools.command import run_simian

pytestmark = pytest.mark.slow

STRICT = ("--fail-on", "not-tested")


@pytest.fixture(autouse=True)
def untested(shop: Shop, monkeypatch):
    """Opt shop/web in. Every test passes, except those whose titles are in the returned set."""
    titles = set()

    def run_test(runner, planned):
        runner.context.has_searched = "HTTP" in titles
        runner.context.routes = [replace(each, path="") if "HTTP" in titles else each for each in runner.context.routes]
        runner._publish(replace(planned, is_complete=planned.title not in titles))

    monkeypatch.setattr(Runner, "run_test", run_test)
    spec = {"clusterIP": "10.96.0.77", "ports": [{"port": 5432}]}
    shop.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db", "namespace": "shop"}, "spec": spec})
    shop.opt_in_to_tests("web")
    shop.configure()
    return titles


def simian(shop, *words):
    return run_simian(*words, "-c", str(shop.config), cwd=shop.folder)


@pytest.mark.parametrize(
    ("words", "titles", "code"),
    [
        (("--request", "/products", "--dependency", "db"), (), 0),
        ((), ("startup",), 0),
        (("--dry-run",), (), 1),
        (("--dependency", "bd:5432"), (), 1),
        (("--dependency", "db", "--only", "shutdown"), (), 0),  # that test delays the dependency's replies
        (("--dependency", "db", "--only", "startup"), (), 1),
        (("--only", "startup", "--only", "shutdown"), ("startup",), 1),
        (("--request", "/products"), ("HTTP",), 1),
    ],
)
def test_whatever_was_named_must_be_tested(shop, untested, words, titles, code):
    untested.update(titles)
    done = simian(shop, "test", "shop/web", *words, *STRICT, "--json")
    assert (done.returncode, json.loads(done.stdout)["complete"]) == (code, code == 0), done


def test_untested_option_makes_the_run_and_its_report_inconclusive(shop):
    done = simian(shop, "test", "shop/web", "--dependency", "db", "--only", "startup", "--json")
    document = json.loads(done.stdout)
    assert (done.returncode, document["verdict"]["result"]) == (4, "inconclusive")
    assert "**Inconclusive.** Not tested: dependency db." in simian(shop, "report", document["run"]).stdout


def test_annotated_dependency_fails_only_a_strict_run(shop, untested):
    untested.add("dependency db")
    shop.annotate("Deployment", "web", "simian-army/dependencies", "db")
    assert [simian(shop, "test", "shop/web", *words).returncode for words in ((), STRICT)] == [0, 1]


def test_discovered_dependency_only_warns(shop, untested):
    untested.add("dependency db")
    init = {"name": "migrate", "image": "example.invalid/migrate:1", "args": ["db:5432"]}
    shop.change("Deployment", "web", {"spec": {"template": {"spec": {"initContainers": [init]}}}})
    assert shop.server.settle(60)
    done = simian(shop, "test", "shop/web", *STRICT)
    assert (done.returncode, "PostgreSQL at db" in done.stderr) == (0, True), done


def test_audit_masks_header_values(shop):
    assert simian(shop, "test", "shop/web", "--only", "startup", "--header", "X-Tenant: s3cret").returncode == 0
    printed = simian(shop, "audit", "--json").stdout
    assert ("X-Tenant" in printed, "s3cret" in printed) == (True, False)


@pytest.mark.parametrize("name", ["Authorization", "cookie", "X-API-Key", "X-Auth-Request-User", "Private-Token"])
def test_credential_needs_a_secret_header(shop, name):
    done = simian(shop, "test", "shop/web", "--header", f"{name}: s3cret")
    assert done.returncode == 2
    assert f"--secret-header {name}=SECRET/KEY" in " ".join(done.stderr.split())
    assert "s3cret" not in done.stdout + done.stderr
    assert not shop.writes()


@pytest.mark.parametrize(
    "monkey",
    [
        "use: resilience, with: {headers: {Authorization: s3cret}}",
        "use: chaos, with: {fault: test-pod, params: {headers: {Authorization: s3cret}}}",
    ],
)
def test_monkeys_credential_needs_a_secret_header(shop, monkey):
    shop.configure(f"{{name: tests, on: kubernetes, schedule: {{manual: true}}, {monkey}}}")
    done = simian(shop, "once", "tests")
    assert done.returncode == 2
    assert "simian-army/secret-headers=Authorization=SECRET/KEY" in done.stderr
    assert "s3cret" not in done.stdout + done.stderr
    assert not shop.writes()


def test_monkeys_ordinary_header_is_accepted(shop):
    shop.configure(
        "{name: tests, use: resilience, on: kubernetes, schedule: {manual: true}, with: {headers: {Host: a}}}"
    )
    assert simian(shop, "once", "tests", "--dry-run").returncode == 0


@pytest.mark.parametrize("name", ["Idempotency-Key", "X-Author", "Host"])
def test_ordinary_header_is_accepted(shop, name):
    assert simian(shop, "test", "shop/web", "--header", f"{name}: a", "--dry-run").returncode == 0


@pytest.mark.parametrize(
    "option",
    [
        ("--header", "Token s3cret"),
        ("--header", "Authorization Basic s3cret:x"),
        ("--header", "Token: s3cret\n2"),
        ("--secret-header", "Token: s3cret"),
    ],
)
def test_invalid_header_is_not_echoed(shop, option):
    done = simian(shop, "test", "shop/web", *option)
    assert (done.returncode, "s3cret" in done.stdout + done.stderr) == (2, False)
