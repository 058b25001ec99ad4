"""Store the pass and fail verdicts of a release comparison that is defined in simian.yaml.

With this history, a new verdict can take into account small regressions that have built up over several releases.
"""

from collections.abc import Callable
from datetime import timedelta

from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.core.util.values import Value, replace
from simian_army.judge.losses.history import HistoryStore
from simian_army.judge.losses.names import Naming, has_role, name_releases
from simian_army.judge.losses.totals import add_up
from simian_army.judge.metrics.releases import Releases
from simian_army.judge.model import Rules
from simian_army.judge.two_releases import Compared

KEEP_AGAIN = timedelta(minutes=5)
"""The minimum time before the same verdict is stored again for the same pair of releases."""


class KeptAnswers(Value):
    """Stores the verdicts of a release comparison, to detect regressions that accumulate over several releases.

    ``name`` identifies the comparison in simian.yaml. ``open_store`` opens the store that holds its past results.
    """

    name: str
    open_store: Callable[[str], HistoryStore]
    clock: Clock

    def add(self, compared: Compared, rules: Rules, began: float, namespace: str = "") -> Compared:
        """Add a pass or fail result to the release history. Return the result, updated with any cumulative regressions.

        Regressions are added up over all releases since the baseline release. An inconclusive result is not stored, and
        is returned unchanged. ``began`` is the Unix time at which the new release started.

        If the history is unavailable, a ``pass`` becomes ``inconclusive``, because the total regression is unknown.
        """
        judgement = compared.judgement
        releases = compared.measured.releases
        now = self.clock.now()
        if judgement.verdict == "inconclusive":
            return compared
        try:
            store = self._store(releases, namespace)
            history = store.read()
            is_repeated = any(last.at and began < last.at.timestamp() for last in history.entries[-1:])
            names = name_releases(releases, Naming(), history, is_repeated=is_repeated)
            totals = add_up(judgement, compared.metrics, (names.new, names.old), history, rules)
            said = [
                (each.new, each.old, each.verdict) for each in history.entries if each.at and now - each.at < KEEP_AGAIN
            ]
            if (names.new, names.old, totals.entry.verdict) not in said:
                store.add(replace(totals.entry, at=now))
        except LedgerError as error:
            reason = f"{judgement.reason}; could not check for regressions that accumulate across releases: {error}"
            verdict = "fail" if judgement.verdict == "fail" else "inconclusive"
            return replace(compared, judgement=replace(judgement, verdict=verdict, reason=reason))
        return replace(compared, judgement=totals.judgement, losses=totals.losses)

    def accept(self, releases: Releases, namespace: str = "") -> str:
        """Make the older of the two ``releases`` the new baseline, and return the name under which it is stored.

        Later comparisons measure cumulative regressions from this baseline.

        Raises:
            UsageError: the release is not in the history.
            LedgerError: the release history cannot be read or updated.
        """
        store = self._store(releases, namespace)
        history = store.read()
        old = name_releases(releases, Naming(), history, is_repeated=False).old
        if old not in history.releases():
            raise UsageError(f"no verdict is stored for {releases[1]}, so it cannot become the baseline")
        store.name_good(old)
        return old

    def _store(self, releases: Releases, namespace: str) -> HistoryStore:
        """Open the history of past comparisons for these releases.

        Names such as ``web-canary`` and ``web-stable`` identify a workload rather than a version. With such names, each
        workload has a separate history.
        """
        name = f"{self.name} in {namespace}" if namespace else self.name
        return self.open_store(f"{name}/{releases[1]}" if has_role(releases) else name)
