"""Simulate the delay with which CloudWatch publishes metrics. moto returns a data point as soon as it is stored."""

from datetime import timedelta
from typing import ClassVar

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.embedded.aws_additions.base import Addition, AwsRequest, Body, HttpAnswer


class LateMetrics(Addition):
    """Hides each data point until ``delay`` seconds after its timestamp, which is the start of its period."""

    service: ClassVar[str] = "monitoring"

    def __init__(self) -> None:
        self.clock: Clock = SystemClock()
        self.delay = 0.0

    def answer(self, request: AwsRequest) -> HttpAnswer:
        return super().answer(request) if self.delay else request.pass_on()

    def get_metric_data(self, request: AwsRequest) -> Body:
        """Return only the data points that have been published."""
        newest = self.clock.now() - timedelta(seconds=self.delay)
        response = request.usual_answer()
        for result in response["MetricDataResults"]:
            points = zip(result["Timestamps"], result["Values"], strict=True)
            published = {at: value for at, value in points if at <= newest}
            result.update(Timestamps=list(published), Values=list(published.values()))
        return response
