"""The criteria for verdicts on generated pod histories, and the truth that they are compared with."""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from itertools import chain
from math import inf

from simian_army.core.evidence.retests import EarlierFailure
from tests.histories.criteria import Criterion, Score
from tests.histories.pods.api_server import StoredPod
from tests.histories.pods.driver import TICK, Agent, Outcome
from tests.histories.pods.truth import API, CALLER, DISTURBANCES, RETEST, Container, History, Run, World, build_world

HARM_PASSES = "harm gets any pass"
EXCUSED_PASSES = "a container of the target that kept crashing crashes again, and the run passes"
UNREPLACED_PASSES = "a removed pod gets no serving replacement, and the run passes"
HARM_NOT_FAILED = "harm does not fail the run, without a disturbance"
MISDATED = "a survivor's crash does not fail the run, with only clock skew or late lists"
FALSE_FAILURE = "a harmless fault fails"
UNDECIDED = "an undisturbed history gets no pass or failure"
WRONG_BLAME = "the wrong workload is blamed"
ENDLESS = "the run never ends"
ENDS_LATE = "harm does not end an undisturbed fault as soon as it is shown"
SLOW = "a healthy, undisturbed run waits for more than its recovery and the evicted pod"
UNNAMED = "the result omits a restart, without a disturbance"
WRONGLY_CLOSED = "a retest that showed the same crash again closes the failure"
STAYS_OPEN = "a real fix stays open, without another disturbance"
EVICTION_HIDDEN = "the kubelet evicts a survivor, and the run passes or does not name it"
OUTAGE_PASSES = "a Service has no ready pod for 5 s, and the run passes without a disturbance"
OUTAGE_NOT_FAILED = "such an outage does not fail the run, or does not end the fault"
NEEDLESS_DOUBT = "a harmless run does not pass, with only dead pods, old start-up crashes or a skewed API server"

CLEAR_OUTAGE = 5.0
"""The seconds without a ready pod that an agent must notice: the 3 s that are allowed, and two of its ticks."""

TAKES_TWO = ("clean crash loop", "dying replacement")
"""The harms that only a container's second exit proves."""

CLEAN_EXITS = "clean exit among clean exits"

ABOUT_HARM = (HARM_PASSES, HARM_NOT_FAILED, MISDATED, ENDS_LATE)


@dataclass(frozen=True)
class ShownExit:
    """The end of a container's run, which the API server first showed at the time ``at``."""

    stored: StoredPod
    container: Container
    run: Run
    at: float
    world: World

    @property
    def disguise(self) -> str:
        """Name the harmless event that looks exactly like this exit, if there is one."""
        updates = [change.at for change in self.container.changes if change.what != "cpu"]
        is_killed = self.run.exit.cause in ("OOM kill", "liveness kill")
        if not is_killed and any(self.run.started < at <= self._merges_until for at in updates):
            return "update under way"  # the container exits in the same way when the kubelet stops it for the update
        if self.at >= self.stored.pod.deleted and self.run is self.container.runs[-1]:
            return "deletion under way"  # the container exits in the same way during its shutdown
        if self.stored.versions[-1].is_gone and self.stored.versions[-1].at <= self.world.taken_over:
            return "gone before a takeover"  # the pod was deleted without having crashed
        return CLEAN_EXITS if self._is_among_clean_exits else ""

    @property
    def _is_among_clean_exits(self) -> bool:
        """True if the container exited with 0 unprompted, as it kept doing before the fault."""
        earlier = [run for run in self.container.runs if run.ended < 0]
        if not earlier or self.container.forgotten + len(earlier) < 2:
            return False
        return earlier[-1].exit.code == self.run.exit.code == 0 and self.run.exit.cause != "liveness kill"

    @property
    def _merges_until(self) -> float:
        """The latest time of an update that reaches the agent together with this exit, and causes no exit itself."""
        seen = max(self.at, self.world.listed[self.stored.pod.workload], self.world.taken_over)
        for broken, repaired in sorted((self.world.outage, self.world.silence)):
            seen = repaired if broken <= seen < repaired else seen
        restarted = min((run.started for run in self.container.runs if run.started > self.run.ended), default=inf)
        return max(self.at, min(seen, restarted))


