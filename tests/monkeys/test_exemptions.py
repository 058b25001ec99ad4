"""An owner can exempt a workload from a rule, with a reason and an end date."""

import re
from random import Random
from typing import Any

import pytest

from simian_army import Target
from simian_army.core.util.errors import ParameterError
from simian_army.monkeys.conformity import ConformityMonkey

RULE = "simian-army/exempt.replicas"


def deployment(name: str, facts: dict[str, Any]) -> Target:
    """Return a Deployment with one pod on 1 March 2027."""
    place = ("kubernetes", "deployment", f"u-{name}", name, "shop", f"shop/Deployment/{name}", None)
    return Target(*place, {}, (), {"replicas": 1, "today": "2027-03-01", **facts})


def findings(
    annotations: dict[str, str], facts: dict[str, Any] | None = None, **parameters: Any
) -> list[tuple[str, str, str]]:
    """Return rule, state and detail of what is reported of a Deployment with these annotations."""
    target = deployment("batch", {"metadata.annotations": annotations, **(facts or {})})
    found = ConformityMonkey(["replicas"], **parameters).propose([target], Random(0))
    return [(finding.rule, finding.state, finding.detail) for finding in found]


@pytest.mark.parametrize(
    "text",
    [
        "runs at night, until 2027-03-31",
        "until 2027-03-01: runs at night",
        "Runs at night (UNTIL 2028-01-01)",
        "runs at night until 2 can share a volume, until 2028-02-29",
    ],
)
def test_an_exempted_rule_is_not_to_be_mended(text: str) -> None:
    ((rule, state, detail),) = findings({RULE: text})
    assert (rule, state) == ("replicas", "exempt")
    assert "uns at night" in detail


def test_the_reason_is_what_else_is_written() -> None:
    ((_, _, detail),) = findings({RULE: "It runs at night. Until 2027-03-31."})
    assert detail == "exempt until 2027-03-31: It runs at night"


@pytest.mark.parametrize(
    ("annotations", "problem"),
    [
        ({RULE: "runs at night"}, "has no expiry date"),
        ({RULE: "runs at night, until 2027-31-12"}, "2027-31-12 is not a valid date"),
        ({RULE: "until 2027-03-31"}, "the reason is missing"),
        ({"simian-army/exempt.replica": "x, until 2027-03-31"}, "unknown rule replica; did you mean replicas?"),
        ({"simian-army/exempt": "x, until 2027-03-31"}, "the rule name is missing; use simian-army/exempt.RULE"),
        (
            {"simian-army/exempt-replicas": "x, until 2027-03-31"},
            "the rule name is missing; use simian-army/exempt.RULE",
        ),
    ],
)
def test_an_exemption_that_cannot_be_read_is_a_finding_and_the_rule_counts(
    annotations: dict[str, str], problem: str
) -> None:
    first, second = findings(annotations)
    assert first[:2] == ("replicas", "fix")
    assert second[0] == "exemption"
    assert problem in second[2]


TEXT = "runs at night, until 2027-03-31"


def test_an_exemption_on_the_pod_template_does_not_count_and_its_author_is_told() -> None:
    on_pods = {"spec.template.metadata.annotations": {RULE: TEXT}}
    first, second = findings({}, on_pods)
    assert first[:2] == ("replicas", "fix")
    assert second == (
        "exemption",
        "fix",
        f"{RULE} is ignored in the pod template; set it on the deployment itself, under metadata.annotations",
    )
    assert [state for _, state, _ in findings({RULE: TEXT}, on_pods)] == ["exempt"], "Kustomize writes it on both"


def test_an_exemption_on_the_namespace_does_not_count_and_is_told_once() -> None:
    namespace = {"uid": "u-9", "annotations": {RULE: TEXT, "simian-army/halt": "x"}}
    monkey = ConformityMonkey(["replicas"])
    found = monkey.propose([deployment(name, {"namespace": namespace}) for name in ("batch", "web")], Random(0))
    told = [(str(finding.target), finding.target.id) for finding in found if finding.rule == "exemption"]
    assert told == [("namespace shop/shop", "u-9")]


def test_after_the_last_day_the_rule_counts_and_the_finding_says_why() -> None:
    ((rule, state, detail),) = findings({RULE: "runs at night, until 2027-02-28"})
    assert (rule, state) == ("replicas", "fix")
    assert detail.endswith("; the exemption from this rule expired on 2027-02-28 (runs at night)")


@pytest.mark.parametrize(
    ("targets", "state"),
    [
        (["shop/*"], "exempt"),
        (["batch"], "exempt"),
        (["web"], "fix"),
        (["b*", "!shop/batch"], "fix"),
        (["shop/*", "!batch"], "fix"),
    ],
)
def test_the_configuration_exempts_targets_by_name(targets: list[str], state: str) -> None:
    exemption = {"rule": "replicas", "reason": "runs at night", "until": "2027-03-31", "targets": targets}
    assert findings({}, exemptions=[exemption])[0][1] == state


def test_of_several_exemptions_the_last_to_end_counts() -> None:
    exemption = {"rule": "replicas", "reason": "runs at night", "until": "2027-03-31"}
    over = exemption | {"until": "2027-02-28"}
    for exemptions in ([exemption, over], [over, exemption]):
        assert findings({RULE: "old, until 2027-01-01"}, exemptions=exemptions)[0][1] == "exempt"


@pytest.mark.parametrize("key", ["rule", "until"])
def test_exemption_without_required_key_is_rejected(key: str) -> None:
    exemption = {"rule": "replicas", "reason": "runs at night", "until": "2027-03-31"}
    del exemption[key]
    with pytest.raises(ParameterError, match="missing") as caught:
        ConformityMonkey(exemptions=[exemption])
    assert caught.value.key == f"exemptions[0].{key}"


def test_a_mistake_in_a_configured_exemption_is_explained() -> None:
    exemption = {"rule": "replicas", "reason": "runs at night", "until": "2027-03-31"}
    for change, message in (
        ({"rule": "replica"}, "unknown rule replica"),
        ({"rule": ["replicas"]}, "expected one rule name, got"),
        ({"until": "soon"}, "soon is not a valid date"),
        ({"reason": " "}, "the reason is missing"),
    ):
        with pytest.raises(ParameterError, match=re.escape(message)):
            ConformityMonkey(exemptions=[exemption | change])
