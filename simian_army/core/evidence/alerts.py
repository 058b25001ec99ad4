"""The result of checking that an alert fires during a fault. The ledger stores these types, so rename nothing."""

from __future__ import annotations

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


class AlertResult(Value, omit_defaults=True):
    """The result of one ``probe`` with ``fires_within``. ``cleared`` is None unless it ``fired`` in time."""

    probe: str
    fired: AlertChange
    cleared: AlertChange | None = None

    @property
    def last_change(self) -> AlertChange:
        """The change that decides the check."""
        return self.cleared or self.fired
