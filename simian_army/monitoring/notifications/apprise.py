"""The built-in notifier, which uses Apprise to send notifications to chat, email, pager and webhook URLs."""

import logging
import re
from collections.abc import Sequence
from functools import cached_property
from typing import Any

from simian_army.core.plugins.protocols import FIXED, Notice, Notifier
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import one_line
from simian_army.core.util.values import replace
from simian_army.monitoring.notifications.delivery import REJECTIONS, Rejected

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

_STATUS = re.compile(r"\berror=(\d{3})\b")
"""Apprise reports a response's status only in its log. If that wording changes, rejected messages are just retried."""

_ALERT_MANAGERS = frozenset({"jira", "opsgenie"})
"""The modules that send nothing, and report success, if their action is not ``new`` and no earlier alert matches."""


class AppriseNotifier:
    """Sends each notification to all ``urls``, such as ``slack://...``, ``mailto://...`` or ``json://...``.

    Redirects are not followed. URLs contain secrets, so error messages identify a URL only by its position in the list.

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
        self._destinations = [_Destination(f"urls[{number}]", url) for number, url in enumerate(urls)]

    def __repr__(self) -> str:
        return f"AppriseNotifier({len(self._destinations)} urls)"

    def destinations(self) -> Sequence[Notifier]:
        """Return a notifier for each URL."""
        return self._destinations

    def wrong(self) -> list[tuple[str, str, str]]:
        """Return the configuration key, the problem and a suggested fix for each URL that Apprise cannot parse."""
        return [problem for destination in self._destinations for problem in destination.wrong()]

    def send(self, notice: Notice) -> None:
        """Send a notification to all URLs that accept it.

        Raises:
            PlatformError: delivery to some URLs failed. The message identifies them by their position in the list.
        """
        errors = []
        for destination in self._destinations:
            try:
                if destination.accepts(notice):
                    destination.send(notice)
            except PlatformError as error:
                errors.append(str(error))
        if errors:
            raise PlatformError("; ".join(errors))


class _Destination:
    """One URL, with its configuration ``key``."""

    def __init__(self, key: str, url: str) -> None:
        self._key = key
        self._url = url

    @cached_property
    def _service(self) -> Any:
        """The Apprise object, or None if Apprise cannot parse the URL."""
        return _load_service(self._url)

    def wrong(self) -> list[tuple[str, str, str]]:
        problem = "the URL (redacted) is incomplete or refers to an unknown service"
        return [(self._key, problem, _how_to_write(self._url))] if self._service is None else []

    def accepts(self, notice: Notice) -> bool:
        if notice.facts.get("phase") != FIXED or self._service is None:
            return True
        return _module_of(self._service[0]) not in PAGERS

    def send(self, notice: Notice) -> None:
        """Send a notification. If that fails and the text exceeds the service's limit, send a shorter one."""
        failed = f"delivery to {self._key} failed"
        if self._service is None:
            raise PlatformError(f"{failed}: the URL is incomplete or refers to an unknown service")
        (plugin,) = self._service
        if _module_of(plugin) in _ALERT_MANAGERS and (action := _action_for(plugin, notice)) != "new":
            raise Rejected(f"{failed}: its action `{action}` needs an existing alert; add `action=new` to the URL")

        result = _notify(self._service, notice)
        # The declared limit is tried second, because some services, such as Teams, accept far more.
        if not result and (shorter := _shorten(notice, plugin.body_maxlen)) != notice:
            result = _notify(self._service, shorter)
        if result:
            return
        statuses = [int(status) for entry in result.logs() for status in _STATUS.findall(entry.message)]
        if statuses and REJECTIONS.issuperset(statuses):
            raise Rejected(f"{failed}: the service rejected the message with status {statuses[0]}")
        status = f" with status {statuses[0]}" if statuses else ""
        raise PlatformError(f"{failed}{status}: check that the URL is correct and the service is reachable")


def _load_service(url: str) -> Any:
    import ssl

    from apprise import Apprise, AppriseAsset, NotifyType
    from apprise.common import PersistentStoreMode
    from urllib3 import connection

    from simian_army.core.util.tls import patch_context_factory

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
    if not service.add(url) or len(service) != 1:
        return None
    plugin: Any = service[0]
    plugin.logger = logging.Logger("apprise")  # noqa: LOG001 - without a parent, so that only the result has its records
    plugin.logger.addHandler(logging.NullHandler())
    if _module_of(plugin) in _ALERT_MANAGERS and plugin.mapping[NotifyType.INFO] == "note":
        plugin.mapping[NotifyType.INFO] = "new"
    return service


def _module_of(plugin: Any) -> str:
    return type(plugin).__module__.rpartition(".")[2]


def _action_for(plugin: Any, notice: Notice) -> str:
    """Return what Opsgenie or Jira would do with a notification, such as ``new`` or ``note``."""
    return str(plugin.mapping[_type_of(notice)] if plugin.action == "map" else plugin.action)


def _how_to_write(url: str) -> str:
    """Return advice for a URL that Apprise cannot parse. Of the URL, it may reveal only the scheme."""
    scheme = url.partition("://")[0].lower()
    if webhook_scheme := {"http": "json", "https": "jsons"}.get(scheme):
        return f"to post JSON to a webhook, replace {scheme}:// with {webhook_scheme}://"
    return "see the Apprise documentation for the URL format"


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


def _type_of(notice: Notice) -> Any:
    from apprise import NotifyType

    return {"error": NotifyType.FAILURE, "warning": NotifyType.WARNING}.get(notice.severity, NotifyType.INFO)


def _notify(service: Any, notice: Notice) -> Any:
    """Send a notification, and return Apprise's result, which is true on success."""
    from apprise import NotifyFormat

    # The text has no markup but its code spans. Converting it to Markdown would put backslashes into the commands.
    is_markdown = service[0].resolve_format(NotifyFormat.TEXT) == NotifyFormat.MARKDOWN
    text_format = NotifyFormat.MARKDOWN if is_markdown else NotifyFormat.TEXT
    return service.notify(
        body=notice.body,
        title=notice.title,
        notify_type=_type_of(notice),
        body_format=text_format,
        log_level=logging.WARNING,
    )
