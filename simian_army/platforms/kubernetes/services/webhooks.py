"""Find the Services that the API server itself calls: admission and conversion webhooks, and aggregated APIs."""

import re
import threading
from collections.abc import Iterator, Mapping, Sequence
from urllib.parse import urlsplit

from msgspec import Struct, field

from simian_army.core.plugins.ports.kubernetes import ExtensionService
from simian_army.core.util.clock import Clock
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.errors import Gone, PlatformError
from simian_army.core.util.threads import in_background
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.errors import Expired, decode_response
from simian_army.platforms.kubernetes.api.kinds import SERVICE, WEBHOOKS, Kind
from simian_army.platforms.kubernetes.api.listing import run_in_parallel
from simian_army.platforms.kubernetes.api.metadata import Cursor, expect_list
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import at

KEPT = 30.0
"""How long to cache the Services that back webhooks and aggregated APIs, in seconds.

The cache includes each Service's pod selector. It saves several cluster-wide lists for each target, but a new webhook
goes unnoticed until it expires.
"""

PAGE = 100  # objects; one CustomResourceDefinition may have 1 MiB
IN_CLUSTER = r"([a-z0-9-]+)\.([a-z0-9-]+)\.svc(\.[a-z0-9.-]+)?"


class _Service(Struct, gc=False):
    namespace: str
    name: str


class _Client(Struct, gc=False):
    service: _Service | None = None
    url: str | None = None


class _Hook(Struct, gc=False, rename="camel"):
    client_config: _Client | None = None


class _Conversion(Struct, gc=False):
    webhook: _Hook | None = None


class _Spec(Struct, gc=False):
    service: _Service | None = None
    conversion: _Conversion | None = None


class _Meta(Struct, gc=False):
    name: str


class _Item(Struct, gc=False):
    """The Service references in a webhook configuration, APIService or CRD. Other fields are skipped while parsing."""

    metadata: _Meta
    spec: _Spec | None = None
    webhooks: list[_Hook] | None = None


class _Page(Struct, gc=False):
    kind: str
    metadata: Cursor
    items: list[_Item] | None = None


_pages = create_decoder(_Page)


class WebhookServices(Struct):
    """Finds the Services that the API server calls, such as admission webhooks. Thread-safe.

    Failed requests are not retried until the next safety check, because a guard must decide quickly.

    Any method may raise ``Forbidden`` or ``PlatformError``.
    """

    client: KubernetesClient
    clock: Clock
    _known: Sequence[ExtensionService] = field(default=())
    _read_at: float = field(default=float("-inf"))
    _selectors: dict[ExtensionService, tuple[float, Mapping[str, str]]] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def read_ahead(self) -> None:
        """Start looking up the webhooks' Services in the background, so that guards do not have to wait for them.

        If the lookup fails, it is repeated when the Services are needed.
        """
        in_background(lambda: self.services(KEPT / 2))  # an older response may have expired by the time of the check

    def services(self, kept: float = KEPT) -> Sequence[ExtensionService]:
        """Return the Services behind admission webhooks, API services and CRD conversion webhooks.

        A cached result is returned if it is less than ``kept`` seconds old.
        """
        with self._lock:
            if self.clock.monotonic() - self._read_at >= kept:
                found = run_in_parallel(self._list_services, list(WEBHOOKS))
                self._known = tuple(dict.fromkeys(service for services in found for service in services))
                self._read_at = self.clock.monotonic()
            return self._known

    def selector(self, service: ExtensionService) -> Mapping[str, str]:
        """Return a Service's selector; empty if the Service does not exist or points outside the cluster.

        Raises:
            PlatformError: the Service cannot be read, or its pods cannot be determined.
        """
        with self._lock:
            read_at, known = self._selectors.get(service, (float("-inf"), {}))
            if self.clock.monotonic() - read_at >= KEPT:
                known = self._read_selector(service)
                self._selectors[service] = (self.clock.monotonic(), known)
            return known

    def _read_selector(self, service: ExtensionService) -> Mapping[str, str]:
        obj = self.client.read_object(Call("get", SERVICE, service.scope, service.name), retry=False)
        if obj is None or at(obj, "spec.type") == "ExternalName":
            return {}
        selector = at(obj, "spec.selector")
        if not isinstance(selector, dict) or not selector:
            raise PlatformError(f"{service} has no selector, so its pods cannot be identified")
        return {str(key): str(value) for key, value in selector.items()}

    def _list_services(self, kind: Kind) -> list[ExtensionService]:
        try:
            items = self._items(kind)
        except Expired:
            items = self._items(kind)
        except Gone:
            return []  # this kind is not served, so there are none
        return [service for item in items for service in _called_services(kind, item)]

    def _items(self, kind: Kind) -> list[_Item]:
        found: list[_Item] = []
        token = ""
        limit = ("limit", str(PAGE))
        while True:
            call = Call("list", kind, query=(limit, ("continue", token)) if token else (limit,))
            body = self.client.act(call)
            page = decode_response(self.client.host, call, body, _pages)
            expect_list(self.client.host, call, body, page.kind)
            found += page.items or ()
            if not page.metadata.next or page.metadata.next == token:
                return found
            token = page.metadata.next


def service_of_url(url: str) -> tuple[str, str] | None:
    """Return the namespace and name of the Service in an in-cluster URL, or None for any other URL."""
    found = re.fullmatch(IN_CLUSTER, _host(url), re.IGNORECASE)
    return (found[2].lower(), found[1].lower()) if found else None


def _called_services(kind: Kind, item: _Item) -> Iterator[ExtensionService]:
    what = f"{WEBHOOKS[kind]} {item.metadata.name}"
    spec = item.spec or _Spec()
    if spec.service:
        yield ExtensionService(what, spec.service.namespace, spec.service.name)
    conversion = spec.conversion.webhook if spec.conversion else None
    for hook in (*(item.webhooks or ()), *([conversion] if conversion else ())):
        service = _service(hook.client_config or _Client())
        if service:
            yield ExtensionService(what, service.namespace, service.name)


def _service(client: _Client) -> _Service | None:
    """Return the Service that a webhook calls, whether it is given as a reference or as an in-cluster URL."""
    if client.service:
        return client.service
    found = service_of_url(client.url or "")
    return _Service(*found) if found else None


def _host(url: str) -> str:
    try:
        return urlsplit(url).hostname or ""
    except ValueError:
        return ""
