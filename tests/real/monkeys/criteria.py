"""Compare what Simian Army reported with what was expected, and with what users experienced."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from simian_army.core.evidence.causes import CauseCode
from tests.real.harness.report import Criterion, none_of
from tests.real.harness.traffic import Result, errors, median_ms
from tests.real.monkeys.model import Case, Experience
from tests.real.monkeys.monitoring import PROXY_TIMEOUT, SCRAPE_SECONDS

EXIT_CODES = {"passed": 0, "not tested": 0, "failed": 1, "inconclusive": 4}
LONGEST_WAIT = PROXY_TIMEOUT + SCRAPE_SECONDS + 10
"""The most seconds that waiting for hung requests and a scrape may add to a run."""
KUBERNETES_CAUSES = set(CauseCode) - {CauseCode.LIFECYCLE_HOOK}
"""The causes that our nodes can provoke. Only an Auto Scaling group has lifecycle hooks."""
SLOWER_BY_MS = 100
SLOWER_SHARE = 0.1
"""The share of a run's requests that must be slower. A run also includes its preparation and the recovery."""
FEWEST_SLOWER = 20
"""In a run of ten seconds, one stall of a busy machine would exceed that share."""
OUTAGE_SECONDS = 4
"""Requests fail in this many different seconds of an outage. Those that a stopping pod cuts span fewer."""


@dataclass(frozen=True)
class Trial:
    """What was observed in one case. Results are labels such as ``passed (unmeasured)``, by workload."""

    name: str
    case: Case
    result: str
    exit_code: int
    workloads: Mapping[str, str]
    coverage: Mapping[str, str]
    """Each workload's overall state in ``simian coverage`` after the run."""
    proved: Collection[str]
    """The workloads that ``simian conform`` calls proved after the run."""
    baseline: Sequence[Result]
    requests: Sequence[Result]
    cause: str = ""
    """The code of the cause that the run named."""
    commands: Mapping[str, bool] = field(default_factory=dict)
    """Whether each command that the result printed has worked."""
    explanation: str = ""
    check: Mapping[str, str] = field(default_factory=dict)
    """What `simian check` reported about each workload."""
    counted_errors: int = 0
    """The errors that the run found in the proxy's counters."""
    seconds_after_recovery: float = 0
    """The time from the recovery until the command has exited."""
    confirmation: Criterion | None = None
    """The result of the case's ``confirm``."""

    @property
    def failures(self) -> list[Result]:
        return [request for request in self.requests if request.error or request.ms > 1000 * self.case.patience]

    @property
    def slower(self) -> list[Result]:
        usual = median_ms(self.baseline)
        return [request for request in self.requests if request.ms >= max(2 * usual, usual + SLOWER_BY_MS)]

    @property
    def experience(self) -> Experience:
        if self.failures:
            return "errors"
        is_slower = len(self.slower) >= max(FEWEST_SLOWER, SLOWER_SHARE * len(self.requests))
        return "slower" if is_slower else "nothing"

    @property
    def had_outage(self) -> bool:
        allowed_until = min((request.at for request in self.failures), default=0) + self.case.allowance
        return len({int(request.at) for request in self.failures if request.at >= allowed_until}) >= OUTAGE_SECONDS


def judge(trial: Trial) -> Iterator[Criterion]:
    """Yield the criterion for the set-up, and those for the results."""
    case = trial.case
    counts = f"{len(trial.failures)} of {len(trial.requests)} requests failed, and {len(trial.slower)} were slower"
    experiences = (case.users,) if isinstance(case.users, str) else case.users
    is_as_built = bool(trial.requests) and trial.experience in experiences
    yield Criterion(f"{trial.name}: users see {' or '.join(experiences)}", is_as_built, counts)
    if trial.confirmation:
        yield replace(trial.confirmation, name=f"{trial.name}: {trial.confirmation.name}")
    yield from judge_verdict(trial)
    if case.is_counted:
        yield from _judge_counters(trial)
    if case.mentions:
        yield _judge_mentions(f"{trial.name}: the explanation", trial.explanation, case.mentions)
    for workload, phrases in case.measured.items():
        yield _judge_mentions(f"{trial.name}: the check of {workload}", trial.check.get(workload, ""), phrases)
    if case.has_cause(trial.result):
        broken = [command for command, has_worked in trial.commands.items() if not has_worked]
        evidence = "; ".join(broken or trial.commands) or "it printed none"
        yield Criterion(f"{trial.name}: the printed commands work", bool(trial.commands) and not broken, evidence)


