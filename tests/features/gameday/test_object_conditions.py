"""GitOps tools can wait for a GameDay: kstatus reads its conditions Reconciling and Stalled."""

from datetime import UTC, datetime

import pytest

from simian_army.config.gameday_status import Status
from simian_army.features.gameday.objects.status import with_conditions

SCHEDULED = {"schedule": {"every": "1h"}}
SUSPENDED = {"suspend": True}


@pytest.mark.parametrize(
    ("spec", "phase", "result", "expected"),
    [
        *(({}, phase, "", ["Reconciling"]) for phase in ("Pending", "Running", "Waiting", "Suspended")),
        *(({}, "Finished", result, ["Stalled"]) for result in ("failed", "inconclusive", "not tested")),
        ({}, "Finished", "passed", []),
        (SCHEDULED, "Running", "", []),
        (SCHEDULED, "Scheduled", "failed", []),
        (SUSPENDED, "Suspended", "", []),
        (SCHEDULED, "Invalid", "not tested", ["Stalled"]),
    ],
)
def test_kstatus_conditions(spec, phase, result, expected):
    status = with_conditions(
        Status(phase=phase, result=result, message="why"), Status(), spec, datetime(2026, 1, 1, tzinfo=UTC)
    )
    found = [each for each in status.conditions if each.type in ("Reconciling", "Stalled")]
    assert [(each.type, each.status, each.message) for each in found] == [(name, "True", "why") for name in expected]
