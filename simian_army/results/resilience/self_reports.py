"""A published summary as its readers see it: a result that is only self-reported, because anyone could have written it.

It is shown next to the results in the ledger, and nothing else depends on it.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Literal

from simian_army.core.util.text import age
from simian_army.core.util.values import Value
from simian_army.results.resilience.published import PublishedTest

TITLE = "Self-reported results (not verified)"
CAVEAT = (
    "Self-reported results come from an annotation that anyone who can edit the workload can write. They do not count "
    "as tested, and close no weakness."
)


class SelfReport(Value):
    """The summary in a workload's annotation.

    - ``result``: ``ignored`` if the summary is invalid or belongs to another object, which ``detail`` then explains.
    - ``weaknesses``, ``exempt_weaknesses``: the IDs of the unresolved weaknesses.
    - ``is_current``: a test other than startup has a result for the current revision that has not expired.
    - ``is_in_ledger``: the ledger has the same or a newer result for each test, so the summary adds nothing.
    """

    result: Literal["failed", "passed", "outdated", "inconclusive", "ignored"]
    detail: str
    revision: str | None = None
    at: datetime | None = None
    weaknesses: Sequence[str] = ()
    exempt_weaknesses: Sequence[str] = ()
    is_current: bool = False
    is_in_ledger: bool = False
    tests: Sequence[PublishedTest] = ()

    def describe(self, now: datetime) -> str:
        """Return the weaknesses, the tests and their age in one line, without the result."""
        names = ", ".join((*self.weaknesses, *(f"{each} (exempt)" for each in self.exempt_weaknesses)))
        when = f"published {age(now - self.at)} ago" if self.at else ""
        return "; ".join(filter(None, (names, self.detail, when)))
