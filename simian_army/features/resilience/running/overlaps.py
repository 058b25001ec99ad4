"""Keep the effects of our own faults out of the test results. Durations are in seconds."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from simian_army.core.model.resilience.model import Progress
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import Value
from simian_army.features.resilience.replica import Stopped
from simian_army.features.resilience.running.experimenting import CANNOT_TEST

SCHEDULED_PATIENCE = 600.0
"""How long a scheduled run waits for a fault to end. It occupies a slot that another workload could use."""

ATTENDED_PATIENCE = 60.0
"""Enough for an evicted pod to be replaced, without keeping a user waiting for a long fault."""

_POLL_EVERY = 5.0
"""A wait ends after one whole interval without a fault, which also lets a restored Service's endpoints settle."""


class Overlapped(SimianError):
    """Raised if a fault may have affected what was just observed. The message names the fault."""


class Overlaps(Value):
    """A run's view of the faults around it. By default, there are none.

    - ``find``: describes a fault that has affected the service since the previous call; empty if there was none.
    - ``remove_replica``: removes the current replica, so that it adds no load to the fault and is never reused.
    - ``cut_last_run``: True if a fault kept the service's previous run from finishing.
    """

    find: Callable[[], str] = lambda: ""
    remove_replica: Callable[[], None] = lambda: None
    patience: float = SCHEDULED_PATIENCE
    cut_last_run: bool = False

    def check(self) -> None:
        """Raise ``Overlapped`` if a fault has been active since the previous check."""
        if overlap := self.find():
            raise Overlapped(overlap)

    @contextmanager
    def checking(self) -> Iterator[None]:
        """Check before and after a block, even if it could not test anything: a fault may be the reason."""
        self.check()
        try:
            yield
        except CANNOT_TEST:
            self.check()
            raise
        self.check()

    def wait_for_gap(self, progress: Progress, clock: Clock, deadline: float) -> bool:
        """Wait without a replica, and return whether the faults ended in time. ``deadline`` is in monotonic time.

        Raises:
            Stopped: the run has ended.
        """
        with suppress(*CANNOT_TEST):  # starting the next replica tries again, and reports the problem
            self.remove_replica()
        deadline = min(deadline, clock.monotonic() + self.patience)
        while clock.monotonic() < deadline:
            if progress.wait(_POLL_EVERY):
                raise Stopped
            if not self.find():
                return True
        return False
