"""Describe what an attended test has found to test, and how scheduled tests can cover it too."""

from typing import Any

from msgspec import to_builtins

from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.routes import route_json
from simian_army.results.resilience.result import annotate_command

SCHEDULED = "Scheduled tests cover only the routes and dependencies in annotations. To add those found here:"


def discovery_json(report: ResilienceReport) -> dict[str, Any]:
    """Return the ``discovery`` field of ``simian test --json``."""
    return {
        "paths": [{**route_json(each.path), "source": to_builtins(each.source)} for each in report.paths],
        "dependencies": [
            {"name": test.dependency, "source": to_builtins(test.source)} for test in report.tests if test.dependency
        ],
        "outside_addresses": list(report.outside_addresses),
        "annotations": dict(report.annotations),
        "annotate_command": annotate_command(report.workload, report.annotations),
    }
