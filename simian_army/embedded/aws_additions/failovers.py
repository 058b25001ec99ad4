"""The base class for simulated RDS and ElastiCache failovers. It also lets tests modify moto's responses."""

from collections.abc import Callable
from datetime import datetime, timedelta

from simian_army.core.util.clock import SystemClock
from simian_army.embedded.aws_additions.base import Addition, AwsRequest, Body


class Failovers(Addition):
    """Base class for simulated failovers. A failover advances one step on each ``DescribeEvents`` request.

    - ``is_paused``: if True, ``DescribeEvents`` requests do not advance the failovers.
    - ``fields``: values that override those in moto's ``Describe*`` responses, keyed by resource name.
    - ``failovers``: the names of the databases and caches for which a failover request was accepted.
    """

    def __init__(self) -> None:
        self.is_paused = False
        self.fields: dict[str, Body] = {}
        self.failovers: list[str] = []
        self.events: list[Body] = []
        self._steps: dict[str, list[Callable[[], object]]] = {}

    def show(self, name: str, **fields: object) -> None:
        """Make future ``Describe*`` responses report these field values for the named database or cache."""
        self.fields[name] = {**self.fields.get(name, {}), **fields}

    def report(self, source: str, source_type: str, message: str, ago: timedelta = timedelta(0)) -> None:
        """Add an event for ``DescribeEvents`` to return. Its timestamp is the current time minus ``ago``."""
        event = {"SourceIdentifier": source, "SourceType": source_type, "Message": message}
        self.events.append({**event, "Date": SystemClock().now() - ago})

    def advance(self) -> None:
        """Advance each failover by one step."""
        for steps in list(self._steps.values()):
            if steps:
                steps.pop(0)()

    def describe_events(self, request: AwsRequest) -> Body:
        """Return the failover events and any events that tests have added."""
        if not self.is_paused:
            self.advance()
        params = request.params
        hour_ago = SystemClock().now() - timedelta(hours=1)
        start = datetime.fromisoformat(params["StartTime"]) if "StartTime" in params else hour_ago
        wanted = {key: params[key] for key in ("SourceIdentifier", "SourceType") if key in params}
        return {"Events": [each for each in self.events if each["Date"] >= start and wanted.items() <= each.items()]}

    def _begin(self, name: str, *steps: Callable[[], object]) -> None:
        self.failovers.append(name)
        self._steps[name] = list(steps)

    def _is_failing_over(self, name: str) -> bool:
        return bool(self._steps.get(name))
