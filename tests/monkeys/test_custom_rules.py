"""Custom conformity rules: CEL expressions in the configuration, and functions in plug-ins."""

import re
from importlib.metadata import EntryPoint
from random import Random
from typing import Any

import pytest

from simian_army import Finding, Target
from simian_army.core.plugins.discovery import Plugin
from simian_army.core.util.errors import ParameterError
from simian_army.monkeys.conformity import ConformityMonkey, custom_rules
from tests.capabilities import needs_cel
from tests.monkeys.expressions import RELEASED, SHOP, TRUE
from tools.docs.tables import DOCS

WEB = {"metadata": {"name": "web"}, "spec": {"replicas": 2}}


def broken(monkey: ConformityMonkey, manifest: Any = WEB) -> dict[str, str]:
    """Return what is reported of a Deployment, by rule."""
    place = ("kubernetes", "deployment", "u-1", "web", "shop", "shop/Deployment/web", None)
    findings = monkey.propose([Target(*place, {}, (), {"object": manifest})], Random(0))
    return {finding.rule: finding.detail for finding in findings if isinstance(finding, Finding)}


@needs_cel
@pytest.mark.parametrize(
    ("expression", "problem"),
    [
        ("object.spec.replicas >= 2", None),
        ("object.spec.replicas > 2", "too few"),
        ("object.metadata.name.upperAscii() == 'WEB'", None),
        ("[object.spec.replicas].all(pods, pods > 1 && pods < 9)", None),
        ("math.greatest(object.spec.replicas, 1) == math.least([3, 2]) && math.ceil(1.2) == 2.0", None),
        ("math.abs(-1) == 1 && math.sign(-2.5) == -1.0 && math.round(-2.5) == -3.0", None),
        ("base64.encode(b'a') == 'YQ==' && base64.decode('YQ==') == b'a'", None),
        (
            "object.metadata.labels.team != ''",
            "too few (the object has no field labels; guard optional fields with has())",
        ),
        ("object.metadata.name", "too few (the expression must evaluate to a bool, not string)"),
        (
            "object.spec.replicas + 'x' == '2x'",
            "too few (cannot be evaluated: No matching overloads found : _+_(int64, string))",
        ),
    ],
)
def test_an_expression_must_be_true(expression: str, problem: str | None) -> None:
    monkey = ConformityMonkey(validations=[{"name": "size", "expression": expression, "message": "too few"}])
    assert broken(monkey).get("size") == problem


@needs_cel
def test_what_looks_for_an_item_as_for_text_is_told_how() -> None:
    has_web = "object.metadata.finalizers.contains('web')"
    monkey = ConformityMonkey(validations=[{"name": "size", "expression": has_web}])
    found = broken(monkey, {"metadata": {"finalizers": ["web"]}})["size"]
    assert found.endswith("contains() supports only strings; for a list, use `VALUE in LIST`)")


@needs_cel
@pytest.mark.parametrize("expression", [*TRUE, *RELEASED])
def test_what_an_admission_policy_may_say_a_rule_may_say(expression: str) -> None:
    rules = [
        {"name": "right", "expression": expression, "message": "wrong"},
        {"name": "opposite", "expression": f"!({expression})", "message": "wrong"},
    ]
    assert broken(ConformityMonkey(["untested"], validations=rules), SHOP) == {"opposite": "wrong"}


@needs_cel
@pytest.mark.parametrize(
    ("expression", "message", "suggestion"),
    [
        (
            "request.operation == 'CREATE'",
            "column 1: `request` is not defined",
            "the only available variable is `object`",
        ),
        (
            "has(object.x) || oldObject == null",
            "column 18: `oldObject` is not defined",
            "the only available variable is `object`",
        ),
        ("variables.size > 1", "column 1: `variables` is not defined", "use [VALUE].all("),
        ("object.x.find('[0-9]+') == ''", "column 10: `find` is not defined", "use matches()"),
        ("object.x.all(i, v, v > i)", "column 10: `all` with two variables", "list.all(item, ...)"),
        ("[1].transformList(i, v, v) == [1]", "column 5: `transformList` with two variables", "one-variable form"),
        (
            "ip(object.spec.x).family() == 4",
            "column 1: `ip` is not defined",
            "the only supported Kubernetes CEL libraries are `list` and `quantity`",
        ),
        ("isSorted(object.spec.ports)", "column 1: isSorted is called incorrectly", "use VALUE.isSorted()"),
        ("object.l.contains(80)", "column 18: found no matching overload for 'contains'", "use `VALUE in LIST`"),
        ("object.spec.x.int() > 2", "column 15: int is called incorrectly", "use int(VALUE)"),
        (
            "math.greatest(1, 2, 3) > 2",
            "column 1: math.greatest does not accept these arguments",
            "pass them as one list",
        ),
        ("math.sqrt(4.0) > 1.0", "column 1: unknown function math.sqrt", "available: math.abs, "),
        ("size(object.metadata)", "the expression must evaluate to a bool, not int", "add a comparison"),
        (
            "c.name == 'x' || object.l.all(c, c.x)",
            "column 1: `c` is not defined",
            "the only available variable is `object`",
        ),
    ],
)
def test_what_only_an_api_server_knows_is_named(expression: str, message: str, suggestion: str) -> None:
    with pytest.raises(ParameterError, match=re.escape(message)) as error:
        ConformityMonkey(validations=[{"name": "size", "expression": expression}])
    assert suggestion in error.value.suggestion


@needs_cel
@pytest.mark.parametrize(
    ("change", "key", "message"),
    [
        ({"expression": "object.spec >== 2"}, "validations[0].expression", "column 15: Syntax error"),
        ({"expression": "objct.spec == 2"}, "validations[0].expression", "column 1: `objct` is not defined"),
        ({"expression": "sice(object) == 2"}, "validations[0].expression", "column 1: `sice` is not defined"),
        (
            {"expression": "object.x == 1 &&\n  x == 2"},
            "validations[0].expression",
            "line 2, column 3: `x` is not defined",
        ),
        ({"name": "replicas"}, "validations[0].name", "duplicate rule name replicas"),
        ({"expresion": "true"}, "validations[0].expresion", "unknown key"),
        ({"severity": "bad"}, "validations[0].severity", "'bad' is not a valid severity"),
        ({"name": "Two words"}, "validations[0].name", "'Two words' is not a valid rule name"),
    ],
)
def test_a_mistake_is_found_when_the_configuration_is_loaded(change: dict[str, str], key: str, message: str) -> None:
    with pytest.raises(ParameterError, match=re.escape(message)) as error:
        ConformityMonkey(validations=[{"name": "size", "expression": "true", **change}])
    assert error.value.key == key


def test_the_function_in_the_documentation_is_a_rule_and_one_that_raises_is_named(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    text = (DOCS / "guides/plug-ins.md").read_text()
    (source,) = re.findall(r"```python\n(def check_tags.*?)```", text, re.DOTALL)
    assert EntryPoint("image-tags", "calm:check_tags", "simian_army.rules").name in text
    example: dict[str, Any] = {}
    exec(source, example)
    rules = {"image-tags": Plugin("rule", "image-tags", "calm 1.0", example["check_tags"])}
    monkeypatch.setattr(custom_rules, "installed", lambda _kind: rules)
    container = {"name": "app", "image": "web:latest"}
    manifest = {"spec": {"template": {"spec": {"containers": [container]}}}}
    assert broken(ConformityMonkey(), manifest) == {"image-tags": "these use the latest tag: app; pin a version"}
    assert broken(ConformityMonkey())["image-tags"].startswith("the rule raised KeyError: 'template'")
