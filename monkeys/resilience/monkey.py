"""The resilience monkey: tests each opted-in workload on an extra pod that gets no traffic."""

from collections.abc import Iterable, Mapping, Sequence
from random import Random
from typing import Any, ClassVar

from simian_army import Fault, Needs, Target
from simian_army.core.model.resilience.names import LAST_TEST, RESILIENCE, TEST_POD
from simian_army.core.model.tested_workloads import REVISION
from simian_army.monkeys.random_draw import shuffled


class ResilienceMonkey:
    """Test how each opted-in workload starts, stops and handles failing dependencies.

    Each run starts as many tests as ``resilience.concurrent`` allows. Workloads with an untested revision go first,
    followed by those that were tested least recently.

    Args:
        only: the tests to run: `startup`, `shutdown` or `dependency`; all by default.
        headers: additional HTTP headers for every request, except those that carry credentials.
    """

    name: ClassVar[str] = RESILIENCE
    runs_tests: ClassVar[bool] = True

    def __init__(self, *, only: Sequence[str] = (), headers: Mapping[str, str] | None = None) -> None:
        self.params: dict[str, Any] = {name: value for name, value in (("only", only), ("headers", headers)) if value}

    @classmethod
    def by_hand(cls, params: dict[str, Any]) -> ResilienceMonkey:
        """Create the monkey for a test that a user starts with `simian test`.

        ``params`` may contain any test parameter. The constructor, by contrast, is limited to two parameters: ``only``
        and ``headers``.
        """
        monkey = cls()
        monkey.params = params
        return monkey

    @property
    def needs(self) -> Needs:
        """The monkey's requirements: the ``test-pod`` fault, and each workload's revision and last test.

        The revision and last test determine which workloads are tested first.
        """
        return Needs(faults=(TEST_POD,), facts=(REVISION, LAST_TEST))

    def want(self, candidates: Sequence[Target], rng: Random) -> int:
        """Return the number of candidates, because all of them should be tested."""
        del rng
        return len(candidates)

    def propose(self, candidates: Sequence[Target], rng: Random) -> Iterable[Fault]:
        """Propose a test of each workload: untested revisions first, then the least recently tested."""
        return (Fault(TEST_POD, target, self.params) for target in sorted(shuffled(candidates, rng), key=_urgency))


def _urgency(workload: Target) -> tuple[bool, float]:
    """Return a sort key that puts untested revisions first, followed by the least recently tested workloads."""
    tested_at, tested_revision = workload.facts.get(LAST_TEST) or (0.0, None)
    current_revision = workload.facts.get(REVISION) or ""
    is_tested = tested_revision == current_revision
    return is_tested, tested_at