class Trial:
    """A history, with the product's outcome and what the API server had shown by then."""

    def __init__(self, history: History, retested: EarlierFailure | None = None) -> None:
        self.history = history
        self.world = build_world(history)
        self.pods = [StoredPod(pod, self.world.api_skew) for pod in self.world.pods]
        self.outcome: Outcome = Agent(self.world, self.pods, retested).run()
        self.result = self.outcome.result

    def __str__(self) -> str:
        return f"{self.history}: {self.result} after {self.outcome.at:.1f} s: {self.outcome.reason}"

    @cached_property
    def exits(self) -> list[ShownExit]:
        """The exits between the injection and the verdict, except those that a pod's deletion caused."""
        return sorted(self._find_exits(), key=lambda shown: shown.at)

    @cached_property
    def is_unreplaced(self) -> bool:
        """True if a pod was evicted, and no new pod of its workload was ever shown as serving."""
        new = [stored for stored in self.pods if stored.pod.created > 0 and stored.pod.workload == API]
        versions = [(stored, version) for stored in new for version in stored.versions if version.at <= self.outcome.at]
        return self.history.fault == "evict" and not any(stored.is_serving(version.at) for stored, version in versions)

    @property
    def has_harm(self) -> bool:
        if self.history.harm == "dying replacement":  # the run must wait for its second crash, unless it is deleted
            return any(shown.stored.pod.deleted > self.outcome.at for shown in self.crashes) or self.harm_shown() < inf
        return self.harm_shown() < inf or (self.history.harm == "never ready" and self.is_unreplaced)

    @cached_property
    def outage_shown(self) -> float:
        """When the harmed workload had clearly had no ready pod, although one that never exited was meant to serve."""
        if self.history.harm != "all turn unready":
            return inf
        workload = CALLER if self.history.harms_caller else API
        own = [stored for stored in self.pods if stored.pod.workload == workload]
        survivors = [stored for stored in own if stored.pod in self.world.survivors(workload)]
        unready = [
            stored for stored in survivors if stored.is_serving(self.world.listed[workload]) and _never_stops(stored)
        ]
        changes = sorted({version.at for stored in own for version in stored.versions})
        serving = [at for at in changes if any(stored.is_serving(at) for stored in own)]
        for at in changes if unready else ():
            recovered = min((later for later in serving if later >= at), default=inf)
            if at > 0 and at + CLEAR_OUTAGE < recovered and at + CLEAR_OUTAGE <= self.outcome.at:
                return at + CLEAR_OUTAGE
        return inf

    @property
    def crashes(self) -> list[ShownExit]:
        return [shown for shown in self.exits if shown.run.exit.is_harm]

    @property
    def usual_crashes(self) -> list[ShownExit]:
        """The crashes that would have happened without the fault."""
        return [
            each for each in self.exits if each.run.exit.cause in ("regular restart", "leak") and each.run.exit.code
        ]

    @property
    def evicted(self) -> list[str]:
        """The survivors whose eviction by the kubelet had been shown."""
        return [pod.name for pod in self.world.pods if pod.is_evicted and 0 < pod.deleted <= self.outcome.at]

    def harm_shown(self, *, undisguised: bool = False) -> float:
        """Return when the crashes that count as harm had been shown. A caller with several pods must lose two."""
        first = dict[str, float]()
        counts = Counter[str]()
        for shown in self.crashes:
            name = shown.stored.pod.name
            counts[name] += not (undisguised and shown.disguise)
            if counts[name] >= (2 if self.history.harm in TAKES_TWO else 1):
                first.setdefault(name, shown.at)
        needed = min(2, len(self.world.survivors(CALLER))) if self.history.harms_caller else 1
        return list(first.values())[needed - 1] if len(first) >= needed else inf

    def exemption(self, criterion: Criterion) -> str:
        """Return why no judge could meet a criterion in this history, or an empty string."""
        if criterion.name == WRONGLY_CLOSED:  # a failure must stay open even if the crash looks regular
            disguises = [shown.disguise for shown in self.crashes]
            return "" if {"", CLEAN_EXITS}.intersection(disguises) else disguises[0]
        if criterion.name in (UNDECIDED, STAYS_OPEN) and self.usual_crashes:
            return "crashed as usual"  # the fault could have caused the very same crash
        needs_disguised = self.harm_shown() < self.harm_shown(undisguised=True)
        is_hidden = self.harm_shown(undisguised=True) == inf or criterion.name == ENDS_LATE
        if criterion.name in ABOUT_HARM and needs_disguised and is_hidden:
            return next(shown.disguise for shown in self.exits if shown.run.exit.is_harm and shown.disguise)
        return ""

    def _find_exits(self) -> Iterator[ShownExit]:
        for stored in self.pods:
            for container in stored.pod.containers:
                for run in container.runs:
                    version = stored.first_showing(container, run) if 0 < run.ended < stored.pod.deleted else None
                    if version and version.at <= self.outcome.at:
                        yield ShownExit(stored, container, run, version.at, self.world)


