"""Commands explain the limits that get in a user's way, and accept what a user is likely to type."""

import re

import pytest

from simian_army.app.guard_tables import GUARD_OPTIONS
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.params import find_problems
from simian_army.core.plugins.ports.toxiproxy import PARAMS, toxics_from_params
from simian_army.faults.kubernetes.common.evictions import GRACE
from tests.stories.shop import ALWAYS_BLACKOUT, EVICT_PODS, OPT_IN, monkey, workload
from tools.command import run_simian
from tools.docs.tables import DOCS

EACH_RUN = monkey("daily", "pod-evict, mode: one-per-group", schedule="{cron: '0 10 * * *'}")
EACH_DAY = monkey("daily", "pod-evict", schedule="{cron: '0 10 * * *'}", each_group="{mean: 1 day}")
SPREAD = monkey("daily", "pod-evict", schedule="{every: 1h}", each_group="{mean: 1 day}")


def keys_in(text):
    return set(re.findall(r"(?:safety|monkeys\[\d*\])\.budget\.\w+", text))


@pytest.fixture
def services(shop):
    """Six services with three pods or more, and `checkout` with two."""
    shop.create(*(workload("Deployment", f"service-{n}", {OPT_IN: "enabled"}, replicas=3) for n in range(5)))
    return shop


@pytest.mark.slow
@pytest.mark.parametrize(
    ("entry", "budget", "limits"),
    [
        (EACH_RUN, "concurrent: 3", {"concurrent", "max_percent", "at_least_one"}),
        (EACH_DAY, "concurrent: 3, max_percent: 50", {"concurrent"}),
        (SPREAD, "per_day: 4, max_percent: 50", {"per_day"}),
        (SPREAD, "concurrent: 3, max_percent: 50", set()),
    ],
)
def test_check_names_the_limits_that_leave_services_out(services, entry, budget, limits):
    services.configure(entry, budget=budget)
    assert keys_in(run_simian("check", cwd=services.folder).stdout) == {f"safety.budget.{name}" for name in limits}


@pytest.mark.slow
def test_plan_names_every_limit_that_leaves_services_out(services):
    services.configure(EACH_RUN, budget="concurrent: 3")
    printed = run_simian("plan", "--days", "30", "--verbose", cwd=services.folder).stdout
    assert keys_in(printed) == {"safety.budget.concurrent", "safety.budget.max_percent", "safety.budget.at_least_one"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("entry", "safety", "key"),
    [
        (EVICT_PODS, ALWAYS_BLACKOUT, "safety.blackouts"),
        (EVICT_PODS, "min_age: 300d", "safety.min_age"),
        (monkey("pods", "pod-evict", budget="{per_day: 0}"), "", "monkeys[].budget.per_day"),
    ],
)
def test_denials_name_their_key(shop, entry, safety, key):
    shop.configure(entry, safety=safety)
    for line in ("once pods", "why shop/web", "plan"):
        assert key in run_simian(*line.split(), cwd=shop.folder).stdout, line


@pytest.mark.parametrize("name", GUARD_OPTIONS)
@pytest.mark.registry
def test_guard_has_a_text_for_tenants_and_a_documented_setting(name):
    options = GUARD_OPTIONS[name]
    assert options.tenant_text
    if options.setting:
        assert f"`{options.setting.rpartition('.')[2]}`" in (DOCS / "reference/configuration.md").read_text()


@pytest.mark.parametrize(("written", "milliseconds"), [("300ms", 300), ("1.5s", 1500), ("2 s", 2000), (300, 300)])
def test_latency_accepts_a_unit(written, milliseconds):
    params = {"latency": written, "jitter": "50ms"}
    assert not list(find_problems("proxy-latency", PARAMS, params))
    (toxic,) = toxics_from_params(
        Fault("proxy-latency", Target("toxiproxy", "proxy", "", "", "", "", None, {}), params)
    )
    assert toxic["attributes"] == {"latency": milliseconds, "jitter": 50}


@pytest.mark.parametrize("params", [{"latency": "61s"}, {"latency": "5m"}, {"latency": "-1ms"}, {"bandwidth": "1s"}])
def test_units_do_not_bypass_limits(params):
    assert list(find_problems("proxy-latency", PARAMS, params))


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        ("once ", ["pods", "nodes"]),
        ("once -c other.yaml ", ["other"]),
        ("-c other.yaml once ", ["other"]),
        ("once -c missing.yaml ", []),
        ("audit --monkey p", ["pods"]),
        ("once pods --fault pod-e", ["pod-evict"]),
        ("plugins node-c", ["node-cordon"]),
        ("day c", ["continue"]),
    ],
)
def test_shell_completion(shop, typed, offered):
    (shop.folder / "other.yaml").write_text(
        shop.config.read_text().replace("name: pods", "name: other").rpartition("  - ")[0]
    )
    line = {"COMP_WORDS": f"simian {typed}", "COMP_CWORD": str(len(typed.split(" ")))}
    assert run_simian(cwd=shop.folder, _SIMIAN_COMPLETE="complete_bash", **line).stdout.split() == offered


def test_parameter_in_seconds_accepts_a_unit():
    assert [GRACE.read(written) for written in (90, "90s", "1.5m")] == [90, 90, 90]
    with pytest.raises(ValueError, match="whole number of seconds"):
        GRACE.read("500ms")
