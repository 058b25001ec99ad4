"""The dependency is down, and its host refuses connections."""

import math

from simian_army.core.model.resilience.dependency_facts import Column, DependencyFacts
from simian_army.core.util.values import replace
from simian_army.features.resilience.harness.messages import REFUSE
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import SLOW
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Failure


def observe(attempt: ExperimentAttempt) -> Outage:
    """Refuse connections for the length of the outage. A route hangs if a request waits for nearly all of it."""
    period = attempt.watch(attempt.begin(attempt.traffic(attempt.routes)), attempt.outage_seconds)
    attempt.usage = attempt.usage.after_refusal(period)
    nearly_all = math.inf if period.restart else 0.9 * period.seconds
    return attempt.observed(
        period, cells={each: period.cell(each, max(nearly_all, each.latency + SLOW)) for each in attempt.routes}
    )


def add_facts(facts: DependencyFacts, outage: Outage) -> DependencyFacts:
    """Add the outage's length, and how often the application tried to connect."""
    period = outage.period
    if period.restart:
        return facts
    facts = replace(facts, outage_seconds=float(int(period.seconds)))
    if not period.refusals:
        return facts
    first_half, second_half = period.refusals
    rate = round(outage.usage.attempts / period.seconds, 2)
    return replace(facts, attempts_per_second=rate, backs_off=second_half < 0.7 * first_half)


FAILURE = Failure(
    name="refusal",
    order=10,
    mode=REFUSE,
    traits=Trait.ERRORS,
    verb="refuse connections",
    activity="refuses connections",
    caption="While {} refuses connections",
    explanation="The dependency is stopped, so connections fail immediately.",
    observe=observe,
    column=Column("refused", "IF IT REFUSES"),
    add_facts=add_facts,
)
