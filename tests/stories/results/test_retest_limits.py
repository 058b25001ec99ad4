"""A retest meets the limits of the probe that failed, although the monkey's own probe is laxer."""

import json
import re
from types import SimpleNamespace

import pytest

from simian_army.app.queries.coverage import read_coverage
from simian_army.measuring import sampling
from tests.stories.failures import simian
from tests.stories.shop import DONE, FAILED, REFUSED, events, monkey
from tests.stub_server import Reply, serving

pytestmark = pytest.mark.slow

SECRET = "hunter2"


@pytest.fixture
def page(shop, monkeypatch):
    """A page that responds with 503 after each eviction, until it is fixed."""
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    state = SimpleNamespace(url="", evictions=0, errors=0, is_fixed=False)

    def respond(_):
        if shop.evictions() > state.evictions:
            state.evictions = shop.evictions()
            state.errors = 0 if state.is_fixed else 3
        state.errors -= 1
        return Reply(503 if state.errors >= 0 else 200)

    with serving(respond) as server:
        state.url = f"{server.url}/work?token={SECRET}"
        yield state


def fail_game_day(shop, page, monkeys_probe):
    """Return the analysed run of a game day that accepts only status 200."""
    shop.configure(monkey("pods", "pod-evict", steady_state=f"[{{{monkeys_probe}, status: [200, 503], rate: 0}}]"))
    probes = f"[{{http: '{page.url}', rate: 0}}]"
    (shop.folder / "day.yaml").write_text(
        f"name: day\nsteady_state: {probes}\nsteps: [{{monkey: pods, target: shop/web}}]"
    )
    day = simian(shop, "gameday", "day.yaml", "--json")
    assert day.returncode == FAILED
    (run,) = json.loads(day.stdout)["steps"][0]["runs"]
    assert simian(shop, "analyse", run, "--cause", "a test").returncode == DONE
    return run


def is_open(shop):
    with shop.app() as app:
        return bool(read_coverage(app).failed)


@pytest.mark.parametrize(("is_fixed", "exit_code"), [(False, FAILED), (True, DONE)])
def test_retest_applies_the_limits_that_failed(shop, page, is_fixed, exit_code):
    run = fail_game_day(shop, page, f"http: '{page.url}'")
    page.is_fixed = is_fixed

    assert simian(shop, "inject", "--retest", run).returncode == exit_code
    assert is_open(shop) is not is_fixed


def test_laxer_run_closes_nothing_but_a_write_off_does(shop, page):
    run = fail_game_day(shop, page, f"http: '{page.url}'")

    laxer = simian(shop, "once", "pods", "--target", "shop/web", "--json")
    assert (laxer.returncode, is_open(shop)) == (DONE, True)

    probe = re.search(r"--write-off '([^']+)'", laxer.stdout)[1]
    assert simian(shop, "analyse", run, "--write-off", probe).returncode == DONE
    assert not is_open(shop)
    with shop.app() as app:
        assert SECRET not in str(events(app))


def test_retest_without_the_probe_prints_the_game_day(shop, page):
    run = fail_game_day(shop, page, f"http: '{page.url.replace('/work', '/healthz')}'")

    refused = simian(shop, "inject", "--retest", run)

    assert (refused.returncode, shop.evictions()) == (REFUSED, 1)
    assert re.search(r"simian gameday \S*day.yaml", " ".join((refused.stdout + refused.stderr).split()))
