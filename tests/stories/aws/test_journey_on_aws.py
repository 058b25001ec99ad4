"""A journey with a ``url`` can list AWS groups, and then judges their monkeys' faults."""

import json

import pytest

from simian_army.app import journey_traffic
from simian_army.measuring import sampling
from tests.stories.shop import DONE, KEY, monkey
from tests.stub_server import Reply, serving
from tools.command import run_simian


@pytest.mark.slow
@pytest.mark.parametrize(("keys", "has_visits"), [({}, True), ({"traffic": "false", "callers": "false"}, False)])
def test_a_monkeys_fault_runs_the_journey(tmp_path, monkeypatch, keys, has_visits):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.5)
    monkeypatch.setattr(journey_traffic, "VISIT_RATE", 20)
    hosts = monkey("hosts", "instance-terminate", on="aws", select="{labels: app=web}", **keys)
    with serving(lambda _: Reply(200)) as server:
        journeys = json.dumps({"home": {"url": server.url, "steps": ["GET /"], "required": ["web"]}})
        head = f"fleet: shop\nkey: {KEY}\ndry_run: false\nplatforms: {{aws: {{embedded: true}}}}"
        (tmp_path / "simian.yaml").write_text(f"{head}\njourneys: {journeys}\nmonkeys: [{hosts}]\n")
        done = run_simian("once", "hosts", cwd=tmp_path)

    assert done.returncode == DONE, done.stdout
    assert ("visits of the journey home failed" in " ".join(done.stdout.split())) is has_visits
    assert bool(server.requests) is has_visits
    assert "not measured:" not in done.stdout
