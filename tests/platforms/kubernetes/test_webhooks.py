"""Finding the Services that the API server calls, whose pods are protected from faults."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from simian_army.core.plugins.ports.kubernetes import ExtensionService
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.platforms.kubernetes.services.webhooks import KEPT, WebhookServices
from simian_army.testing import FakeClock
from tests.platforms.kubernetes.stub import FakeApi, Obj, connected, meta, obj, status
from tests.stub_server import Reply, Request, serving

ADMISSION = "admissionregistration.k8s.io/v1"
REGISTRATION = "apiregistration.k8s.io/v1"
POLICY = ExtensionService("validating webhook policy", "shop", "policy")


def calls_service(name: str, namespace: str = "shop") -> Obj:
    return {"clientConfig": {"service": {"namespace": namespace, "name": name, "path": "/x"}, "caBundle": "eA=="}}


def webhooks(kind: str, name: str, *hooks: Obj) -> Obj:
    return obj(ADMISSION, f"{kind}WebhookConfiguration", meta(name), webhooks=list(hooks))


def custom_resource(name: str, conversion: Obj) -> Obj:
    spec = {"group": "example.com", "conversion": conversion, "versions": [{"schema": {"x": [1, {"y": None}]}}]}
    return obj("apiextensions.k8s.io/v1", "CustomResourceDefinition", meta(name), spec=spec)


def service(**spec: Any) -> Obj:
    return obj("v1", "Service", meta("policy", "shop"), spec=spec)


VALIDATING_POLICY = webhooks("Validating", "policy", calls_service("policy"))


@contextmanager
def extensions(api: Any, clock: FakeClock | None = None) -> Iterator[WebhookServices]:
    with serving(api) as server, connected(server.url) as cluster:
        yield WebhookServices(cluster.client, clock or FakeClock())


def test_every_way_to_name_a_service_is_found_on_every_page() -> None:
    by_url = {"clientConfig": {"url": "https://Late.Shop.svc.cluster.local:8443/x"}}
    outside = {"clientConfig": {"url": "https://hook.example.com/x"}}
    metrics = {"service": {"namespace": "shop", "name": "metrics", "port": 443}, "group": "metrics"}
    by_webhook = {"strategy": "Webhook", "webhook": {"clientConfig": calls_service("convert")["clientConfig"]}}
    objects = [
        webhooks("Validating", "policy", calls_service("policy"), calls_service("policy"), outside),
        webhooks("Validating", "none"),
        webhooks("Mutating", "a", calls_service("inject", "mesh")),
        webhooks("Mutating", "b", by_url),
        obj(REGISTRATION, "APIService", meta("v1.apps"), spec={"group": "apps", "service": None}),
        obj(REGISTRATION, "APIService", meta("v1.metrics"), spec=metrics),
        custom_resource("plain", {"strategy": "None"}),
        custom_resource("carts.example", by_webhook),
    ]
    with extensions(FakeApi(objects, page_size=1)) as found:
        assert sorted(found.services(), key=str) == [
            ExtensionService("mutating webhook a", "mesh", "inject"),
            ExtensionService("conversion of carts.example", "shop", "convert"),
            ExtensionService("mutating webhook b", "shop", "late"),
            ExtensionService("API service v1.metrics", "shop", "metrics"),
            POLICY,
        ]


def test_what_was_read_is_reused_for_a_while() -> None:
    api = FakeApi([service(selector={"app": "policy"})])
    clock = FakeClock()
    with extensions(api, clock) as found:
        assert (found.services(), found.selector(POLICY)) == ((), {"app": "policy"})
        api.objects = [VALIDATING_POLICY, service(selector={"app": "other"})]
        clock.advance(KEPT - 0.5)
        assert (found.services(), found.selector(POLICY)) == ((), {"app": "policy"})
        clock.advance(0.5)
        assert (found.services(), found.selector(POLICY)) == ((POLICY,), {"app": "other"})


def test_a_service_without_a_selector_has_unknown_pods() -> None:
    for services in ([], [service(type="ExternalName", externalName="a.b")]):
        with extensions(FakeApi(services)) as found:
            assert found.selector(POLICY) == {}
    for unselective in (service(), service(selector=["a"])):
        with extensions(FakeApi([unselective])) as found:
            with pytest.raises(PlatformError, match="has no selector, so its pods cannot be identified"):
                found.selector(POLICY)


def test_a_missing_permission_is_named_and_the_list_is_tried_again() -> None:
    mutating = f"/apis/{ADMISSION}/mutatingwebhookconfigurations"
    api = FakeApi([], {mutating, "/api/v1/namespaces/shop/services/policy"})
    with extensions(api) as found:
        with pytest.raises(Forbidden, match=r'add to a ClusterRole: .*resources: \["mutatingwebhookconfigurations"\]'):
            found.services()
        with pytest.raises(Forbidden, match=r"a Role in namespace shop: .*\[.services.\]"):
            found.selector(POLICY)
        api.forbidden.clear()
        assert found.services() == ()


def test_an_expired_list_is_read_again_and_another_answer_is_an_error() -> None:
    api = FakeApi([webhooks("Validating", "none"), VALIDATING_POLICY], page_size=1)
    expired = iter([True])

    def answer(request: Request) -> Reply:
        return status(410, "expired") if request.query.get("continue") and next(expired, False) else api(request)

    with extensions(answer) as found:
        assert found.services() == (POLICY,)
    for body in ("<html>", {"kind": "Pod", "metadata": {}}):
        with extensions(lambda _, body=body: Reply(200, body)) as found:
            with pytest.raises(PlatformError, match="not a Kubernetes API response"):
                found.services()
