"""A reading is repeated until it is complete, and never forgets the errors that it has seen."""

import pytest

from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.util.values import replace
from simian_army.counters.waiting import ReadSchedule, ScrapePending

UNREAD = UserRequests("shop/Deployment/api", "api", "proxy", gap="prometheus down")
OUTAGE = replace(UNREAD, gap="", requests=600, errors=300, seconds=60)


def test_failed_first_read_is_repeated_until_the_limit():
    schedule = ReadSchedule(UNREAD, retry_until=60)
    schedule.add(UNREAD, now=0)
    assert (schedule.is_complete, schedule.due) == (False, 5)
    schedule.add(UNREAD, now=60)
    assert schedule.is_complete


@pytest.mark.parametrize("gap", ["prometheus down", "no series", "no baseline"])
def test_server_that_lost_its_samples_erases_no_errors(gap):
    schedule = ReadSchedule(UNREAD, retry_until=60)
    schedule.add(ScrapePending(15, 19, OUTAGE), now=0)
    schedule.add(replace(UNREAD, gap=gap), now=60)
    assert (schedule.is_complete, schedule.counted) == (True, OUTAGE)
