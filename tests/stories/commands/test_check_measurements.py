"""``simian check`` shows how each opted-in workload will be measured, and names invalid annotations."""

import json
from urllib.parse import parse_qs

import pytest

from simian_army.actions.check import measurements
from simian_army.cli.check import check
from tests.stories.shop import OPT_OUT, monkey
from tests.stub_server import Reply, serving

EVICT = monkey("pods", "pod-evict", traffic="true", callers="true")


@pytest.fixture
def run_check(shop, capsys):
    """Return a function that runs the command, and returns its exit code and the results about one subject."""

    def run_check(subject):
        capsys.readouterr()
        exit_code = check(config=shop.config, as_json=True)
        results = map(json.loads, capsys.readouterr().out.splitlines())
        return exit_code, [result for result in results if result["detail"].startswith(f"{subject}: ")]

    shop.change("Service", "web", {"spec": {"clusterIP": "127.0.0.1"}})
    return run_check


def annotate_web(shop, **values):
    for name, value in values.items():
        shop.annotate("Deployment", "web", f"simian-army/{name}", value)


def prometheus(request):
    """Respond with one series to every query about the workload `web`."""
    (query,) = parse_qs(request.content.decode())["query"]
    series = [{"metric": {}, "values": [[1, "1"]]}] if "web" in query else []
    if request.path.endswith("query_range"):  # the discovery
        series = [{"metric": {"simian_source": "traefik", "service": "shop-web-80@kubernetes"}}]
    return Reply(200, {"status": "success", "data": {"result": series}})


@pytest.mark.slow
def test_workload_without_a_route_is_told_what_it_lacks(shop, run_check):
    shop.configure(EVICT)
    exit_code, (result,) = run_check("shop/web")
    assert (exit_code, result["holds"]) == (0, True)
    assert "simian-army/request=" in result["detail"]

    shop.label("Deployment", "web", OPT_OUT, "true")
    assert run_check("shop/web") == (0, [])


@pytest.mark.slow
def test_every_measurement_is_listed(shop, run_check):
    annotate_web(shop, request="/products", requests="/cart", progress="jobs_total", tolerance="15s")
    with serving(prometheus) as server:
        counters = f"counters: {{prometheus: '{server.url}', preset: traefik}}"
        shop.configure(EVICT, safety="max_tolerance: 30s", more=counters)
        exit_code, (result,) = run_check("shop/web")
    assert exit_code == 0
    assert all(fact in result["detail"] for fact in ("/products", "/cart", "Service web", "jobs_total", "15 s"))


@pytest.mark.slow
def test_invalid_annotations_are_questions(shop, run_check):
    annotate_web(shop, request="products", progress="sum(jobs)", timeout="soon", tolerance="1h")
    shop.configure(EVICT, safety="max_tolerance: 30s")
    exit_code, results = run_check("shop/web")
    questions = [result["detail"] for result in results if result["question"]]
    assert exit_code == 0
    for name, question in zip(("request", "progress", "timeout", "tolerance"), questions, strict=True):
        assert f"simian-army/{name} " in question


@pytest.mark.slow
def test_failing_prometheus_is_a_problem_and_gets_one_query(shop, run_check):
    with serving(lambda _: Reply(401)) as server:
        shop.configure(EVICT, more=f"counters: {{prometheus: '{server.url}', preset: traefik}}")
        exit_code, (result,) = run_check("counters")
    assert (exit_code, result["holds"], len(server.requests)) == (1, False, 1)


@pytest.mark.slow
def test_many_workloads_share_a_line_unless_all_are_listed(shop, capsys, monkeypatch):
    monkeypatch.setattr(measurements, "MOST_LINES", 1)
    shop.configure(EVICT)
    for every in (False, True):
        check(config=shop.config, every=every)
        assert ("shop/web: " in capsys.readouterr().out) is every


@pytest.mark.slow
def test_misspelt_and_misplaced_annotations_are_questioned(shop, run_check):
    annotate_web(shop, tolerence="5s")
    shop.annotate("Service", "web", "simian-army/timeout", "1s")
    shop.configure(EVICT)
    _, results = run_check("shop/web")
    misspelt, misplaced = (result["detail"] for result in results if result["question"])
    assert "simian-army/tolerance" in misspelt
    assert "on the Service web" in misplaced
