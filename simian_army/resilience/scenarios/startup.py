"""Start a replica under requests."""

from __future__ import annotations

from collections.abc import Iterator

from simian_army.resilience.fixes import Fix, StartupProbe
from simian_army.resilience.harness.messages import UNFINISHED
from simian_army.resilience.observations import Startup
from simian_army.resilience.replica import Replica
from simian_army.resilience.scenarios.bench import Bench, KilledWhileStarting
from simian_army.resilience.traffic import finished


def start_up(bench: Bench) -> Iterator[Startup]:
    """Observe a start. If a probe interrupts it, observe another one with more time, which later scenarios get too."""
    killed = ""
    attempt = None
    try:
        replica = _serve_from_start(bench)
    except KilledWhileStarting as error:
        killed = error.container
        attempt = error.attempt
        more_time = StartupProbe(error.container)
        if bench.plan.has_manifest and not bench.replicas.patch([more_time]):
            raise
        # An application that never starts is restarted too. Only one that starts when given time has a weakness.
        bench.announce(f"starting a {bench.nouns.test_replica} with {more_time.summary}")
        replica = _serve_from_start(bench, more_time)
        bench.needed += (more_time,)
    bench.offer(replica)
    indexes = {route.index for route in bench.routes}  # without the paths that were tried in vain
    requests = [each for each in finished(replica.requests(replica.ready)) if each.route in indexes]
    requests = [each for each in requests if each.error != UNFINISHED]
    before = [each for each in finished(replica.requests()) if each.start < replica.ready]
    lifecycle = replica.lifecycle()
    yield Startup(
        bench.routes,
        replica.started,
        replica.ready,
        requests,
        bench.lacks_path,
        killed,
        attempt,
        before,
        can_be_restarted=lifecycle.has_startup_probe or bool(lifecycle.liveness_window),
        nouns=bench.nouns,
    )


def _serve_from_start(bench: Bench, *changes: Fix) -> Replica:
    """Return a replica that has had requests since its start. It cannot wait for a login, so an earlier one does."""
    if bench.plan.options.login and not bench.session.headers:
        bench.serve("", *changes)
    return bench.serve("", *changes, logs_in=False)
