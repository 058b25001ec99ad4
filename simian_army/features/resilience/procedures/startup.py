"""Start a replica under requests."""

from collections.abc import Iterator

from simian_army.features.resilience.fixes import Fix, StartupProbe
from simian_army.features.resilience.harness.messages import UNFINISHED
from simian_army.features.resilience.observations.start_and_stop import Startup
from simian_army.features.resilience.observations.traffic import finished
from simian_army.features.resilience.procedures.context import ExperimentContext, KilledWhileStarting
from simian_army.features.resilience.replica import Replica


def start_up(context: ExperimentContext) -> Iterator[Startup]:
    """Observe a start. If a probe interrupts it, observe another one with more time, which later procedures get too."""
    killed = ""
    attempt = None
    try:
        replica = _serve_from_start(context)
    except KilledWhileStarting as error:
        killed = error.container
        attempt = error.attempt
        more_time = StartupProbe(error.container)
        if context.plan.has_manifest and not context.replicas.patch([more_time]):
            raise
        # An application that never starts is restarted too. Only one that starts when given time has a weakness.
        context.announce(f"starting a {context.nouns.test_replica} with {more_time.summary}")
        replica = _serve_from_start(context, more_time)
        context.needed += (more_time,)
    context.offer(replica)
    indexes = {route.index for route in context.routes}  # without the paths that were tried in vain
    requests = [each for each in finished(replica.requests(replica.ready)) if each.route in indexes]
    requests = [each for each in requests if each.error != UNFINISHED]
    before = [each for each in finished(replica.requests()) if each.start < replica.ready]
    lifecycle = replica.lifecycle()
    yield Startup(
        context.routes,
        replica.started,
        replica.ready,
        requests,
        context.lacks_path,
        killed,
        attempt,
        before,
        can_be_restarted=lifecycle.has_startup_probe or bool(lifecycle.liveness_window),
        nouns=context.nouns,
    )


def _serve_from_start(context: ExperimentContext, *changes: Fix) -> Replica:
    """Return a replica that has had requests since its start. It cannot wait for a login, so an earlier one does."""
    if context.plan.options.login and not context.session.headers:
        context.serve("", *changes)
    return context.serve("", *changes, logs_in=False)
