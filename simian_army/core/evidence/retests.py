"""The requirements and results of a fault's retest. The ledger stores both, so rename nothing."""

from typing import Literal

from simian_army.core.evidence.pass_criteria import Sign
from simian_army.core.evidence.probe_limits import RequiredLimits
from simian_army.core.model.kubernetes.pods import ContainerExit
from simian_army.core.util.values import Value

type RetestState = Literal["closed", "other experiment", "not reached", "not measured", "not passed", "other pod"]


class EarlierFailure(Value, omit_defaults=True):
    """A workload's open failure. ``fault`` is the ``FaultEvidence.id`` of the fault that caused it.

    - ``shortfall``: how the retest's experiment is milder than the failed one, or differs; empty if it does not.
    - ``routes``, ``probes``: the names of the failed probes that sent requests, and of the other failed probes.
    - ``counters``: the names of the counters in Prometheus that showed failed requests or a stalled worker.
    - ``strict_counters``: those that must now show no unusual errors. Failures of earlier releases have none.
    - ``limits``: what the failed configured probes accepted. Failures of earlier releases have none.
    - ``timeout``, ``tolerance``: the seconds that applied then because of the owner's annotations, if any.
    - ``had_unnamed_probe``: the steady state was violated, but the ledger does not name the probe.
    - ``triggers``: the pod events without which the workload might not have met the fault.
    - ``members``: the StatefulSet pods whose loss must still pass.
    - ``crashes``: the exits that failed the workload.
    """

    fault: str
    run: str
    workload: str
    shortfall: str = ""
    routes: tuple[str, ...] = ()
    probes: tuple[str, ...] = ()
    had_unnamed_probe: bool = False
    had_pod_failure: bool = False
    was_late: bool = False
    triggers: tuple[Sign, ...] = ()
    members: tuple[str, ...] = ()
    counters: tuple[str, ...] = ()
    strict_counters: tuple[str, ...] = ()
    limits: tuple[RequiredLimits, ...] = ()
    timeout: float | None = None
    tolerance: float | None = None
    crashes: tuple[ContainerExit, ...] = ()


class RetestEvidence(Value, omit_defaults=True):
    """The open failures that a fault repeats, and the workloads whose pods were ``watched``.

    ``can_be_bypassed`` is True if the fault affects only the connections that it was seen to handle, as a proxy does.
    """

    failures: tuple[EarlierFailure, ...] = ()
    watched: tuple[str, ...] = ()
    can_be_bypassed: bool = False


class Retest(Value, omit_defaults=True):
    """The effect of a retest on the failure of an earlier ``fault``, with the ``reason`` if it stays open.

    If it is closed, ``reason`` says which of the owner's limits have been raised since the failure.
    ``route`` is the route, probe or counter that was not measured. ``members`` are the StatefulSet pods still to test.
    """

    fault: str
    run: str
    state: RetestState
    reason: str = ""
    route: str = ""
    members: tuple[str, ...] = ()
