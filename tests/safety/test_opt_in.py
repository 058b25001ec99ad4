"""A fault is allowed only if its target and blast radius have opted in, with their own or an inherited label."""

from collections.abc import Mapping
from dataclasses import replace

import pytest

from simian_army.core.model.entities import Decision, Fix, Level, Target
from simian_army.core.model.targets import SWEPT, annotation_key
from simian_army.safety.blast_radius import ALL_OPT_IN, BlastRadiusGuard
from simian_army.safety.opt_in import ForeignLabel, OptInGuard, consent
from tests.safety.scenes import allowed, denied, instance, node, pod, proxy, scene

Labels = Mapping[str, str]
ON = {"simian-army/chaos": "enabled"}
OFF = {"simian-army/chaos": "disabled"}
OPT_OUT = {"simian-army/opt-out": "true"}
EVICT = {"simian-army/chaos.pod-evict": "enabled"}
DELETE = {"simian-army/chaos.pod-delete": "enabled"}


def web(own: Labels, deployment: Labels | None = None, namespace: Labels | None = None) -> Target:
    """Return a pod with these labels on itself, its Deployment and its namespace; None cannot be read."""
    return pod(labels=own, levels=(Level("Deployment", "web", deployment), Level("Namespace", "shop", namespace)))


def annotation(key: str, value: str) -> Labels:
    return {annotation_key(key): value}


@pytest.mark.parametrize(
    ("target", "reason"),
    [
        (web({}, {}, ON), "simian-army/chaos=enabled on Namespace shop"),
        (web(ON, OFF, OFF), "simian-army/chaos=enabled on the pod itself"),
        (web({}, ON | EVICT, {}), "simian-army/chaos.pod-evict=enabled on Deployment web"),
        (web(ON, {}, {"simian-army/opt-out": "false"}), "simian-army/chaos=enabled on the pod itself"),
        (web(ON, {"simian-army/optout": "false", "team/opt-out": "true"}, {}), "simian-army/chaos=enabled on the pod"),
        (
            web(ON, {"simian-army/latency": "disabled", "simian-army/chaos2": "disabled"}, {}),
            "simian-army/chaos=enabled on",
        ),
        (
            web(ON, annotation("simian-army/chaos", "enabled"), annotation("simian-army/halt", "x")),
            "simian-army/chaos=en",
        ),
        (node(), "not applicable: a node does not need to opt in"),
    ],
)
def test_the_nearest_label_decides(target: Target, reason: str) -> None:
    assert allowed(consent("chaos", "pod-evict", target)).startswith(reason)


@pytest.mark.parametrize(
    ("target", "reason"),
    [
        (web({}, {}, {}), "no simian-army/chaos label on the pod, its Deployment or its Namespace"),
        (web(OFF, ON, ON), "simian-army/chaos=disabled on the pod itself"),
        (web({"simian-army/chaos": "Enabled"}, {}, {}), "simian-army/chaos=Enabled on the pod itself, which is neither"),
        (web(DELETE, ON, ON), "simian-army/chaos.pod-delete=enabled on the pod itself opts in only to specific faults"),
        (web(ON, None, {}), "cannot check for simian-army/opt-out: the labels of Deployment web cannot be read"),
        (web(ON, {}, OPT_OUT), "simian-army/opt-out=true on Namespace shop"),
        (web(ON | {"simian-army/opt-out": "no"}, {}, {}), "simian-army/opt-out=no on the pod itself (any value other than"),
        (web(ON, {"simian-army/optOut": "true"}, {}), "simian-army/optOut=true on Deployment web counts as"),
        (web(ON, {"Simian-Army/Opt_Out": "yes"}, {}), "Simian-Army/Opt_Out=yes on Deployment web counts as"),
        (web(ON, {"simian-army/chaos.opt-out": ""}, {}), "simian-army/chaos.opt-out"),
        (web(ON, {}, annotation("simian-army/opt-out", "true")), "annotation simian-army/opt-out=true on Namespace shop"),
        (web(ON, {"simian-army/halt": "now"}, {}), "simian-army/halt=now on Deployment web counts as simian-army/opt-out"),
        (web(ON, {"simian-army.io/chaos": "disabled"}, {}), "simian-army.io/chaos=disabled on Deployment web counts as"),
        (web(ON, {"simian-army/choas": "no"}, {}), "simian-army/choas=no on Deployment web counts as simian-army/chaos"),
        (web(ON, annotation("simian-army/chaos", "disabled"), {}), "annotation simian-army/chaos=disabled on"),
        (web(ON, annotation("simian-army/calendar", "freeze"), {}), "annotation simian-army/calendar=freeze on"),
        (web(ON, {"simian-army:opt out\x9b": "a"}, {}), "'simian-army:opt out\\x9b'=a on Deployment web"),
    ],
)  # fmt: skip
def test_an_opt_out_denies_from_everywhere_and_in_any_spelling(target: Target, reason: str) -> None:
    assert denied(consent("chaos", "pod-evict", target)).startswith(reason)


