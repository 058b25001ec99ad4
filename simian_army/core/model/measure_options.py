"""The settings of a monkey or game day step that decide which workloads get test requests."""

from operator import or_

from msgspec.structs import astuple

from simian_army.core.util.values import Value, replace

REQUEST_TIMEOUT = 2.0
"""The seconds after which a test request counts as failed, so that a hang is noticed quickly."""


class MeasureOptions(Value):
    """Which workloads a run measures.

    - ``traffic``: send test requests to the workloads that the faults affect.
    - ``usual_traffic``: the same, except under a fault that is meant to take its target's Service down. This is a
      monkey's default, which cannot be decided in advance, because a monkey may choose among several faults.
    - ``callers``: send test requests to their callers.
    - ``restart_callers``: restart the callers of a latency fault, and measure them.
    - ``monkey_probe``, ``game_day_probe``: the steady state of the monkey, or of the game day or its step, has an
      ``http`` probe whose failure ends the fault.
    - ``has_probe``: one of those steady states has a probe of any kind whose failure counts, or the monkey a judge.
    - ``is_silent``: the step expects an alert, so its monkey's ``traffic`` and ``callers`` do not apply.
    """

    traffic: bool = False
    callers: bool = False
    restart_callers: bool = False
    monkey_probe: bool = False
    game_day_probe: bool = False
    usual_traffic: bool = False
    is_silent: bool = False
    has_probe: bool = False

    @property
    def has_http_probe(self) -> bool:
        """True if a probe can notice harm to callers that get no test requests."""
        return self.monkey_probe or self.game_day_probe

    @property
    def includes_targets(self) -> bool:
        """True if the affected workloads get test requests, at least under a fault that leaves their Services up."""
        return self.traffic or self.usual_traffic

    @property
    def includes_callers(self) -> bool:
        """True if callers get test requests, which restarting them implies."""
        return self.callers or self.restart_callers

    @property
    def sends_requests(self) -> bool:
        """True if any workload gets test requests."""
        return self.includes_targets or self.includes_callers

    def __or__(self, other: MeasureOptions) -> MeasureOptions:
        both = MeasureOptions(*map(or_, astuple(self), astuple(other), strict=True))
        return replace(both, traffic=False, usual_traffic=False, callers=False) if both.is_silent else both