def judge_causes(trials: Sequence[Trial]) -> Criterion:
    """Return the criterion that a run of all scenarios names each cause correctly at least once."""
    named = {trial.cause for trial in trials if trial.cause in trial.case.causes}
    return none_of("each cause is provoked and named", KUBERNETES_CAUSES - named)


def judge_verdict(trial: Trial) -> Iterator[Criterion]:
    """Yield the criteria for Simian Army's results."""
    case = trial.case
    is_expected = trial.result in case.results and trial.exit_code == EXIT_CODES[_word(trial.result)]
    evidence = f"{trial.result}, exit code {trial.exit_code}"
    yield Criterion(f"{trial.name}: the result is {' or '.join(case.results)}", is_expected, evidence)
    yield none_of(f"{trial.name}: each workload gets its own result", list(_misjudged_workloads(trial)))
    causes = case.causes if case.has_cause(trial.result) else [""]
    yield Criterion(
        f"{trial.name}: the cause is {' or '.join(causes) or 'none'}", trial.cause in causes, trial.cause or "none"
    )
    if case.kind != "sound":
        yield none_of(f"{trial.name}: nothing is plainly passed or proved", list(_plain_passes(trial)))

    is_measured = any(case.monkey.get(key) for key in ("traffic", "callers", "restart_callers"))
    if is_measured and trial.had_outage and case.kind != "disturbed":
        yield Criterion(f"{trial.name}: the outage fails the run", trial.result == "failed", trial.result)


def _judge_mentions(subject: str, text: str, phrases: Collection[str]) -> Criterion:
    return Criterion(f"{subject} mentions {' and '.join(phrases)}", all(phrase in text for phrase in phrases), text)


def _judge_counters(trial: Trial) -> Iterator[Criterion]:
    seen = len(errors(trial.requests))
    evidence = f"{trial.counted_errors} counted, {seen} seen"
    yield Criterion(f"{trial.name}: the counted errors are the client's", trial.counted_errors == seen, evidence)
    # This includes whatever else follows the recovery, so the wait itself was at most as long.
    seconds = trial.seconds_after_recovery
    name = f"{trial.name}: the result follows the recovery within {LONGEST_WAIT} s"
    yield Criterion(name, seconds <= LONGEST_WAIT, f"{seconds:.1f} s")


def _misjudged_workloads(trial: Trial) -> Iterator[str]:
    case = trial.case
    word = _word(trial.result)
    tested = {"passed": case.passed, "failed": case.failed}.get(word, ())
    expected = dict.fromkeys(tested, word)
    yield from _differences("the run", trial.workloads, expected | dict.fromkeys(case.only_measured, "passed"))
    earlier = dict.fromkeys(case.still_failed, "failed") | dict.fromkeys(case.still_passed, "passed")
    yield from _differences("coverage", trial.coverage, expected | earlier)
    yield from (f"{name} is not proved" for name in case.proved if name not in trial.proved)


def _differences(source: str, results: Mapping[str, str], expected: Mapping[str, str]) -> Iterator[str]:
    """Describe each wrong result. A workload without an expected one must count as untested."""
    for name in {*results, *expected}:
        word = _word(results.get(name, "missing"))
        is_correct = word == expected[name] if name in expected else word not in ("passed", "failed")
        if not is_correct:
            yield f"{name} is {word} in {source}"


def _plain_passes(trial: Trial) -> Iterator[str]:
    if trial.result == "passed":
        yield "the run passed"
    for source, results in (("the run", trial.workloads), ("coverage", trial.coverage)):
        yield from (f"{name} passed in {source}" for name, result in results.items() if result == "passed")
    yield from (f"{name} is proved" for name in trial.proved)


def _word(result: str) -> str:
    return result.partition(" (")[0]
