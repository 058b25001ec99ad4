"""Compare the results of the demotion experiment with the real promotions, and the totals with their targets."""

from collections.abc import Sequence
from typing import NamedTuple

from tools.weaknesses.promotions.catalogue import Service
from tools.weaknesses.promotions.reference import WriteResults
from tools.weaknesses.results import Trial
from tools.weaknesses.score import MIN_SHARE, Figure, figure, mistakes

WEAKNESS = "stays-on-old-primary"
MAX_SECONDS = 30
"""The target for a service that leaves the old primary at its first error."""


class Compared(NamedTuple):
    """A service's outcome in a real promotion, and the result of its experiment."""

    service: Service
    real: WriteResults
    trial: Trial

    @property
    def result(self) -> str:
        """The result of the check, such as ``passed`` or ``failed``."""
        results = {weakness.id: result for weakness, result in self.trial.results().items()}
        return results.get(WEAKNESS, "not tested")

    @property
    def seconds(self) -> float:
        """How long the dependency test took, which includes starting the service."""
        return sum(self.trial.seconds_per_dependency().values())

    def __str__(self) -> str:
        reported = ", ".join(sorted(weakness.id for weakness in self.trial.weaknesses)) or self.result
        return f"{self.service.name}: really {self.real}; reported {reported} after {self.seconds:.0f} s"


def score_promotions(services: Sequence[Service], compared: Sequence[Compared]) -> list[Figure]:
    """Return the figures. A service that was not compared misses a target."""
    names = {case.service.name for case in compared if case.trial.document}
    stuck = [case for case in compared if case.real.is_stuck]
    recovering = [case for case in compared if not case.real.is_stuck]
    advised = [case for case in compared if case.service.is_advised]

    complete = ((service.name in names, f"{service.name}: no result, or no observation") for service in services)
    named = ((case.result == "failed", str(case)) for case in stuck)
    not_passed = ((case.result != "passed" and case.trial.exit_code != 0, str(case)) for case in stuck)
    not_accused = ((not case.trial.weaknesses, str(case)) for case in recovering)
    passed = ((case.result == "passed", str(case)) for case in recovering)
    fixed = ((not case.real.is_stuck, str(case)) for case in advised)
    return [
        figure("demotion: services that were compared", complete),
        figure("demotion: stuck services that were named", named, MIN_SHARE),
        mistakes("demotion: false passes", not_passed, "stuck services"),
        mistakes("demotion: false accusations", not_accused, "services that recover"),
        figure("demotion: services that recover and passed", passed, None),
        figure("demotion: advised services that recover from a real promotion", fixed),
        _score_durations([case for case in recovering if case.real.leaves_promptly]),
    ]


def _score_durations(prompt: Sequence[Compared]) -> Figure:
    longest = max((case.seconds for case in prompt), default=0)
    title = f"demotion: services that leave promptly, tested within {MAX_SECONDS} s (the longest took {longest:.0f} s)"
    return figure(title, ((case.seconds <= MAX_SECONDS, str(case)) for case in prompt))
