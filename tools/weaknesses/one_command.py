"""Score how well ``simian test`` does with few options, or without a cluster.

These criteria were fixed before anything was measured. Do not adjust them to a result.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from tools.weaknesses.catalogue import CATALOGUE
from tools.weaknesses.reference.criteria import Weakness
from tools.weaknesses.results import NOT_APPLICABLE, Trial
from tools.weaknesses.score import (
    MIN_SHARE,
    Compared,
    Figure,
    Reference,
    compare_cells,
    figure,
    justified,
    mistakes,
    score_verdicts,
)

MIN_FOUND = 0.9

CUT_AT_SHUTDOWN = ("cuts-requests-in-flight", "cuts-keep-alive-connections")
"""These are not compared if the pod ignored SIGTERM, because only PID 1 survives a signal that it does not handle."""

NEED_A_POD = ("killed-while-starting", "drops-requests-on-shutdown", "prestop-hook-fails")
"""These depend on a manifest's hook or startup probe."""

NEED_A_CONTAINER = ("grace-period-too-short", "ignores-sigterm")
"""These depend on a grace period, or on being PID 1."""

NOT_OBSERVED_LOCALLY = ("ready-too-early", "cuts-keep-alive-connections")
"""The reference observes these only on the node."""

LIFECYCLE_CHECKS = ("ready-too-early", *CUT_AT_SHUTDOWN, *NEED_A_CONTAINER)
DEPENDENCY_CHECKS = (
    "optional-dependency-is-required",
    "crashes-without-dependency",
    "liveness-follows-dependency",
    "liveness-starved",
    "no-reconnect",
    "no-timeout",
    "keeps-dead-connections",
    "readiness-follows-dependency",
    "needs-dependency-to-start",
)


def score_discovery(trials: Sequence[Trial]) -> Figure:
    """Count each dependency once, in the first trial in which no option named it."""

    def outcomes() -> Iterator[tuple[bool, str]]:
        for trial in (each for each in trials if each.round == 1):
            service = CATALOGUE[trial.service].service
            if trial.kind == ("bare" if service.optional_options else "routes"):
                for each in service.dependencies:
                    yield each.host in trial.seconds_per_dependency(), f"{trial.title}: did not find {each.host}"

    return figure("dependencies that were found without being named", outcomes(), MIN_FOUND)


def score_bare(compared: Compared) -> list[Figure]:
    """Return the figures for the trials with ``--context`` alone. One that tested nothing would prove nothing."""
    bare = [(reference, trial) for reference, trial in compared if trial.kind == "bare"]
    concluded = ((t.exit_code in (0, 1), f"{t.title}: exit code {t.exit_code}") for _, t in bare)
    return [
        figure("with --context alone, trials that reached a verdict", concluded),
        mistakes("with --context alone, false accusations", justified(bare), "reported weaknesses"),
    ]


def score_local(compared: Compared) -> list[Figure]:
    """Compare the local runs with the real failures on the node."""
    local = [(r, t) for r, t in _local_trials(compared) if not CATALOGUE[r.name].is_local_only]
    return [
        *score_verdicts(local, "locally, "),
        figure("locally, checks that agree with the real failures", _local_checks(local), MIN_SHARE),
    ]


def score_local_only(compared: Compared) -> list[Figure]:
    """Compare the runs with a POST route or a load balancer with the real failures of local processes."""
    local = [(r, t) for r, t in _local_trials(compared) if CATALOGUE[r.name].is_local_only]
    return _score_outcomes(local, "with writes or a load balancer, ")


def score_compose(compared: Compared) -> list[Figure]:
    """Compare the runs in Compose with the real failures on the node."""
    containers = [(_as_container(reference), trial) for reference, trial in compared if trial.kind == "compose"]
    return _score_outcomes(containers, "in Compose, ")


def _score_outcomes(compared: Compared, prefix: str) -> list[Figure]:
    passes = ((t.exit_code == 0, f"{t.title}: exit code {t.exit_code}") for r, t in compared if r.is_fixed)
    return [
        *score_verdicts(compared, prefix),
        figure(f"{prefix}trials of fixed services that pass", passes),
        figure(f"{prefix}table cells that agree", compare_cells(compared), MIN_SHARE),
        figure(f"{prefix}checks that agree with the real failures", _local_checks(compared), MIN_SHARE),
    ]


def _local_trials(compared: Compared) -> Compared:
    return [(_as_process(reference), trial) for reference, trial in compared if trial.kind == "local"]


def _as_process(reference: Reference) -> Reference:
    """Return the part of a pod's reference that also holds for a local process."""
    unknown = set(NEED_A_CONTAINER)
    if Weakness("ignores-sigterm") in reference.weaknesses:
        unknown.update(CUT_AT_SHUTDOWN)
    if CATALOGUE[reference.name].is_local_only:
        unknown.update(NOT_OBSERVED_LOCALLY)
    return _as_container(replace(reference, unknown=frozenset(unknown)))


def _as_container(reference: Reference) -> Reference:
    """Return the part of a pod's reference that also holds without its manifest, and add that of a promotion."""
    service = CATALOGUE[reference.name].service
    unknown = {*reference.unknown, *NEED_A_POD}
    has_hook = service.pre_stop or "lifecycle" in service.container
    if has_hook and Weakness("cuts-requests-in-flight") not in reference.weaknesses:
        unknown.add("cuts-requests-in-flight")  # the pod's requests may have ended before the signal
    weaknesses = {each for each in reference.weaknesses | reference.in_promotion if each.id not in unknown}
    return replace(reference, weaknesses=weaknesses, unknown=frozenset(unknown))


def _local_checks(local: Compared) -> Iterator[tuple[bool, str]]:
    """A check that was not tested never agrees. One that did not apply counts only if its weakness is real."""
    for reference, trial in local:
        hosts = [each.host for each in CATALOGUE[reference.name].service.dependencies]
        checks = [Weakness(each) for each in LIFECYCLE_CHECKS if each not in reference.unknown]
        checks += [Weakness(each, host) for host in hosts for each in DEPENDENCY_CHECKS]
        results = trial.results()
        for check in checks:
            real = "failed" if check in reference.weaknesses else "passed"
            result = results.get(check, "not tested")
            if result != NOT_APPLICABLE or real == "failed":
                yield result == real, f"{trial.title}: {check}: {result}, but it {real} in the real failures"
