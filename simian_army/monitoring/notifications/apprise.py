"""The built-in notifier, which uses Apprise to send notifications to chat, email, pager and webhook URLs."""

from __future__ import annotations

import logging
import re
import ssl
from collections.abc import Sequence
from typing import Any

from simian_army.core.plugins.protocols import FIXED, Notice
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import one_line
from simian_army.core.util.tls import patch_context_factory
from simian_army.core.util.values import replace

_URL = re.compile(r"[a-zA-Z][a-zA-Z0-9+.-]{0,30}://\S+")
_TITLE_MARKUP = 4  # the most characters that Apprise adds when it puts the title into a plain or Markdown body

PAGERS = frozenset(
    {
        *("betterstack", "firehydrant", "goalert", "ilert", "incidentio", "jira", "opsgenie", "opsimate"),
        *("pagerduty", "pagertree", "signl4", "spike", "splunk", "squadcast", "xmatters"),
    }
)
"""Apprise's modules for incident services, which never get ``FIXED``.

Most would open a new incident for it. Others would resolve one by the URL's key, which all our notifications share.
"""


class AppriseNotifier:
    """Sends each notification to all ``urls``, such as ``slack://...``, ``mailto://...`` or ``json://...``.

    A retried notification is sent only to the URLs that failed earlier. Redirects are not followed. URLs
    contain secrets, so error messages identify a URL only by its position in the list.

    Args:
        urls: the destinations for notifications, in Apprise's URL format.
    """

    def __init__(self, urls: Sequence[str]) -> None:
        """Store the notification URLs.

        Full validation is deferred, because Apprise takes a second to import.

        Raises:
            ValueError: ``urls`` is not a list of URLs.
        """
        if not isinstance(urls, list | tuple) or not urls or not all(isinstance(url, str) for url in urls):
            raise ValueError('urls: expected a list, such as ["${env:SLACK_URL}"]')
        for number, url in enumerate(urls):
            if not _URL.fullmatch(url):
                raise ValueError(f"urls[{number}] is not a valid URL (value redacted); use a URL such as slack://...")
        self._urls = tuple(urls)
        self._loaded_services: list[Any] | None = None
        self._last_notice: Notice | None = None
        self._accepted: set[int] = set()

    def __repr__(self) -> str:
        return f"AppriseNotifier({len(self._urls)} urls)"

    def wrong(self) -> list[tuple[str, str, str]]:
        """Return the configuration key, the problem and a suggested fix for each URL that Apprise cannot parse."""
        problem = "the URL (redacted) is incomplete or refers to an unknown service"
        unknown = (number for number, service in enumerate(self._services()) if service is None)
        return [(f"urls[{number}]", problem, _how_to_write(self._urls[number])) for number in unknown]

    def send(self, notice: Notice) -> None:
        """Send a notification to all URLs.

        Raises:
            PlatformError: delivery to some URLs failed. The message identifies them by their position in the list.
        """
        if notice is not self._last_notice:
            self._last_notice = notice
            self._accepted = set()
        services = self._services()
        for number, service in enumerate(services):
            if number not in self._accepted and service is not None and _send(service, notice):
                self._accepted.add(number)
        failed = [f"urls[{number}]" for number in range(len(services)) if number not in self._accepted]
        if failed:
            raise PlatformError(
                f"delivery to {', '.join(failed)} failed: check that the URL is correct and the service is reachable"
            )

    def _services(self) -> list[Any]:
        """Return an Apprise object for each URL, or None for a URL that Apprise cannot parse."""
        if self._loaded_services is None:
            self._loaded_services = [_load_service(url) for url in self._urls]
        return self._loaded_services


def _load_service(url: str) -> Any:
    from apprise import Apprise, AppriseAsset
    from apprise.common import PersistentStoreMode
    from urllib3 import connection

    patch_context_factory(connection, "create_urllib3_context")
    patch_context_factory(ssl, "create_default_context")  # for email
    logging.getLogger("apprise").disabled = True  # it would log the URL
    asset = AppriseAsset(storage_mode=PersistentStoreMode.MEMORY, image_path_mask=False, allow_templates=False)
    asset.app_id = "Simian Army"
    asset.app_desc = "chaos engineering agent"
    asset.app_url = ""
    asset.image_url_mask = ""
    asset.image_url_logo = ""
    asset.http_redirects = False
    asset.async_mode = False
    service = Apprise(asset=asset)
    return service if service.add(url) and len(service) == 1 else None


def _how_to_write(url: str) -> str:
    """Return advice for a URL that Apprise cannot parse. Of the URL, it may reveal only the scheme."""
    scheme = url.partition("://")[0].lower()
    if webhook_scheme := {"http": "json", "https": "jsons"}.get(scheme):
        return f"to post JSON to a webhook, replace {scheme}:// with {webhook_scheme}://"
    return "see the Apprise documentation for the URL format"


def _send(service: Any, notice: Notice) -> bool:
    """Send a notification to one URL. If that fails and the text exceeds the service's limit, send a shorter one."""
    (plugin,) = service
    if notice.facts.get("phase") == FIXED and type(plugin).__module__.rpartition(".")[2] in PAGERS:
        return True
    if _notify(service, notice):
        return True
    # The declared limit is tried second, because some services, such as Teams, accept far more.
    shorter = _shorten(notice, plugin.body_maxlen)
    return shorter != notice and _notify(service, shorter)


def _shorten(notice: Notice, limit: int) -> Notice:
    """Drop whole lines until the title and the body together fit the limit, so that no name or command is cut."""
    if len(notice.title) + len(notice.body) + _TITLE_MARKUP <= limit:
        return notice
    title = one_line(notice.title, limit // 2)
    lines = notice.body.splitlines()
    room = limit - len(title) - _TITLE_MARKUP
    kept = set[str]()
    for line in dict.fromkeys((*notice.key_lines, *lines)):
        if len(line) < room:
            kept.add(line)
            room -= len(line) + 1
    return replace(notice, title=title, body="\n".join(line for line in dict.fromkeys(lines) if line in kept))


def _notify(service: Any, notice: Notice) -> bool:
    from apprise import NotifyFormat, NotifyType

    types = {"error": NotifyType.FAILURE, "warning": NotifyType.WARNING}
    notify_type = types.get(notice.severity, NotifyType.INFO)
    # The text has no markup but its code spans. Converting it to Markdown would put backslashes into the commands.
    is_markdown = service[0].resolve_format(NotifyFormat.TEXT) == NotifyFormat.MARKDOWN
    text_format = NotifyFormat.MARKDOWN if is_markdown else NotifyFormat.TEXT
    return bool(service.notify(body=notice.body, title=notice.title, notify_type=notify_type, body_format=text_format))