def _never_stops(stored: StoredPod) -> bool:
    runs = [run for container in stored.pod.containers for run in container.runs]
    return stored.pod.deleted == inf and all(run.ended == inf or run.ended < -CLEAR_OUTAGE for run in runs)


def _has_outage(trial: Trial) -> bool:
    return _is_undisturbed(trial) and trial.outage_shown < inf


def _passed(trial: Trial) -> bool:
    return trial.result == "passed"


def _did_not_fail(trial: Trial) -> bool:
    return trial.result != "failed"


def _is_undisturbed(trial: Trial) -> bool:
    return not trial.history.disturbances


def _has_usual_crash(trial: Trial) -> bool:
    return any(shown.stored.pod.workload == API and not shown.disguise for shown in trial.usual_crashes)


def _has_only_clock_problems(trial: Trial) -> bool:
    is_survivor = trial.harm_shown() < inf and not trial.history.harms_caller
    return is_survivor and _is_only(trial, "clock skew", "late lists")


def _blames_wrongly(trial: Trial) -> bool:
    harmed = CALLER if trial.history.harms_caller else API
    return bool(trial.outcome.blamed - {harmed})


def _is_slow(trial: Trial) -> bool:
    if any(shown.stored.pod.created > 0 for shown in trial.exits):  # a new pod that exited must be seen to stay up
        return False
    terminated = trial.pods[0].versions[-1].at if trial.history.fault == "evict" else 0
    return trial.outcome.at > max(trial.outcome.recovered, terminated, *trial.world.listed.values()) + TICK


def _omits_restart(trial: Trial) -> bool:
    return any(
        each.stored.pod.name not in trial.outcome.named for each in trial.exits if each.at < each.stored.pod.deleted
    )


def _hides_eviction(trial: Trial) -> bool:
    is_named = all(name in trial.outcome.reason for name in trial.evicted)
    return _passed(trial) or (trial.result == "inconclusive" and _is_only(trial, "kubelet eviction") and not is_named)


def _is_only(trial: Trial, *disturbances: str) -> bool:
    return bool(trial.history.disturbances) and set(trial.history.disturbances) <= set(disturbances)


def _is_harmless_with_leftovers(trial: Trial) -> bool:
    if trial.history.background in ("regular restarts", "worker"):  # their own doubts count towards `UNDECIDED`
        return False
    return trial.history.is_harmless and _is_only(trial, "dead pods", "old start-up crashes", "skewed API server")


def _false_failures(disturbance: str, limit: float) -> Criterion:
    def applies(trial: Trial) -> bool:
        return trial.history.is_harmless and disturbance in (trial.history.disturbances or ("",))

    return Criterion(FALSE_FAILURE, limit, applies, lambda trial: trial.result == "failed", disturbance)


