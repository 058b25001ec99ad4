"""A fault's declaration of which workloads it tests, and of what shows that one felt it. The ledger stores it."""

from typing import Literal

from simian_army.core.util.values import PublicValue

type Sign = Literal[
    "effect",
    "pod removed",
    "pod evicted",
    "pod unready",
    "new container",
    "route",
    "caller's route",
    "probe",
    "delayed connections",
    "dropped packets",
    "measured",
    "retest",
]
"""A sign that a workload felt a fault. ``results/verdict/rules.py`` defines each sign."""

EffectSource = Literal["observation", "injection", "injectors", "redirection", "restarts"]
"""The sign that a fault's effect has begun. With ``restarts``, the delay begins once the callers were restarted."""


class PassCriteria(PublicValue, omit_defaults=True):
    """The result of a fault kind's ``pass_criteria`` method.

    - ``target``, ``affected``, ``callers``: the signs that count for the target's workload, for the others in the
      blast radius, and for their callers. One sign is enough. Workloads for which none is listed are not tested.
    - ``if_unfelt``: the fault's result if no workload felt it. ``advice``: how to make it felt.
    - ``delay_ms``, ``share``: the delay that the fault adds to a round trip, and the share of requests that get it.
    - ``lead_in``: the seconds that workloads may need to notice the fault, for example because they cache DNS records.
    - ``is_external``: the target stands for an external host, so the blast radius holds its callers, not its pods.
    - ``removes_nodes``: the revert brings nodes back, so replacement pods must have been scheduled before it.
    - ``is_failover``: callers may fail until the effect is observed. Configured probes keep their own limits.
    - ``fails_together``: a failure counts against the whole blast radius.
    - ``stays_in_service``: the dead pod keeps getting its share of connections, so only callers and probes are
      measured, and callers may lose that share. It needs an ``allowance``.
    - ``allowance``: for a fault that stops a pod without warning, the seconds after its effect in which requests may
      fail.
    - ``cut_port``: the port from which the target pod is cut off. Test requests then go to that pod and to a sibling,
      and ``results/verdict/outbound.py`` judges them.
    - ``removes_service``: the target loses all its pods, to show whether a journey needs it. The first outage of a
      route ends the fault without failing it. The ``hold`` counts from when the effect is no longer ``under_way``.
    """

    target: tuple[Sign, ...] = ()
    affected: tuple[Sign, ...] = ()
    callers: tuple[Sign, ...] = ()
    if_unfelt: Literal["passed", "inconclusive if measured", "inconclusive"] = "passed"
    advice: str = ""
    delay_ms: int = 0
    share: float = 1.0
    lead_in: float = 0.0
    is_external: bool = False
    removes_nodes: bool = False
    is_failover: bool = False
    fails_together: bool = False
    allowance: float | None = None
    stays_in_service: bool = False
    cut_port: int = 0
    removes_service: bool = False

    def signs_for(self, role: str) -> tuple[Sign, ...]:
        """Return the signs that count for a ``target``, an ``affected`` workload or a ``caller``."""
        return {"target": self.target, "affected": self.affected, "caller": self.callers}[role]


UNDECLARED = PassCriteria(target=("effect",), affected=("effect",), callers=("measured",), fails_together=True)
"""The criteria of a fault kind that declares none: its observed effect tests every workload that has to recover."""
