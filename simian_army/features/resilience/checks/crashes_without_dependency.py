"""The weakness ``crashes-without-dependency``."""

from simian_army.core.model.resilience.names import DEPENDENCY
from simian_army.core.model.resilience.nouns import Nouns
from simian_army.core.util.values import replace
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.planning.libraries import NODE_POSTGRES
from simian_army.features.resilience.verdicts.advice import Setting
from simian_army.features.resilience.verdicts.check import Check, Verdict, failed, not_tested, passed


def verdict(outage: Outage) -> Verdict:
    """Look for an exit during or after the failure."""
    if exited := _describe_exit(outage.period, outage.nouns):
        return failed(f"{exited} after {outage.onset}")
    if outage.recovery and (exited := _describe_exit(outage.recovery, outage.nouns)):
        return failed(f"{exited} after {outage.name} had ceased to {outage.verb}")
    if (relapse := outage.relapse) and (exited := _describe_exit(relapse.period, outage.nouns)):
        evidence = f"{exited} after {relapse.change}"
        return replace(failed(evidence), after=relapse.earlier)
    if reason := outage.not_exercised:
        return not_tested(reason)
    if outage.demotion:
        return passed("kept running through a demotion")
    return passed(f"kept running through an outage of {int(outage.period.seconds)} s", is_shown=True)


def _describe_exit(period: Period, nouns: Nouns) -> str:
    if not (restart := period.restart) or restart.cause != "exit":
        return ""
    return f"{nouns.container(restart.container)} exited (code {restart.exit_code}) {period.seconds:.0f} s"


CHECK = Check(
    id="crashes-without-dependency",
    test=DEPENDENCY,
    order=1,
    goal="Keeps running during an outage",
    title="Crashes when {dependency} fails",
    shown_by=("crash",),
    why="All pods exit together, including for requests that do not need the dependency, and the restart back-off "
    "prolongs the outage by up to five minutes.",
    evidence="The process exits during or after any failure of the dependency",
    needs=Trait.RUNNING | Trait.READ_ONLY,
    verdict=verdict,
    advice="Handle connection errors and error responses: fail the request, keep running, and reconnect.",
    settings=(Setting("node-postgres", "a listener for the pool's `error` event", (NODE_POSTGRES,)),),
)
