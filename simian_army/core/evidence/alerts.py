"""The result of checking that an alert fires during a fault. The ledger stores these types, so rename nothing."""

from typing import Literal

from simian_army.core.util.values import Value


class AlertChange(Value, omit_defaults=True):
    """The check that an alert changed its state within ``limit`` seconds of the injection or the revert.

    - ``state``: ``pending`` while its time is not up. In a stored result, that means that the check was interrupted.
    - ``seconds``: how long it took, even if that was too long; None if no change was seen.
    - ``detail``: the probe's last message if the change was ``missed``, or else why it was not seen.
    """

    state: Literal["seen", "missed", "unknown", "pending"]
    limit: float
    seconds: float | None = None
    detail: str = ""


class AlertRouting(Value, omit_defaults=True):
    """The check that a firing alert leads to a notification.

    ``receivers`` are the Alertmanager receivers that get the alert. ``detail`` explains any ``state`` but ``seen``.
    """

    state: Literal["seen", "missed", "unknown"]
    receivers: tuple[str, ...] = ()
    detail: str = ""


class AlertResult(Value, omit_defaults=True):
    """The result of one ``probe`` with ``fires_within``. ``cleared`` is None unless it ``fired`` in time.

    ``routing`` is None if the alert did not fire in time, or if its probe cannot show where it is sent.
    """

    probe: str
    fired: AlertChange
    cleared: AlertChange | None = None
    routing: AlertRouting | None = None

    @property
    def last_change(self) -> AlertChange:
        """The change that decides the check. An alert that notifies nobody counts as missed."""
        change = self.cleared or self.fired
        if self.routing is None or self.routing.state == "seen":
            return change
        is_worse = self.routing.state == "missed" or change.state == "seen"
        return AlertChange(self.routing.state, self.fired.limit, detail=self.routing.detail) if is_worse else change