def test_a_fix_gives_no_command_against_the_will_of_the_owner() -> None:
    def fix(target: Target) -> Fix | None:
        return consent("chaos", "pod-evict", target, OTHER_TOOLS).fix

    label = Fix("label", key="simian-army/chaos", value="enabled")
    assert fix(web({}, {}, {})) == label
    assert fix(web({"simian-army/chaos": "yes"}, {}, {})) == replace(label, place=("pod", ""))
    for excluded, change in ((OFF, "set simian-army/chaos=enabled on"), (OPT_OUT, "remove simian-army/opt-out from")):
        ask = f"the target was deliberately excluded: ask its owner before you {change} Deployment web"
        assert fix(web({}, excluded, {})) == Fix("other", ask)
    other = fix(web({}, NO_MONKEY, {}))
    assert other == Fix("other", "ask the target's owner to opt in by changing the value of kube-monkey/enabled")


def test_an_opt_in_counts_for_one_use() -> None:
    assert allowed(OptInGuard()(scene(pod(labels=ON))))
    assert denied(OptInGuard()(scene(pod(labels=ON), use="latency"))) == (
        "no simian-army/latency label on the pod; simian-army/chaos is set, but applies only to "
        "monkeys with `use: chaos`"
    )


def test_targets_without_a_label_have_the_same_verdict_so_that_they_can_be_counted() -> None:
    first, second = (consent("chaos", "pod-evict", pod(name)) for name in ("a", "b"))
    assert first is second


def test_proxies_opt_in_by_name_in_the_configuration() -> None:
    def check(*patterns: str) -> Decision:
        return OptInGuard({"toxiproxy": patterns})(scene(proxy("shop-cart"), "proxy-latency", use="latency"))

    key = "platforms.toxiproxy.opt_in"
    assert allowed(check("shop-*")) == f"shop-cart matches shop-* in {key}"
    assert denied(check("shop-*", "!shop-cart")) == f"shop-cart is excluded by the pattern !shop-cart in {key}"
    assert denied(check("till-*")) == f"shop-cart matches nothing in {key} (till-*)"
    assert denied(check()) == f"shop-cart matches nothing in {key} (empty)"


@pytest.mark.parametrize(("exclusion", "suggested"), [("!shop-cart", "shop-cart"), ("!*-cart", None)])
def test_name_is_not_suggested_while_a_wildcard_excludes_it(exclusion, suggested):
    guard = OptInGuard({"toxiproxy": ("shop-*", exclusion)})
    fix = guard(scene(proxy("shop-cart"), "proxy-latency", use="latency")).fix
    assert fix.value == suggested
    assert exclusion in fix.text


# Labels of other tools

KILLS = ("pod-evict", "pod-delete")
CHAOSKUBE = "chaos.alpha.kubernetes.io/enabled"
OTHER_TOOLS = (
    ForeignLabel("kube-monkey/enabled", "enabled", KILLS, on_workload=True),
    ForeignLabel(CHAOSKUBE, "true", KILLS, annotation=True),
)
MONKEY = {"kube-monkey/enabled": "enabled"}
NO_MONKEY = {"kube-monkey/enabled": "disabled"}


def test_labels_of_other_tools_decide_where_ours_are_missing() -> None:
    def check(target: Target, fault: str = "pod-evict") -> Decision:
        return consent("chaos", fault, target, OTHER_TOOLS)

    assert allowed(check(web({}, MONKEY, {}))) == "kube-monkey/enabled=enabled on Deployment web"
    assert allowed(check(web({}, NO_MONKEY | ON, {}))) == "simian-army/chaos=enabled on Deployment web"
    assert (
        allowed(check(web({}, {}, annotation(CHAOSKUBE, "true")))) == f"annotation {CHAOSKUBE}=true on Namespace shop"
    )
    assert denied(check(web({}, NO_MONKEY, {}))).endswith("=disabled on Deployment web, which is not enabled")
    assert denied(check(web({}, MONKEY | annotation(CHAOSKUBE, "false"), {}))).startswith(
        f"annotation {CHAOSKUBE}=false"
    )
    assert denied(check(web({}, MONKEY, {}), "pod-latency")), "they count only for the faults that are configured"


