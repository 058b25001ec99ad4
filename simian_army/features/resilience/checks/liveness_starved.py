"""The weakness ``liveness-starved``."""

from simian_army.core.model.resilience.names import DEPENDENCY
from simian_army.core.util.text import counted
from simian_army.features.resilience.checks.liveness_follows_dependency import without_probe
from simian_army.features.resilience.observations.outage import Outage, ProbeRestart, Trait
from simian_army.features.resilience.planning.libraries import GUNICORN
from simian_army.features.resilience.verdicts.advice import Setting
from simian_army.features.resilience.verdicts.check import Check, Verdict, failed, not_applicable, not_tested, passed


def verdict(outage: Outage) -> Verdict:
    """Report a restart by the probe that needs both the failure and the requests."""
    if restart := outage.probe_restart:
        return _explain(restart, outage)
    if unproven := without_probe(outage):
        return unproven
    if reason := outage.usage.no_route:
        return not_tested(reason)
    waiting = outage.period.most_waiting
    return passed(f"stayed alive with up to {counted(waiting, 'request')} waiting", is_shown=True, weight=waiting)


def _explain(restart: ProbeRestart, outage: Outage) -> Verdict:
    if restart.without_requests:
        return not_applicable("the liveness probe fails even when no request is waiting")
    if restart.when_healthy:
        return not_tested(
            f"the test's requests make the liveness probe fail even while {outage.name} is healthy; "
            "request a quicker path, or lower resilience.rate in a configuration file"
        )
    return failed(
        f"with {counted(restart.period.most_waiting, 'request')} waiting, the liveness probe restarted "
        f"{outage.nouns.container(restart.container)} {restart.period.seconds:.0f} s after {outage.onset}"
    )


CHECK = Check(
    id="liveness-starved",
    test=DEPENDENCY,
    order=7,
    goal="Is not restarted when requests pile up",
    title="Is restarted when requests pile up behind {dependency}",
    shown_by=("probe",),
    why="A slow dependency occupies every worker, so the probe goes unanswered and the kubelet restarts all pods "
    "together.",
    evidence="Waiting requests make the liveness probe restart the container, although neither the same load with a "
    "healthy dependency nor a hang without requests does",
    needs=Trait.RUNNING,
    verdict=verdict,
    advice="Answer the liveness probe outside the workers that serve requests, or use a TCP probe.",
    fix=Outage.tcp_liveness_probe,
    fix_summary="TCP liveness probe",
    settings=(Setting("gunicorn", "`--worker-class=gevent`", (GUNICORN,)),),
)
