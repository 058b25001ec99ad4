"""The notifier for programs. It posts one JSON object, which ``docs/reference/metrics-and-events.md`` describes."""

import os
from collections.abc import Mapping
from functools import partial
from http import HTTPStatus

from simian_army.core.plugins.protocols import Notice
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.text import DEFAULT_PORTS, split_url
from simian_army.monitoring.notifications.delivery import REJECTIONS, Rejected
from simian_army.platforms.probe_server import Credentials, ProbeServer

TIMEOUT = 10.0  # seconds, like the default of a notifier's ``timeout``; a call that hangs longer prevents the retries
CA_VARIABLES = ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE")  # those that Apprise honours; Python reads SSL_CERT_FILE itself


class WebhookNotifier:
    """Posts each notification to ``url`` as JSON, with one request for each failed workload.

    It honours ``HTTPS_PROXY``, ``HTTP_PROXY`` and ``NO_PROXY``, because the receiver is often outside the cluster.

    Args:
        url: the receiver's HTTP or HTTPS address. Redirects are not followed.
        bearer: a token for the ``Authorization`` header.
        ca: a file of certificates to trust instead of the system's. It defaults to ``REQUESTS_CA_BUNDLE``.
    """

    def __init__(self, url: str, bearer: str = "", ca: str = "") -> None:
        """Raise ``ValueError`` if ``url`` is not an HTTP URL."""
        parts = split_url(str(url))
        if parts.scheme not in DEFAULT_PORTS or not parts.hostname:
            raise ValueError("url is not a valid URL (value redacted); use a URL such as https://example.com/hooks/abc")
        credentials = partial(Credentials.of, url, bearer)
        variable = "" if ca else next(filter(os.environ.get, CA_VARIABLES), "")
        ca = ca or os.environ.get(variable, "")
        settings = ("bearer", variable or "ca")
        self._server = ProbeServer(url, SystemClock(), credentials, ca, TIMEOUT, settings=settings, uses_proxy=True)

    def send(self, notice: Notice) -> None:
        """Post a notification. Raise ``PlatformError`` unless the response has a 2xx status."""
        response = self._server.post_json(_to_json(notice))
        if response.status in REJECTIONS:
            raise Rejected(f"the receiver rejected the notification with status {response.status}")
        if not HTTPStatus.OK <= response.status < HTTPStatus.MULTIPLE_CHOICES:
            raise self._server.error(response, "from the receiver")  # its body may echo a secret


def _to_json(notice: Notice) -> Mapping[str, object]:
    facts = notice.facts
    failure = facts.get("failure", {})
    return {
        "id": failure.get("id", ""),
        "event": facts["phase"],
        "at": facts["at"],
        "fleet": facts["fleet"],
        "run": failure.get("run", facts["run"]),
        "target": facts["target"],
        "workload": failure.get("workload", ""),
        "owner": ",".join(failure.get("owners", facts["owners"])),
        "result": failure.get("result", ""),
        "cause": failure.get("cause", ""),
        "title": notice.title,
        "text": notice.body,
    }
