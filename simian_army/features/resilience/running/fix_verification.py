"""Try the fix for each weakness, by repeating the experiments that showed it on a changed replica."""

from collections.abc import Collection, Iterator, Sequence

from simian_army.core.model.resilience.experiments import START, Experiment
from simian_army.core.model.resilience.model import ResilienceTest, VerifiedPatch, Weakness
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.fixes import Fix, TcpProbe
from simian_army.features.resilience.judging import JudgedExperiment, Verdicts, combine, failures_in
from simian_army.features.resilience.observations.outage import Outage
from simian_army.features.resilience.procedures.lifecycle import LifecycleProcedure
from simian_army.features.resilience.registry import all_checks
from simian_army.features.resilience.running.experimenting import TestProcedure, run_experiment


class FixResult(Value):
    """The result of trying a ``fix`` for a ``weakness``: a ``patch`` with its ``retests``, or the ``problem``."""

    weakness: str
    fix: Fix
    patch: VerifiedPatch | None = None
    retests: Sequence[JudgedExperiment] = ()
    problem: str = ""

    def amend(self, test: ResilienceTest) -> ResilienceTest:
        """Return the test with the patch on each weakness that it fixes, or with the reason why it was rejected."""
        return replace(test, weaknesses=tuple(map(self._amend_weakness, test.weaknesses)))

    def _amend_weakness(self, weakness: Weakness) -> Weakness:
        if self.patch:
            return replace(weakness, patch=self.patch) if weakness.id in self.patch.fixed else weakness
        rejection = f"A retest with {self.fix.summary} did not pass: {self.problem}."
        return replace(weakness, advice=f"{weakness.advice} {rejection}") if weakness.id == self.weakness else weakness


def try_fixes(
    procedure: TestProcedure, outcomes: Sequence[JudgedExperiment], known: Collection[str]
) -> Iterator[FixResult]:
    """Try each weakness's fix on top of those that have worked, so that the last patch contains them all.

    ``known`` has the IDs of all weaknesses that the run has found so far, none of which a fix can have caused.
    """
    before = combine(outcomes)
    weaknesses = failures_in(before)
    working_fixes: tuple[Fix, ...] = ()
    fixed: tuple[str, ...] = ()  # the weaknesses that ``working_fixes`` have removed
    for name in weaknesses:
        check = all_checks()[name]
        if not check.fix or name in fixed:
            continue
        first_outcome = _showing(outcomes, {name})[0]
        fix = check.fix(first_outcome.observed)
        if fix is None:
            continue
        fixes = (*working_fixes, fix)
        patch = procedure.context.replicas.patch(fixes)
        if not patch:
            continue

        retests, starts = _retest(procedure, fixes, outcomes, {name, *fixed})
        after = combine([*starts, *retests])
        if problem := _why_rejected(name, before, after, known):
            yield FixResult(name, fix, problem=problem)
            continue

        # The fix works. It may also have removed other weaknesses, which then need no fix of their own.
        working_fixes = fixes
        fixed = tuple(weakness for weakness in weaknesses if _is_fixed(weakness, outcomes, retests))
        old_and_new_weaknesses = weaknesses | failures_in(after)
        remaining = tuple(weakness for weakness in old_and_new_weaknesses if weakness not in fixed)
        changes = " and ".join(change.summary for change in fixes)
        evidence = f"with {changes} it {after[name].evidence}"
        patch = replace(patch, verified=evidence, fixed=fixed, remaining=remaining, caveat=check.caveat)
        yield FixResult(name, fix, patch, retests)


def _retest(
    procedure: TestProcedure, fixes: tuple[Fix, ...], outcomes: Sequence[JudgedExperiment], names: set[str]
) -> tuple[list[JudgedExperiment], list[JudgedExperiment]]:
    """Apply the fixes, and repeat the experiments that showed the weaknesses in ``names``.

    Return the new outcomes of those experiments, and the outcomes of a new startup test. Startup is retested only if a
    fix affects the readiness probe, and then any start without the dependency is repeated too.
    """
    affects_start = any(isinstance(fix, TcpProbe) and fix.probe == "readiness" for fix in fixes)
    to_repeat = _showing(outcomes, names)
    if affects_start:
        to_repeat += filter(_is_cold_start, outcomes)
    experiments = [outcome.experiment for outcome in to_repeat]
    other_weaknesses = failures_in(combine(outcomes)).keys() - names

    with procedure.context.trying(fixes):
        starts = []
        if affects_start:
            startup = LifecycleProcedure(procedure.context, START)
            starts = _final_outcomes(startup, startup.experiments(), other_weaknesses)
        retests = _final_outcomes(procedure.restarted(), experiments, other_weaknesses)
    return retests, starts


def _final_outcomes(
    procedure: TestProcedure, experiments: Sequence[Experiment], known: Collection[str]
) -> list[JudgedExperiment]:
    """Carry out each distinct experiment once."""
    outcomes = []
    for experiment in dict.fromkeys(experiments):
        *_, final = run_experiment(procedure, experiment, known)
        outcomes.append(final)
    return outcomes


def _is_cold_start(outcome: JudgedExperiment) -> bool:
    return isinstance(outcome.observed, Outage) and outcome.observed.start is not None


def _showing(outcomes: Sequence[JudgedExperiment], names: set[str]) -> list[JudgedExperiment]:
    """Return the outcomes that show any of these weaknesses."""
    return [outcome for outcome in outcomes if names.intersection(failures_in(outcome.verdicts))]


def _is_fixed(name: str, outcomes: Sequence[JudgedExperiment], retests: Sequence[JudgedExperiment]) -> bool:
    """Return whether every experiment that showed a weakness has now ruled it out."""
    judged = [retest for retest in retests if name in retest.verdicts]
    passed = {retest.experiment for retest in judged if retest.verdicts[name].rules_out}
    return all(outcome.experiment in passed for outcome in _showing(outcomes, {name}))


def _why_rejected(name: str, before: Verdicts, after: Verdicts, known: Collection[str]) -> str:
    """Return why a fix must not be suggested: it did not remove its weakness, or it caused another one."""
    new_weaknesses = [other for other in failures_in(after) if other not in known]
    if not after[name].rules_out:
        # If the retest found a new weakness, that is the more likely explanation.
        cause = new_weaknesses[0] if new_weaknesses else name
        return after[cause].evidence

    # A weakness that could not be tested before may have been there all along.
    untested_before = {other for other, verdict in before.items() if verdict.result == "not tested"}
    caused = [other for other in new_weaknesses if other not in untested_before]
    return after[caused[0]].evidence if caused else ""