def test_a_label_of_kube_monkey_counts_on_workloads_only() -> None:
    copied = pod(labels=MONKEY, levels=(Level("ReplicaSet", "web-1", MONKEY), Level("Deployment", "web", {})))
    for target, workload in ((copied, "its Deployment"), (pod(labels=MONKEY), "a workload that owns it")):
        verdict = consent("chaos", "pod-delete", target, OTHER_TOOLS)
        assert denied(verdict).startswith(f"no simian-army/chaos label and no {CHAOSKUBE} annotation on the pod")
        assert denied(verdict).endswith(f", and no kube-monkey/enabled label on {workload}")
        assert verdict.fix == Fix("label", key="simian-army/chaos", value="enabled")


def test_on_aws_a_label_is_a_tag_and_there_are_no_annotations() -> None:
    tools = (
        ForeignLabel("Chaos", "yes", ("instance-stop",)),
        ForeignLabel("chaos/ok", "yes", ("instance-stop",), annotation=True),
    )
    assert allowed(consent("chaos", "instance-stop", instance({"Chaos": "yes"}), tools))
    reason = denied(consent("chaos", "instance-stop", instance(annotation("chaos/ok", "yes")), tools))
    assert reason == "no simian-army/chaos tag and no Chaos tag on the instance"


# Everything else that a fault harms: the guard ``blast-radius``

LOGS = "shop/DaemonSet/logs"


def cordon(*harmed: Target, protected: tuple[str, ...] = ()) -> Decision:
    return BlastRadiusGuard(protected)(scene(node(), "node-cordon", blast_radius=harmed))


def test_everything_that_a_fault_harms_must_opt_in() -> None:
    assert allowed(cordon(pod("a", ON), pod("b", ON))) == "all other affected targets (2) have opted in"
    assert denied(cordon(pod("a", ON), pod("b", OFF))) == (
        "the fault also affects 2 other targets, 1 of which did not opt in, namely pod shop/b: "
        "simian-army/chaos=disabled on the pod itself"
    )
    assert allowed(cordon()) == "not applicable: the fault affects no other targets"
    unknown = BlastRadiusGuard()(scene(node(), "node-cordon", blast_radius=None))
    assert denied(unknown) == "the fault's blast radius is unknown"


def test_the_one_workload_behind_a_service_is_named_with_its_label() -> None:
    service = replace(pod("web"), kind="service", group="shop/Service/web")

    def fix(*harmed: Target) -> Fix | None:
        return BlastRadiusGuard()(scene(service, "service-latency", blast_radius=harmed)).fix

    assert fix(pod("a"), pod("b")) == Fix(
        "label", key="simian-army/chaos", value="enabled", place=("Deployment", "web")
    )
    assert fix(pod("a"), pod("b", group="shop/Deployment/cart")) == ALL_OPT_IN
    assert fix(pod("a", OFF)) == ALL_OPT_IN, "its owner excluded it"


def test_pods_that_keep_running_need_no_opt_in() -> None:
    logs = pod("logs", OFF, group=LOGS)
    unharmed = (logs, pod("static", facts={"mirror": True}), pod("over", facts={"phase": "Failed"}))
    assert allowed(cordon(*unharmed)).endswith(" (ignoring 3 DaemonSet, static or finished pods)")
    assert denied(cordon(replace(logs, facts={SWEPT: True}))).startswith("the fault also affects 1 other target")


def test_pods_in_protected_namespaces_are_named_first_and_the_others_counted() -> None:
    dns = replace(pod("dns", ON), scope="kube-system")
    others = [pod(f"p{number}", group=f"shop/Deployment/g{number}") for number in range(5)]
    verdict = cordon(*others[:4], dns, protected=("kube-*",))
    assert (
        verdict.fix
        and "choose another target: a fault on this one would affect pods in a protected namespace" in verdict.fix.text
    )
    reason = denied(verdict)
    assert (
        "namely pod kube-system/dns: namespace kube-system is in safety.protected (kube-*); and 4 more, from " in reason
    )
    assert reason.endswith("shop/Deployment/g0, shop/Deployment/g1, shop/Deployment/g2 and 1 other workload")
    assert denied(cordon(*others[:4])).endswith(
        "and 3 more, from shop/Deployment/g1, shop/Deployment/g2, shop/Deployment/g3"
    )


