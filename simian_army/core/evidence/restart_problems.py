"""The evidence that a caller was unhealthy while a latency fault restarted its callers."""

from enum import StrEnum

from simian_army.core.util.values import Value

RESTART_ADVICE = "check that the caller's new pods can start and serve requests"
"""Replaces the advice about timeouts and fallbacks if the outcome's code is ``RESTART_HARM``."""


class Symptom(StrEnum):
    """The findings of a failed health check. The ledger stores the values."""

    NOT_READY = "not-ready"  # the caller was still short of ready pods after `recovery_limit`
    FAILING = "failing"  # its requests kept failing
    PROBE_FAILED = "probe-failed"  # a configured probe failed, and this caller had lost a pod last
    UNCONFIRMED = "unconfirmed"  # the check was interrupted, or showed neither health nor harm


class LastChange(StrEnum):
    """The run's latest change before a problem was found, apart from the delay. The ledger stores the values."""

    REDIRECTION = "redirection"
    FIRST_RESTART = "first-restart"
    RESTORATION = "restoration"
    SECOND_RESTART = "second-restart"


class RestartProblem(Value):
    """A problem that stopped a round of restarts. ``results/verdict/rules.py`` decides what it means.

    - ``caller``: the workload, such as ``shop/Deployment/cart``, or the name of an HTTP probe.
    - ``is_cured``: the problem began while the Service was redirected, and was gone after it had been restored.
    - ``is_disturbed``: another fault of the same run may have caused the failed requests.
    """

    caller: str
    symptom: Symptom
    after: LastChange
    detail: str
    is_cured: bool = False
    is_disturbed: bool = False

    @property
    def began_redirected(self) -> bool:
        """True if the problem was found while the Service pointed to the proxy pods."""
        return self.after in (LastChange.REDIRECTION, LastChange.FIRST_RESTART)

    def __str__(self) -> str:
        return f"{self.caller} {_SYMPTOMS[self.symptom]} {_TIMES[self.after]}: {self.detail}"


_SYMPTOMS = {
    Symptom.NOT_READY: "did not recover",
    Symptom.FAILING: "kept failing",
    Symptom.PROBE_FAILED: "was the last caller to lose a pod, and a probe failed",
    Symptom.UNCONFIRMED: "was not confirmed to be healthy",
}

_TIMES = {
    LastChange.REDIRECTION: "before any restart or delay",
    LastChange.FIRST_RESTART: "after the first restart, before any delay",
    LastChange.RESTORATION: "after the Service was restored",
    LastChange.SECOND_RESTART: "after the second restart, with no delay in effect",
}
