"""Call a webhook when a rollout fails, so that a CI/CD pipeline can roll it back.

The body has the shape that GitHub's ``repository_dispatch`` requires: two top-level keys, and at most ten keys in
``client_payload``. GitLab's pipeline triggers accept any JSON.
"""

from collections.abc import Callable
from http import HTTPStatus
from http.client import responses
from threading import Event

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.platforms.probe_server import ProbeServer

EVENT_TYPE = "simian-army-revert"

RETRY_DELAYS = (1.0, 5.0)
"""The delay before each retry of the webhook request, in seconds.

The retries cover only a brief error. The failed release is still running, so users must soon learn that they have to
roll it back manually.
"""

_BUSY = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)


class Hook(Value):
    """The webhook that is notified of failed rollouts (``immune.hook``).

    ``mask`` redacts secrets from error messages. Retries end once the ``stopping`` event is set.
    """

    server: ProbeServer
    mask: Callable[[str], str]
    stopping: Event

    def __str__(self) -> str:
        """Describe the webhook by its host only, because the URL's path or query may contain a token."""
        return f"the hook at {self.server.host}"

    def hand_over(self, case: Json) -> str:
        """Report a failed rollout to the webhook. Return a message that describes whether the delivery succeeded.

        The request is retried with the same ID if there is no response, or if the status is 408, 429 or 5xx. The
        response body is ignored, because it may echo a secret.
        """
        body = {"event_type": EVENT_TYPE, "client_payload": case}
        tries = 0
        is_unknown = False
        for delay in (*RETRY_DELAYS, None):
            tries += 1
            try:
                status = self.server.post_json(body).status
            except PlatformError as error:
                answer = self.mask(str(error))
                is_unknown = True
            else:
                answer = f"{status} {responses.get(status, '')}".rstrip()
                if HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
                    return f"{self} accepted the request with id {case['id']} ({answer})"
                if status < HTTPStatus.INTERNAL_SERVER_ERROR and status not in _BUSY:
                    break
            if delay is None or self.server.clock.wait(self.stopping, delay):
                break
        result = f"cannot confirm that {self} accepted the request" if is_unknown else f"{self} rejected the request"
        return f"{result} ({answer}{f'; {tries} attempts' if tries > 1 else ''}): roll back manually if necessary"