OWN = {"pod-evict": True}
NOT_ENOUGH = "is not enough: this fault requires its own opt-in"


@pytest.mark.parametrize(
    ("target", "reason", "place"),
    [
        (web({}, ON, {}), f"simian-army/chaos=enabled on Deployment web {NOT_ENOUGH}", ("Deployment", "web")),
        (web(ON, EVICT, {}), f"simian-army/chaos=enabled on the pod itself {NOT_ENOUGH}", ("pod", "")),
        (web({"chaos": "yes"}, {}, {}), f"chaos=yes on the pod itself {NOT_ENOUGH}", ("pod", "")),
        (web({}, {}, ON), f"simian-army/chaos=enabled on Namespace shop {NOT_ENOUGH}", ("", "")),
        (web({}, {}, {"simian-army/chaos.exec": "enabled"}), "simian-army/chaos.exec=enabled on Namespace", ("", "")),
        (web({}, {}, {"simian-army/chaos": "true"}), "simian-army/chaos=true on Namespace", ("", "")),
        (web({}, {}, {}), "no simian-army/chaos.pod-evict label on the pod, its Deployment or its Namespace", ("", "")),
    ],
)
def test_a_fault_with_an_opt_in_of_its_own_asks_for_its_label(
    target: Target, reason: str, place: tuple[str, str]
) -> None:
    verdict = OptInGuard(also=(ForeignLabel("chaos", "yes", ("pod-evict",)),), own=OWN)(scene(target))
    assert denied(verdict).startswith(reason)
    assert verdict.fix == Fix("label", verdict.fix.text, "simian-army/chaos.pod-evict", "enabled", place)


def test_its_own_label_allows_such_a_fault_unless_another_denies() -> None:
    guard = OptInGuard(own=OWN)
    assert allowed(guard(scene(web({}, {}, EVICT))))
    assert allowed(guard(scene(web({}, ON, {}), "pod-delete")))
    assert "chaos=disabled" in denied(guard(scene(web({}, EVICT | OFF, {}))))


def test_an_opt_in_of_its_own_is_needed_in_the_blast_radius_and_by_proxies() -> None:
    guard = BlastRadiusGuard(own=OWN)
    assert NOT_ENOUGH in denied(guard(scene(node(), blast_radius=[web(ON, {}, {})])))
    assert allowed(guard(scene(node(), blast_radius=[web(EVICT, {}, {})])))
    assert "shop-cart matches the pattern shop-*, but this fault requires the target's exact name" in denied(
        OptInGuard({"toxiproxy": ("shop-*",)}, own=OWN)(scene(proxy()))
    )
    assert allowed(OptInGuard({"toxiproxy": ("shop-*", "shop-cart")}, own=OWN)(scene(proxy())))


@pytest.mark.parametrize(
    ("key", "value", "protects"),
    [
        ("karpenter.sh/do-not-disrupt", "true", True),
        ("karpenter.sh/do-not-disrupt", "30m", True),
        ("karpenter.sh/do-not-disrupt", "false", False),
        ("cluster-autoscaler.kubernetes.io/safe-to-evict", "false", True),
        ("cluster-autoscaler.kubernetes.io/safe-to-evict", "true", False),
    ],
)
def test_do_not_disrupt_overrides_only_the_namespace(key: str, value: str, protects: bool) -> None:
    annotated = annotation(key, value)
    assert consent("chaos", "pod-evict", web(annotated, {}, ON)).allowed is not protects
    assert consent("chaos", "pod-evict", web(annotated, ON, ON)).allowed
    assert consent("chaos", "pod-evict", web({**annotated, **ON}, {}, ON)).allowed
    assert consent("chaos", "node-drain", node(labels=annotated)).allowed, "our own cordon adds the annotation"


def test_do_not_disrupt_suggests_no_wider_opt_in() -> None:
    verdict = consent("chaos", "pod-evict", web(annotation("karpenter.sh/do-not-disrupt", "true"), {}, EVICT))
    assert verdict.fix == Fix("label", key="simian-army/chaos.pod-evict", value="enabled")
