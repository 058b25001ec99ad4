"""Pods that the API server depends on, such as those behind a webhook, are protected from faults."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from simian_army.core.model.entities import Decision, Level, Target
from simian_army.core.plugins.ports.kubernetes import ExtensionService
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.safety.webhooks import WebhooksGuard
from tests.safety.scenes import allowed, denied, instance, node, pod, proxy, scene

POLICY = ExtensionService("validating webhook shop-policy", "shop", "policy")
METRICS = ExtensionService("API service v1beta1.shop.example", "shop", "metrics")
ELSEWHERE = ExtensionService("conversion of carts.example", "other", "policy")
WEB = {"app": "web"}
Selectors = Mapping[ExtensionService, Mapping[str, str] | PlatformError]


@dataclass
class FakeApiServer:
    """Calls these Services, which have these selectors."""

    selectors: Selectors = field(default_factory=dict)
    error: PlatformError | None = None

    def services(self) -> Sequence[ExtensionService]:
        if self.error:
            raise self.error
        return list(self.selectors)

    def selector(self, front: ExtensionService) -> Mapping[str, str]:
        selector = self.selectors[front]
        if isinstance(selector, PlatformError):
            raise selector
        return selector


def check(selectors: Selectors, target: Target, *reach: Target) -> Decision:
    return WebhooksGuard(FakeApiServer(selectors))(scene(target, blast_radius=reach))


def test_a_pod_behind_a_webhook_is_denied() -> None:
    verdict = check({POLICY: WEB}, pod(labels=WEB | {"more": "x"}))
    assert denied(verdict) == (
        "the API server depends on this target: pod shop/web-1 belongs to service shop/policy (validating webhook shop-policy)"
    )
    assert verdict.fix and "safety." not in verdict.fix.text, "no advice takes the protection away from all"
    others: Selectors = {METRICS: WEB | {"tier": "front"}, POLICY: {}, ELSEWHERE: WEB}
    assert (
        allowed(check(others, pod(labels=WEB))) == "the target does not belong to a Service that the API server calls"
    )


def test_everything_that_the_fault_harms_is_checked() -> None:
    finished = pod("finished", WEB, facts={"phase": "Failed"})
    reason = allowed(check({POLICY: WEB}, node(), pod("a"), finished))
    assert reason.startswith("none of the 2 affected targets belongs to a Service")
    ten = [pod(f"p{number}", WEB) for number in range(10)]
    assert " more" not in denied(check({POLICY: WEB}, node(), *ten))
    reason = denied(check({POLICY: WEB}, node(), *ten, pod("p10", WEB)))
    assert reason.count("belongs to") == 10
    assert reason.endswith("; and 1 more")


def test_a_workload_is_judged_by_the_labels_of_its_pods() -> None:
    levels = (Level("PodTemplate", "web", WEB), Level("Namespace", "shop", {"app": "policy"}))
    deployment = replace(pod("web"), kind="deployment", labels={"app": "policy"}, levels=levels)
    assert denied(check({POLICY: WEB}, deployment))
    assert allowed(check({POLICY: {"app": "policy"}}, deployment))


def test_what_has_no_pods_may_be_needed_by_every_service_in_its_namespace() -> None:
    config_map = replace(pod("rules"), kind="configmap")
    assert "(validating webhook shop-policy) may depend on configmap shop/rules" in denied(
        check({POLICY: WEB}, config_map)
    )
    assert allowed(check({POLICY: {}, ELSEWHERE: WEB}, config_map))


def test_services_that_cannot_be_read_deny() -> None:
    forbidden = WebhooksGuard(FakeApiServer(error=Forbidden("403: add to a ClusterRole: list apiservices")))
    reason = denied(forbidden(scene()), final=True)
    assert reason.endswith("the API server calls: 403: add to a ClusterRole: list apiservices")
    one_unreadable: Selectors = {POLICY: PlatformError("service shop/policy has no selector"), ELSEWHERE: WEB}
    assert "the API server calls: service shop/policy has no selector" in denied(check(one_unreadable, pod()))
    assert allowed(check(one_unreadable, replace(pod(), scope="third")))
    for not_checked in (forbidden(scene(instance())), forbidden(scene(proxy())), WebhooksGuard()(scene())):
        assert allowed(not_checked).startswith("not applicable")
