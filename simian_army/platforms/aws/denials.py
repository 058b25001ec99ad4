"""Tell a missing permission from rejected credentials. Faults import this module, so it must not load botocore."""

from simian_army.core.util.errors import Forbidden, SimianError


class StaleCredentials(Forbidden):
    """AWS rejected the credentials. Reloading them may help, because the credentials file may have been updated."""


def lacks_permission(error: SimianError) -> bool:
    """Return True if a request was denied for a reason other than invalid or expired credentials."""
    return isinstance(error, Forbidden) and not isinstance(error, StaleCredentials)
