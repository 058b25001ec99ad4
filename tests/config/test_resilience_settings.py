"""The settings and options for the size of a burst and the length of an outage."""

import pytest

from simian_army.config.reading import read_section
from simian_army.config.resilience.section import ResilienceSection
from simian_army.core.util.errors import UsageError
from simian_army.features.resilience.actions.options import parse_outage


@pytest.mark.parametrize(
    ("configured", "burst", "rate"),
    [
        ({}, 20, None),
        ({"burst": 0}, 0, None),
        ({"rate": 5}, 20, 5),
        ({"outstanding": 10}, 10, None),
        ({"outstanding": 200, "rate": 2}, 20, 2),
        ({"outstanding": 10, "rate": 2, "burst": 20}, 20, None),
    ],
)
def test_configured_limits_apply_to_the_default_burst(configured, burst, rate):
    settings = read_section(ResilienceSection, configured).as_settings()
    assert (settings.burst, settings.burst_rate) == (burst, rate)


@pytest.mark.parametrize("text", ["180", "180.0", "180s", "3m"])
def test_outage_is_seconds_or_a_duration(text):
    assert parse_outage(text) == 180


@pytest.mark.parametrize("text", ["", "0", "-5", "nan", "1e999", "31m", "soon", "9" * 30 + "d"])
def test_invalid_outage_is_a_usage_error(text):
    with pytest.raises(UsageError, match="outage"):
        parse_outage(text)
