"""Run the waiting retests after each scheduled run: one at a time, and each after the previous verdict."""

import threading
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime

from msgspec import Struct, field

from simian_army.agent.failure_watcher import FailureWatcher
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.runs import FailureData, RunData
from simian_army.core.plugins.discovery import describe_error
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.values import Value, replace
from simian_army.engine.engine import Engine
from simian_army.scheduler.monkeys import LONGEST_SERIES


class _Series(Value):
    """The retests that may start between the scheduled run at ``began`` and ``until``. ``previous`` is a run's ID."""

    began: datetime
    until: datetime
    previous: str


class RetestSeries(Struct):
    """The leader's task that starts the retests. ``on_run`` gets each one's ID, once it has started its faults."""

    engine: Engine
    failures: FailureWatcher
    on_run: Callable[[str], None] = lambda _run: None
    _series: dict[str, _Series] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def follow(self, run: Run) -> None:
        """Let the waiting retests follow a scheduled run."""
        self._begin(run.entry, run.at, run.id, is_retest=run.retest is not None)

    def resume(self) -> None:
        """Continue the series that an earlier leader began.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        context = self.engine.context
        with self._lock:
            self._series.clear()
        began = dict[str, datetime]()
        latest = dict[str, tuple[str, bool]]()
        for fired in context.ledger.query(phase=Phase.FIRED, since=context.clock.now() - LONGEST_SERIES):
            start = RunData.of(fired)
            if start.is_scheduled:
                latest[fired.entry] = fired.run, start.retest is not None
                began |= {} if start.retest else {fired.entry: start.at}
        for name in began.keys() & self.failures.monkeys.by_name.keys():
            previous, is_retest = latest[name]
            self._begin(name, began[name], previous, is_retest=is_retest)

    def run_once(self) -> None:
        """Start each monkey's next retest, if its previous run has a verdict."""
        for name, series in self._series.copy().items():
            with suppress(LedgerError):  # the next call tries again, and other tasks report the outage
                following = self._advance(name, series)
                with self._lock:
                    if self._series.get(name) is not series:  # the next scheduled run has begun its own
                        continue
                    if following:
                        self._series[name] = following
                    else:
                        del self._series[name]

    def _begin(self, name: str, at: datetime, previous: str, *, is_retest: bool) -> None:
        monkeys = self.failures.monkeys
        monkey = monkeys.by_name[name]
        if can_retest(monkey) and not (is_retest and self._gets_no_verdict_soon(monkey)):
            with self._lock:
                self._series[name] = _Series(at, monkeys.retests_until(name, at), previous)

    def _advance(self, name: str, series: _Series) -> _Series | None:
        """Start a retest if it is time for one. Return the series as it stands then, or None if it has ended."""
        context = self.engine.context
        if not self._may_start(series):
            return None
        if any(intent.run == series.previous for intent, _ in context.ledger.without_outcome()):
            return series
        try:
            queue = self.failures.read_queue(context.clock.now())
            retest = queue.next_retest(context, self.failures.monkeys.by_name[name], series.began)
            if retest is None or not self._may_start(series):
                return None
            fired = self.engine.fire(retest, context.clock.now(), is_scheduled=True)
        except LedgerError:
            raise
        except Exception as error:  # noqa: BLE001 - a plug-in may raise anything, and must not do so every second
            run = self.engine.new_run(self.failures.monkeys.by_name[name], context.clock.now())
            failure = FailureData(error=describe_error(error))
            context.ledger.append(context.event_factory.create(Phase.FAILED, run, payload=failure))
            return None
        self.on_run(fired.run.id)
        if fired.error or self._gets_no_verdict_soon(retest):
            return None
        return replace(series, previous=fired.run.id)

    def _may_start(self, series: _Series) -> bool:
        context = self.engine.context
        return context.leads and not context.stopping.is_set() and context.clock.now() < series.until

    def _gets_no_verdict_soon(self, monkey: ConfiguredMonkey) -> bool:
        """Return True if a monkey's retest ends its series, because it waits for approval or injects nothing."""
        return bool(monkey.approval) or self.engine.context.is_dry_run(monkey)


def can_retest(monkey: ConfiguredMonkey) -> bool:
    """Return True if a monkey's faults can fail workloads whose owners can request retests."""
    return bool(monkey.plugin.needs.faults) and monkey.platform.name == "kubernetes"
