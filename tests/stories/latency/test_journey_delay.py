"""A journey measures a latency fault's caller that has no route of its own."""

import pytest

from simian_army.app import journey_traffic
from simian_army.app.queries.journey_tables import read_journey_table
from tests.stories.pooled_caller import DELAY, hold_to_the_end, inject, pooled_caller

JOURNEY = "{request: GET /products, within: 1m}, {request: GET /healthy, within: 1m}"


@pytest.mark.slow
def test_the_caller_is_restarted_and_the_table_shows_the_added_time(shop, monkeypatch):
    monkeypatch.setattr(journey_traffic, "VISIT_RATE", 10)
    with pooled_caller(shop, monkeypatch) as caller:
        shop.annotate("Deployment", "front", "simian-army/request", None)
        journeys = f"journeys: {{browse: {{workload: shop/front, steps: [{JOURNEY}]}}}}\n"
        shop.config.write_text(shop.config.read_text() + journeys)
        with shop.app() as app:
            verdict = hold_to_the_end(app, inject(app), caller)
            (web,) = read_journey_table(app, "browse").services

    assert verdict.kind == "passed"
    assert "The median response time of the journey browse rose" in verdict.explanation.users
    assert shop.evictions() >= 3
    assert (web.delay.state, web.delay.delay_ms) == ("slower", DELAY * 1000)
    assert web.delay.added_ms >= DELAY * 1000 / 2
