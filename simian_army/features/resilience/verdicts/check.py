"""The types with which a file in ``checks/`` describes one weakness."""

from collections.abc import Callable, Collection, Iterable
from typing import Literal

from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.fixes import Fix
from simian_army.features.resilience.observations.outage import Trait
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.planning.languages import Language
from simian_army.features.resilience.planning.libraries import Library
from simian_army.features.resilience.planning.software import Software
from simian_army.features.resilience.verdicts.advice import Advice, Setting, select_advice


class Verdict(Value):
    """A check's conclusion from one experiment's observations.

    - ``is_shown``: True if the evidence belongs in the one-line result of the whole test.
    - ``is_needed``: False if the check cannot apply here, so that the test can pass without it.
    - ``rules_out``: True if the experiment has shown that the service does not have the weakness.
    - ``needs_repeat``: True for a finding that counts only if it repeats on a fresh replica.
    - ``is_stuck``: True if that finding is a failure to recover, for which a short repetition is enough.
    - ``routes``: the paths that it is about, if not all. ``after``: earlier experiments that may have contributed.
    - ``weight``: among equal verdicts on several experiments, the first with the highest weight is reported.
    - ``advice``: replaces the check's advice, if the cause is known to be something else.
    """

    result: Literal["passed", "failed", "not tested"]
    evidence: str
    is_shown: bool = True
    is_needed: bool = True
    rules_out: bool = False
    needs_repeat: bool = False
    is_stuck: bool = False
    routes: tuple[str, ...] = ()
    after: tuple[Experiment, ...] = ()
    weight: float = 0.0
    advice: str = ""

    @property
    def is_missing(self) -> bool:
        """True if the check applies, and was not tested."""
        return self.result == "not tested" and self.is_needed


def failed(evidence: str, routes: Iterable[Route] = (), *, needs_repeat: bool = False) -> Verdict:
    """Return the verdict that the service has the weakness, on these routes or on all.

    Set ``needs_repeat`` if trouble in a real dependency could also explain the evidence.
    """
    paths = tuple(route.path for route in routes if route.path)
    return Verdict("not tested" if needs_repeat else "failed", evidence, needs_repeat=needs_repeat, routes=paths)


def not_recovered(evidence: str, routes: Iterable[Route] = ()) -> Verdict:
    """Return the finding that the replica has not recovered within ``reconnect``, which a short control confirms."""
    return replace(failed(evidence, routes, needs_repeat=True), is_stuck=True)


def passed(evidence: str, *, is_shown: bool = False, weight: float = 0.0) -> Verdict:
    """Return the verdict that rules the weakness out. ``evidence`` continues the sentence "the pod ..."."""
    return Verdict("passed", evidence, is_shown, rules_out=True, weight=weight)


def cannot_occur(reason: str) -> Verdict:
    """Return the verdict for a weakness in something that the service lacks. That closes it, but earns no pass."""
    return Verdict("not tested", reason, is_shown=False, is_needed=False, rules_out=True)


def not_tested(reason: str) -> Verdict:
    """Return the verdict for missing or ambiguous evidence, which keeps the test from passing."""
    return Verdict("not tested", reason)


def not_applicable(reason: str) -> Verdict:
    """Return the verdict for a check that could not see anything here, and that the test can pass without."""
    return Verdict("not tested", reason, is_shown=False, is_needed=False)


class Check[Observed](Value):
    """One weakness: how to recognise it, and what to do about it.

    - ``id``: the name in reports and exemptions. It is stored, so it never changes.
    - ``test``: the test whose experiments the check reads. ``order`` is its place among that test's checks.
    - ``goal``: the behaviour that passes, as a row in reports. ``title``: the weakness as a headline, in which
      ``{dependency}`` stands for the dependency's name. Both default to the ID.
    - ``shown_by``: the plots that are its evidence, best first: the kind of a mark that they have, or their stage.
      Only the plots of the experiments that showed the weakness are considered.
    - ``why``, ``evidence``: why the weakness matters, and what counts as having it; both appear in the manual.
    - ``needs``: a dependency check reads the experiments whose failure has any of these traits.
    - ``verdict``: a pure function of the observations.
    - ``advice``, ``settings``: what to change, and the settings that have been shown to work, by library.
    - ``fix``: proposes a change to the manifest, which the runner tries. ``fix_summary`` names it in the manual, and
      ``caveat`` says when it may not be enough.
    - ``is_for_workers``: True if the check reads a queue worker's experiments, and no others.
    """

    id: str
    test: str
    order: int
    why: str
    evidence: str
    verdict: Callable[[Observed], Verdict]
    advice: str
    needs: Trait = Trait.RUNNING
    settings: tuple[Setting, ...] = ()
    fix: Callable[[Observed], Fix | None] | None = None
    fix_summary: str = ""
    caveat: str = ""
    goal: str = ""
    title: str = ""
    shown_by: tuple[str, ...] = ()
    is_for_workers: bool = False

    def advice_for(
        self, language: Language = "", server: Software | None = None, libraries: Collection[Library] = ()
    ) -> str:
        """Return the advice, followed by the settings that fit the service's language, dependency and libraries."""
        return str(select_advice(Advice(self.advice, self.settings), language, server, libraries))

    def split_advice(self, stored: str) -> Advice:
        """Separate the settings from stored advice, to show them as a list. Any other advice remains one paragraph."""
        mentioned = tuple(setting for setting in self.settings if str(setting) in stored)
        advice = Advice(self.advice, mentioned)
        if not stored.startswith(str(advice)):
            return Advice(stored)
        remark = stored.removeprefix(str(advice))  # such as a fix that did not work
        return Advice(self.advice + remark, advice.settings)
