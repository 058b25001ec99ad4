"""The scale of response times, and the timeline of a delay."""

from datetime import timedelta

import pytest

from simian_army.core.util.values import replace
from simian_army.report.charts import Axis, fault_chart, probe_chart
from simian_army.report.model import InjectedFault, MeasuredProbe, Section
from simian_army.report.words import time_line
from simian_army.results.base.measurements import Measurement, Sample
from simian_army.results.base.sent_requests import RequestSecond
from tests.report.recording import NOON

START = NOON.timestamp()
AXIS = Axis(START, START + 1000, START + 1000)  # one second is one unit of the chart
AT = {seconds: NOON + timedelta(seconds=seconds) for seconds in (0, 200, 500, 900)}
RESTARTING = InjectedFault(
    "service shop/db", "service-latency", AT[0], AT[900], 300, "", "reverted", "", "clean", None, has_restarts=True
)


def bars(fault: InjectedFault) -> dict[str, tuple[float, float]]:
    boxes = (shape.attrib for shape in fault_chart([fault], AXIS))
    return {box["class"]: (float(box["x"]), float(box["x"]) + float(box["width"])) for box in boxes}


@pytest.mark.parametrize(("limit", "top"), [(5000, "157 ms"), (200, "200 ms")])
def test_distant_limit_does_not_flatten_response_times(limit: int, top: str) -> None:
    samples = (Sample(START, 4.0, fine=True), Sample(START + 1, 157.0, fine=True))
    probe = MeasuredProbe("page", "held", "", (Measurement("page", "during", samples, high=limit, unit="ms"),))
    assert probe_chart(probe, [], AXIS).top == top


def test_timeline_shows_when_the_delay_was_on() -> None:
    fault = replace(RESTARTING, delayed=AT[200], restored=AT[500])
    assert bars(fault) == {"proxied": (0, 900), "fault": (200, 500)}
    assert [at for at, _ in time_line(Section("run", "passed", "", "", faults=(fault,)))] == list(AT.values())


def test_delay_that_never_began_has_no_bar() -> None:
    assert bars(RESTARTING) == {"proxied": (0, 900)}


def test_failed_sample_is_plotted_at_its_slowest_response():
    samples = (Sample(START + 0.5, 20.0, fine=True), Sample(START + 2.5, 330.0, fine=False))
    times = ((20.0, 25.0), (300.0, 947.0), (330.0, 340.0))
    seconds = tuple(RequestSecond(int(START) + number, 10, 0, *each) for number, each in enumerate(times))
    measured = Measurement("page", "during", samples, high=500, unit="ms", requests=seconds)
    assert probe_chart(MeasuredProbe("page", "broken", "", (measured,)), [], AXIS).top == "947 ms"
