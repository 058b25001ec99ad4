"""Context classes that hold the engine's settings and dependencies, such as the clock, ledger and guards.

Code that only selects targets takes a ``SelectContext``, and code that only checks faults takes a ``CheckContext``.
``EngineContext`` inherits from both, and adds what is needed to inject and measure faults.
"""

import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import HaltSwitch, Lease, Ledger, Spool
from simian_army.core.events.event import EventFactory
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.entities import Fault, Mark, Target
from simian_army.core.model.journeys import JourneyReach
from simian_army.core.model.kubernetes.pods import Callers
from simian_army.core.model.reasons import Reason
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.clock import Clock
from simian_army.engine.decisions.guards import Guards
from simian_army.engine.due_after import DueAfter
from simian_army.engine.model import FiredRun
from simian_army.measuring.run_measurements import MeasureContext
from simian_army.results.fleet.ramp_up import StageTracker
from simian_army.scheduler.pacing import Pacing


@dataclass(frozen=True, init=False, eq=False, repr=False, kw_only=True)
class FleetContext:
    """Fleet-wide settings. With ``dry_run``, the engine plans and logs but injects nothing."""

    fleet: str
    clock: Clock
    dry_run: bool = True

    def is_dry_run(self, monkey: ConfiguredMonkey) -> bool:
        """Return True if dry-run mode is enabled for the fleet or for this monkey.

        Where no ``FleetContext`` is available yet, use ``Settings.is_dry_run`` instead.
        """
        return self.dry_run or monkey.dry_run


@dataclass(frozen=True, init=False, eq=False, repr=False, kw_only=True)
class SelectContext(FleetContext):
    """The settings and state that the engine needs to select a run's targets.

    ``pacing`` sets how often each group is targeted, ``due_after`` sets which groups have priority, and ``stages``
    sets how many targets a run may select.
    """

    seed: str
    due_after: DueAfter
    stages: StageTracker
    pacing: Pacing = field(default_factory=Pacing)


@dataclass(frozen=True, init=False, eq=False, repr=False, kw_only=True)
class CheckContext(FleetContext):
    """The context for checking faults.

    - ``kinds``: the fault kinds by name.
    - ``guards``: the guards that check every fault before it is injected. Some also recheck active faults.
    - ``monkeys``: the configured monkeys by name.
    - ``cluster_uid``: the configured Kubernetes cluster; empty if there is none.
    - ``find_callers`` returns the workloads that call these Services, or a Service in front of these pods.
    - ``find_journeys`` returns the configured journeys, each with the workloads that it covers.
    - ``find_unmeasured`` returns the callers that no route would measure, and why, given a check of a pod's opt-in.
    - ``find_blind_spot`` returns why nothing would measure a fault's clients; empty if something would. Once the
      baseline was sent, it is given the workloads whose routes succeeded.
    - ``find_annotation_problems`` describes the ignored annotations of each of these Kubernetes workloads.
    - ``stop_command`` returns the kubectl command with which a target's owners can stop a fault, given the fault's
      duration and deadline.
    - ``assumed_faults``: faults that the guards count in addition to the ledger's, such as a dry run's earlier steps.
    """

    kinds: FaultKinds
    guards: Guards
    halts: HaltSwitch
    ledger: Ledger
    event_factory: EventFactory
    monkeys: Mapping[str, ConfiguredMonkey] = field(default_factory=dict)
    cluster_uid: str = ""
    find_callers: Callable[[Sequence[Target]], Callers] = lambda _targets: Callers()
    find_journeys: Callable[[], Sequence[JourneyReach]] = tuple
    find_unmeasured: Callable[[CallPaths, Callable[[Target], bool]], Mapping[str, Reason]] = lambda *_: {}
    find_blind_spot: Callable[[ConfiguredMonkey, Fault, Collection[str] | None], str] = lambda *_: ""
    find_annotation_problems: Callable[[Sequence[str]], Mapping[str, Sequence[str]]] = lambda _groups: {}
    stop_command: Callable[[Target, timedelta, datetime], str] = lambda _target, _hold, _deadline: ""
    assumed_faults: Sequence[Attempt] = ()

    def __post_init__(self) -> None:
        if not isinstance(self.kinds, FaultKinds):
            object.__setattr__(self, "kinds", FaultKinds(self.kinds))
        if not isinstance(self.guards, Guards):
            object.__setattr__(self, "guards", Guards(self.guards))


@dataclass(frozen=True, eq=False, repr=False, kw_only=True)
class EngineContext(SelectContext, CheckContext, MeasureContext):
    """All the settings and dependencies that the engine needs, built once from the configuration.

    A forecast works on a copy that has a simulated clock, ledger and guards.

    - ``sign`` signs a mark (the annotation or tag that records an active fault on its target).
    - ``spool`` buffers events while the ledger is unreachable.
    - ``timeout``: the time limit for one platform call, in seconds.
    - ``publish``: called with the outcome of each run.
    - ``reads_counters``: returns whether a fault's verdict waits for Prometheus, or for a load balancer's metrics.
    - ``stopping``: set when the process is shutting down.
    """

    lease: Lease
    sign: Callable[[Mark, Target], Mark]
    spool: Spool | None = None
    timeout: float = 5.0
    publish: Callable[[FiredRun], None] = lambda _fired: None
    reads_counters: Callable[[Fault], bool] = lambda _fault: False
    stopping: threading.Event = field(default_factory=threading.Event)

    @property
    def leads(self) -> bool:
        """True if this process holds the leader lease.

        A process without the lease can still perform a dry run, as the CLI does while an agent is the leader. That dry
        run has no effect on later runs.
        """
        return self.lease.seconds_left() > 0
