"""Extensions of the ``Notifier`` protocol, which the built-in notifiers use."""

from collections.abc import Sequence
from http import HTTPStatus
from typing import Protocol, runtime_checkable

from simian_army.core.plugins.protocols import Notice, Notifier
from simian_army.core.util.errors import PlatformError

REJECTIONS = frozenset(
    {
        HTTPStatus.BAD_REQUEST,
        HTTPStatus.CONFLICT,
        HTTPStatus.GONE,
        HTTPStatus.CONTENT_TOO_LARGE,
        HTTPStatus.UNPROCESSABLE_CONTENT,
    }
)
"""The statuses that reject a notification permanently.

Others, such as 401 and 404, may end when a token or a URL is repaired, or when the receiver has been deployed again.
"""


class Rejected(PlatformError):
    """The receiver will never accept this notification, so a retry would only hold up later ones."""


@runtime_checkable
class Selective(Protocol):
    """A notifier that withholds some notifications."""

    def accepts(self, notice: Notice) -> bool:
        """Return False if the notification must not be sent."""
        ...


@runtime_checkable
class Divisible(Protocol):
    """A notifier with several destinations. Each gets its own backlog, so that a broken one delays no other."""

    def destinations(self) -> Sequence[Notifier]:
        """Return a notifier for each destination."""
        ...
