"""Read a step's probe that must turn unhealthy during its fault. ``results/runs/alerts.py`` judges the reads."""

import threading

from msgspec import Struct, field

from simian_army.core.util.clock import Clock
from simian_army.core.util.values import replace
from simian_army.measuring import sampling
from simian_army.results.base.measurements import Answer, Measure
from simian_army.results.runs.alerts import ExpectedAlert


class AlertWatch(Struct):
    """Polls one probe with ``fires_within`` in a thread. Unlike the steady state, it never ends a fault."""

    expected: ExpectedAlert
    measure: Measure
    clock: Clock
    reads: list[Answer] = field(default_factory=list)
    _over: threading.Event = field(default_factory=threading.Event)
    _thread: threading.Thread | None = None

    def begin(self) -> str:
        """Start polling if the probe is healthy. Otherwise, return why no fault may be injected."""
        read = self._read()
        if not read.sample.fine:
            return f"the expected alert must be readable, and not firing, before the fault: {read.detail}"
        self._thread = threading.Thread(target=self._poll, name="alert", daemon=True)
        self._thread.start()
        return ""

    @property
    def is_polling(self) -> bool:
        """True while more reads can be expected."""
        return self._thread is not None and self._thread.is_alive()

    def close(self) -> None:
        """Stop polling."""
        self._over.set()
        if self._thread:
            self._thread.join()

    def _poll(self) -> None:
        while not self.clock.wait(self._over, sampling.EVERY):
            self._read()

    def _read(self) -> Answer:
        """Read the probe. A read has the time of its response, so that it never precedes the fault that it shows."""
        (answer,) = self.measure(())
        read = replace(answer, sample=replace(answer.sample, at=self.clock.now().timestamp()))
        self.reads.append(read)
        return read
