"""Decide when the fault is over: its time is up, the agent has ended it, or the agent has gone silent."""

from contextlib import suppress
from datetime import datetime
from pathlib import Path

import msgspec

from simian_army.core.util.clock import Clock
from simian_army.core.util.conversion import decode
from simian_army.core.util.values import Value
from simian_army.sidecar.proxy_pod.messages import CONFIRMED, DELAY_UNTIL, ENDING, Measurement, ProxySpec


class Progress(Value):
    """The controller's state, which is saved to a file so that it survives a container restart.

    - ``began``: when the controller first started, in seconds since the node booted.
    - ``accepted``: how many connections the pod had accepted by then.
    - ``tested``: true once the startup checks have passed, so that the pod may receive traffic. These checks verify
      that the upstreams are reachable and that the Service being measured, if any, responds.
    - ``before``: the response time of the Service or host before the fault; None if it was not measured.
    - ``over``: why the fault is over; empty if it is not.
    - ``delayed``: when the deferred toxics were applied, in seconds since the node booted; None until then.
    """

    began: float
    accepted: int
    tested: bool = False
    before: Measurement | None = None
    over: str = ""
    delayed: float | None = None


def read_progress(file: Path) -> Progress | None:
    """Return the progress that the controller saved before it restarted, or None if nothing was saved.

    If the file is corrupt, report the fault as over rather than risk restarting a fault that has ended.
    """
    try:
        return decode(file.read_bytes(), Progress)
    except FileNotFoundError:
        return None
    except msgspec.DecodeError:
        return Progress(began=0, accepted=0, over=f"{file} is damaged")


def write_progress(file: Path, progress: Progress) -> None:
    """Save the controller's state to ``file`` atomically."""
    new = file.with_suffix(".new")
    new.write_bytes(msgspec.json.encode(progress))
    new.replace(file)


class Ending:
    """Decides when to end the fault, based on the pod's annotations and the current time.

    ``by_agent`` is true if the agent ended the fault. ``delay_until`` is set once it has requested the deferred toxics.
    """

    def __init__(self, spec: ProxySpec, clock: Clock, annotations: Path, began: float) -> None:
        self.by_agent = False
        self.delay_until: datetime | None = None
        self._spec = spec
        self._clock = clock
        self._file = annotations
        self._began = began
        self._confirmed = ""
        self._confirmed_at = clock.monotonic()

    def check(self, *, unused: bool, delayed: float | None = None) -> str:
        """Return the reason to end the fault, or an empty string if the fault should continue.

        A fault normally ends if the agent stops sending heartbeats. That rule is skipped if no client has connected to
        this pod yet (``unused``), because the pod is not slowing anything down. ``delayed`` is as in ``Progress``.
        """
        now = self._clock.monotonic()
        with suppress(OSError):
            annotations = read_annotations(self._file.read_text())
            self.by_agent = self.by_agent or ENDING in annotations
            self.delay_until = self.delay_until or parse_time(annotations.get(DELAY_UNTIL, ""))
            if annotations.get(CONFIRMED, "") != self._confirmed:
                self._confirmed = annotations.get(CONFIRMED, "")
                self._confirmed_at = now
        if unused:
            self._confirmed_at = now
        if self.by_agent:
            return "the agent has ended the fault"
        deferred = self._spec.deferred
        if deferred and self.delay_until:
            # Use both clocks, so that a node whose clock is behind the agent's does not extend the delay.
            lasted = 0.0 if delayed is None else now - delayed
            if lasted >= deferred.seconds or self._clock.now() >= self.delay_until:
                return f"the delay reached its duration of {deferred.seconds:g} s"
        return why_over(self._spec, self._clock.now(), now - self._began, now - self._confirmed_at)


def parse_time(text: str) -> datetime | None:
    """Parse an annotation's ISO 8601 time. Return None if it is invalid or has no time zone."""
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        return None
    return time if time.tzinfo else None


def read_annotations(text: str) -> dict[str, str]:
    """Read annotations as the downward API writes them: lines of ``name="value"``."""
    pairs = (line.partition("=") for line in text.splitlines())
    return {name: value.strip('"') for name, _, value in pairs}


def why_over(spec: ProxySpec, now: datetime, lasted: float, silent: float) -> str:
    """Return why the fault has expired, or an empty string if it may continue.

    ``lasted`` is the time since the fault began, and ``silent`` is the time since the agent's last heartbeat, both in
    seconds.
    """
    if now >= spec.until:
        return f"the fault reached its deadline at {spec.until:%H:%M:%S} UTC"
    if lasted < 0:
        return "the node was restarted"
    if lasted >= spec.seconds:
        return f"the fault reached its maximum duration of {spec.seconds:g} s"
    if silent >= spec.silence:
        return f"the agent has sent no heartbeat for {spec.silence:g} s"
    return ""
