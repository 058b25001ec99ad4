"""Find out why a caller failed under a delay, by comparing its requests' times with that delay."""

from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.delay_times import LONGEST_WAIT, DelayTimes, Spread
from simian_army.core.evidence.fault_evidence import ProbeEvidence, WorkloadEvidence
from simian_army.core.util.values import replace
from simian_army.results.base.explanation import UNKNOWN

FEWEST = 3
"""The fewest response times that show a pattern."""

MOST = 0.8
"""The share of the delayed requests that a short timeout must fail. It would not let any of them succeed."""

INSTANT_MS = 40
"""The most milliseconds beyond the usual response time in which an error counts as immediate."""

STEADY = 0.25
"""The largest gap between the quartiles of steady response times, as a share of their median."""

GROWTH = 1.5
"""The factor by which response times must rise to count as growing. A busy node alone adds far less."""

SERIES = 1.8
"""The multiple of the delay that counts as two calls. The baseline that is subtracted may have been slow."""

UNREADY_LAG = 0.5
"""The seconds by which kube-proxy may learn of an unready pod before we do."""

_NO_RESPONSE = f"requests got no response within {LONGEST_WAIT:g} s"


def delay_cause(unknown: FailureCause, caller: WorkloadEvidence, route: ProbeEvidence, delay_ms: int) -> FailureCause:
    """Return ``unknown`` with the one cause that fits a caller's failing route, or else with what was observed."""
    times = route.delay_times or DelayTimes(began=0.0)
    usual_ms = route.before_ms or 0.0
    delay = f"the delay of {_time_text(delay_ms)}"
    errors_began = route.harm_began or min(failure.first for failure in route.failures)
    if any(times.began <= at <= errors_began + UNREADY_LAG for at in caller.unready_at):
        text = f"Its readiness probe probably calls the dependency: under {delay}, it turned unready before it failed."
        return replace(unknown, code=CauseCode.READINESS_DEPENDENCY, text=text)

    texts = dict[CauseCode, str]()
    if times.errors and _gives_up_early(times, usual_ms, delay_ms):
        wait = _time_text(times.errors.median)
        texts[CauseCode.SHORT_TIMEOUT] = f"The caller's timeout is probably below {delay}: it gave up after {wait}."
    if _has_grown(times, usual_ms + delay_ms):
        texts[CauseCode.QUEUEING] = f"Its requests probably queue, as in a small pool: under {delay}, {_growth(times)}."
    elif times.responses and _is_steady(times.responses) and times.responses.low - usual_ms >= SERIES * delay_ms:
        took = f"{_time_text(times.responses.median)}, or {(times.responses.median - usual_ms) / delay_ms:.1f} times"
        texts[CauseCode.SERIAL_CALLS] = f"It probably makes calls in series, or retries: requests took {took} {delay}."
    if times.unanswered > times.timed / 2:
        texts[CauseCode.DEPENDENCY_HANG] = f"It probably hung: under {delay}, {_NO_RESPONSE}."

    if len(texts) == 1:
        code, text = texts.popitem()
        return replace(unknown, code=code, text=text)
    observed = ", and ".join(_observations(times, usual_ms, delay_ms)) or "its requests failed"
    return replace(unknown, text=f"{UNKNOWN} Under {delay}, {observed}.", is_inferred=False)


def _gives_up_early(times: DelayTimes, usual_ms: float, delay_ms: int) -> bool:
    errors = times.errors
    if not (errors and times.responses and _is_steady(errors) and errors.count >= MOST * times.responses.count):
        return False
    return INSTANT_MS < errors.median - usual_ms < delay_ms


def _has_grown(times: DelayTimes, one_call_ms: float) -> bool:
    has_enough = times.responses is not None and times.responses.count >= FEWEST
    return has_enough and times.last_ms >= GROWTH * max(times.first_ms, one_call_ms)


def _is_steady(spread: Spread) -> bool:
    return spread.count >= FEWEST and spread.high - spread.low <= STEADY * spread.median


def _observations(times: DelayTimes, usual_ms: float, delay_ms: int) -> list[str]:
    observed = list[str]()
    if _has_grown(times, usual_ms + delay_ms):
        observed.append(_growth(times))
    elif times.errors and times.errors.median - usual_ms <= INSTANT_MS:
        observed.append("requests failed immediately")
    elif times.errors:
        observed.append(f"requests failed after about {_time_text(times.errors.median)}")
    elif times.responses:
        observed.append(f"responses took about {_time_text(times.responses.median)}")

    if times.unanswered:
        observed.append(_NO_RESPONSE)
    elif times.released_ms:
        observed.append(f"requests were still waiting after {_time_text(times.released_ms)}, when it was removed")
    return observed


def _growth(times: DelayTimes) -> str:
    return f"response times grew from {_time_text(times.first_ms)} to {_time_text(times.last_ms)}"


def _time_text(milliseconds: float) -> str:
    return f"{milliseconds:.0f} ms" if milliseconds < 1000 else f"{round(milliseconds / 1000, 2):g} s"