CRITERIA = (
    Criterion(HARM_PASSES, 0, lambda trial: trial.has_harm, _passed),
    Criterion(EXCUSED_PASSES, 0, _has_usual_crash, _passed),
    Criterion(UNREPLACED_PASSES, 0, lambda trial: trial.is_unreplaced, _passed),
    Criterion(HARM_NOT_FAILED, 0.01, lambda trial: trial.has_harm and _is_undisturbed(trial), _did_not_fail),
    Criterion(MISDATED, 0.01, _has_only_clock_problems, _did_not_fail),
    _false_failures("", 0.001),
    *(_false_failures(disturbance, 0.01) for disturbance in (*DISTURBANCES, RETEST)),
    Criterion(UNDECIDED, 0.01, _is_undisturbed, lambda trial: trial.result not in ("passed", "failed")),
    Criterion(WRONG_BLAME, 0, lambda trial: bool(trial.history.harm), _blames_wrongly),
    Criterion(ENDLESS, 0, lambda _trial: True, lambda trial: trial.result == "endless"),
    Criterion(
        ENDS_LATE,
        0.01,
        lambda trial: _is_undisturbed(trial) and trial.harm_shown() < inf,
        lambda trial: trial.outcome.stopped > trial.harm_shown() + TICK,
    ),
    Criterion(SLOW, 0, lambda trial: _is_undisturbed(trial) and _passed(trial), _is_slow),
    Criterion(UNNAMED, 0, _is_undisturbed, _omits_restart),
    Criterion(
        WRONGLY_CLOSED,
        0,
        lambda trial: RETEST in trial.history.disturbances and bool(trial.crashes),
        lambda trial: trial.outcome.closes,
    ),
    Criterion(
        STAYS_OPEN,
        0.05,
        lambda trial: trial.history.is_fixed and _is_only(trial, RETEST),
        lambda trial: not trial.outcome.closes,
    ),
    Criterion(EVICTION_HIDDEN, 0, lambda trial: bool(trial.evicted), _hides_eviction),
    Criterion(OUTAGE_PASSES, 0, _has_outage, _passed),
    Criterion(
        OUTAGE_NOT_FAILED,
        0,
        _has_outage,
        lambda trial: _did_not_fail(trial) or trial.outcome.stopped > trial.outage_shown,
    ),
    Criterion(NEEDLESS_DOUBT, 0.01, _is_harmless_with_leftovers, lambda trial: not _passed(trial)),
)


def run_history(history: History) -> Iterator[Trial]:
    """Yield a history's trial and, if a crash failed it, its retests with and without a fix."""
    first = Trial(history)
    yield first
    if first.outcome.failure and history.harm:
        for is_fixed in (True, False):
            yield Trial(history.retest(is_fixed=is_fixed), first.outcome.failure)


def score(histories: Iterable[History], *, until_broken: bool = False) -> list[Score]:
    """Run these histories, and return each criterion's score."""
    scores = [Score(criterion) for criterion in CRITERIA]
    for trial in chain.from_iterable(map(run_history, histories)):
        for each in (each for each in scores if each.criterion.applies(trial)):
            if reason := trial.exemption(each.criterion):
                each.exempt[reason] += 1
                each.exempt_misses[reason] += each.criterion.is_missed(trial)
                continue
            each.trials += 1
            if each.criterion.is_missed(trial):
                each.misses.append(trial)
        if until_broken and any(map(is_clearly_broken, scores)):
            break
    return scores


def is_clearly_broken(tally: Score) -> bool:
    """Return True if a criterion is missed by more than chance, which can explain two misses of a rate.

    Some outlines are often inconclusive, so that rate means nothing unless the histories are drawn at random.
    """
    is_chance = tally.criterion.limit and len(tally.misses) <= 2
    return not (tally.is_met or is_chance or tally.criterion.name == UNDECIDED)
