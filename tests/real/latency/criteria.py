"""The pass criteria for `make latency`. Never change a criterion to fit a measurement.

Response times and errors come from the benchmark's own requests. Only the start and end of the delay come from the
ledger.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from math import nan

from simian_army.core.evidence.causes import CauseCode
from tests.real.harness.report import Criterion
from tests.real.harness.traffic import Result, errors, median_ms
from tests.real.latency.scenarios import Scenario

RATE = 5
"""The requests per second that each caller gets."""
SLOWER_SHARE = 0.95
TIMEOUT_MS = 1000
"""The timeout of the callers that have one, which is the longest that the delay can slow them down."""
EXIT_CODES = {"slower": 0, "falls back": 0, "fails": 1, "not exposed": 4, "undone": 4}


@dataclass(frozen=True)
class Measurement:
    """What happened to one caller.

    ``requests`` are all requests until the proxy pods were gone. ``before`` started before the command, and ``during``
    during the delay. ``reported_exposed`` is None if the run's result does not list the caller.
    """

    caller: str
    requests: Sequence[Result]
    before: Sequence[Result]
    during: Sequence[Result]
    was_restarted: bool
    reported_exposed: bool | None

    def share_slower(self, scenario: Scenario) -> float:
        """Return the share of the requests during the delay that took at least the delay, or the caller's timeout."""
        threshold = min(scenario.delay_ms, TIMEOUT_MS)
        return sum(request.ms >= threshold for request in self.during) / len(self.during) if self.during else nan


@dataclass(frozen=True)
class Trial:
    """A scenario's run. ``healed`` counts how often a controller restored the Service's selector."""

    scenario: Scenario
    exit_code: int
    measurements: Sequence[Measurement]
    healed: int = 0
    cause: str = ""


def judge(trial: Trial) -> Iterator[Criterion]:
    """Judge the run's exit code, and each caller's requests."""
    scenario = trial.scenario
    expected = EXIT_CODES[scenario.expectation]
    yield Criterion(f"{scenario.name}: exit code {expected}", trial.exit_code == expected, f"it was {trial.exit_code}")
    if scenario.expectation == "fails":  # each of these callers gives up before the delay has passed
        cause = CauseCode.SHORT_TIMEOUT
        yield Criterion(f"{scenario.name}: the cause is {cause}", trial.cause == cause, trial.cause or "none")
    if scenario.expectation == "undone":
        yield Criterion(f"{scenario.name}: the selector is restored once", trial.healed == 1, f"count: {trial.healed}")
    for measurement in trial.measurements:
        for claim, is_met, evidence in _judge_caller(scenario, measurement):
            yield Criterion(f"{scenario.name}: {measurement.caller} {claim}", is_met, evidence)


def _judge_caller(scenario: Scenario, measurement: Measurement) -> Iterator[tuple[str, bool, str]]:
    # Otherwise, a busy machine could be mistaken for the delay.
    baseline = median_ms(measurement.before)
    is_healthy = baseline < scenario.delay_ms / 2 and not errors(measurement.before)
    yield "is healthy before the run", is_healthy, f"{baseline:.0f} ms; {_count_errors(measurement.before)}"

    if scenario.expectation == "undone":
        yield "is not reported as exposed", not measurement.reported_exposed, f"exposed: {measurement.reported_exposed}"
        yield "never fails", not errors(measurement.requests), _count_errors(measurement.requests)
        yield "keeps its pods", not measurement.was_restarted, f"restarted: {measurement.was_restarted}"
        return

    is_exposed = scenario.expectation != "not exposed"
    report = "is reported as exposed" if is_exposed else "is reported as not exposed"
    yield report, measurement.reported_exposed is is_exposed, f"exposed: {measurement.reported_exposed}"

    if scenario.expectation == "fails":
        yield "fails during the delay", bool(errors(measurement.during)), _count_errors(measurement.during)
        return

    yield "never fails", not errors(measurement.requests), _count_errors(measurement.requests)
    share = measurement.share_slower(scenario)
    evidence = f"{share:.1%} of {len(measurement.during)} requests were slower"
    if is_exposed:
        lasted = len(measurement.during) >= RATE * scenario.hold_seconds / 2  # a share of a few requests proves little
        yield "is slower", lasted and share >= SLOWER_SHARE, evidence
    else:
        yield "is not slower", median_ms(measurement.during) < scenario.delay_ms / 2, evidence
        yield "keeps its pods", not measurement.was_restarted, f"restarted: {measurement.was_restarted}"


def _count_errors(requests: Sequence[Result]) -> str:
    return f"{len(errors(requests))} of {len(requests)} requests failed"
