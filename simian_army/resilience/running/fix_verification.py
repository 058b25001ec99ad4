"""Try the fix for each weakness, by repeating the experiments that showed it on a changed replica."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from simian_army.core.resilience.experiments import START, Experiment
from simian_army.core.resilience.model import ResilienceTest, VerifiedPatch, Weakness
from simian_army.core.values import Value, replace
from simian_army.resilience.fixes import Fix, TcpProbe
from simian_army.resilience.judging import Outcome, Verdicts, combine, failures_in
from simian_army.resilience.observations.outage import Outage
from simian_army.resilience.procedures.lifecycle import LifecycleProcedure
from simian_army.resilience.registry import all_checks
from simian_army.resilience.running.experimenting import TestProcedure, run_experiment


class FixResult(Value):
    """The result of trying a ``fix`` for a ``weakness``: a ``patch`` with its ``retests``, or the ``problem``."""

    weakness: str
    fix: Fix
    patch: VerifiedPatch | None = None
    retests: Sequence[Outcome] = ()
    problem: str = ""

    def amend(self, test: ResilienceTest) -> ResilienceTest:
        """Return the test with the patch on each weakness that it fixes, or with the reason why it was rejected."""
        return replace(test, weaknesses=tuple(map(self._amend_weakness, test.weaknesses)))

    def _amend_weakness(self, weakness: Weakness) -> Weakness:
        if self.patch:
            return replace(weakness, patch=self.patch) if weakness.id in self.patch.fixed else weakness
        rejection = f"A retest with {self.fix.summary} did not pass: {self.problem}."
        return replace(weakness, advice=f"{weakness.advice} {rejection}") if weakness.id == self.weakness else weakness


def try_fixes(procedure: TestProcedure, outcomes: Sequence[Outcome], found: Collection[str]) -> Iterator[FixResult]:
    """Try each weakness's fix on top of those that have worked, so that the last patch contains them all.

    ``found`` has the IDs of all weaknesses that the run has found so far, none of which a fix can have caused.
    """
    before = combine(outcomes)
    kept: tuple[Fix, ...] = ()
    fixed: tuple[str, ...] = ()
    for name in failures_in(before):
        check = all_checks()[name]
        fix = check.fix(_showing(outcomes, {name})[0].observed) if check.fix and name not in fixed else None
        if fix is None or not (patch := procedure.context.replicas.patch([*kept, fix])):
            continue
        retests, starts = _retest(procedure, (*kept, fix), outcomes, {name, *fixed})
        again = combine([*starts, *retests])
        if problem := _why_rejected(name, before, again, found):
            yield FixResult(name, fix, problem=problem)
            continue
        kept += (fix,)
        fixed = tuple(each for each in failures_in(before) if _is_fixed(each, outcomes, retests))
        patch = replace(
            patch,
            verified=f"with {' and '.join(each.summary for each in kept)} it {again[name].evidence}",
            fixed=fixed,
            remaining=tuple(each for each in failures_in(before) | failures_in(again) if each not in fixed),
            caveat=check.caveat,
        )
        yield FixResult(name, fix, patch, retests)


def _retest(
    procedure: TestProcedure, fixes: tuple[Fix, ...], outcomes: Sequence[Outcome], names: set[str]
) -> tuple[list[Outcome], list[Outcome]]:
    """Return the outcomes of the experiments that showed these weaknesses, and of a start if the fixes affect it."""
    context = procedure.context
    affects_start = any(isinstance(fix, TcpProbe) and fix.probe == "readiness" for fix in fixes)
    cold_starts = [each for each in outcomes if isinstance(each.observed, Outage) and each.observed.start]
    repeated = [*_showing(outcomes, names), *(cold_starts if affects_start else ())]
    known = failures_in(combine(outcomes)).keys() - names

    def run(own: TestProcedure, experiments: Sequence[Experiment]) -> list[Outcome]:
        return [[*run_experiment(own, each, known)][-1] for each in dict.fromkeys(experiments)]

    with context.trying(fixes):
        start = LifecycleProcedure(context, START)
        starts = run(start, start.experiments()) if affects_start else []
        return run(procedure.restarted(), [each.experiment for each in repeated]), starts


def _showing(outcomes: Sequence[Outcome], names: set[str]) -> list[Outcome]:
    return [each for each in outcomes if not names.isdisjoint(failures_in(each.verdicts))]


def _is_fixed(name: str, outcomes: Sequence[Outcome], retests: Sequence[Outcome]) -> bool:
    """Return whether every experiment that showed a weakness has now ruled it out."""
    passed = {each.experiment for each in retests if name in each.verdicts and each.verdicts[name].rules_out}
    return all(each.experiment in passed for each in _showing(outcomes, {name}))


def _why_rejected(name: str, before: Verdicts, again: Verdicts, found: Collection[str]) -> str:
    """Return why a fix must not be suggested: it did not remove its weakness, or it caused another one."""
    new = {other: each.evidence for other, each in failures_in(again).items() if other not in found}
    if not again[name].rules_out:
        return next(iter(new.values()), again[name].evidence)
    was_hidden = {other for other, each in before.items() if each.result == "not tested"}
    return next((evidence for other, evidence in new.items() if other not in was_hidden), "")
