"""Text from tenants always stays a single shell word in a suggested command."""

import ast
import re
from collections.abc import Callable, Iterator
from shlex import split

import pytest

from simian_army import Target
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.model.entities import Level
from simian_army.core.model.kubernetes.workload_facts import BUDGET_STATUS, BUDGETS, BudgetStatus, History
from simian_army.core.util.printed_commands import aws_fields, kubectl, simian
from simian_army.core.util.values import replace
from simian_army.engine.decisions.advice import CommandBuilder, never, nowhere, owned
from simian_army.monkeys.conformity.aws_rules import ExpectedInstance, check_group_health, check_standby
from simian_army.monkeys.conformity.disruption_budget_rules import POD_QUERY, check_budget, check_drain
from simian_army.monkeys.conformity.manifest_rules import RULES
from simian_army.monkeys.conformity.proofs import command_for
from simian_army.monkeys.conformity.remedies import change_pods, patch
from simian_army.monkeys.conformity.rule import REPLICAS, Problem
from simian_army.results.explain.cause_advice import advice_for
from simian_army.safety.halts.kubernetes import NamespaceSource
from tests.safety.scenes import instance, pod
from tests.sources import HOME, source_files

ODD = "a'b\"; echo INJECTED `id` $(id) & # ,Value=x"
"""A name that no server should take; but a kind, the name of an owner and a tag may be any text."""

LABEL = CommandBuilder()
CONTAINERS = {"spec.template.spec.containers": [{"name": ODD}]}


INTERFACES = {
    "SecurityGroups": [{"GroupId": "sg-1"}],
    "NetworkInterfaces": [
        {"NetworkInterfaceId": "eni-1", "Attachment": {"DeviceIndex": 0}, "Groups": [{"GroupId": "sg-1"}]}
    ],
}


def workload(**facts: object) -> Target:
    return replace(pod(ODD), kind="deployment", scope=ODD, facts=facts)


def remedy(problem: Problem | None) -> str:
    assert problem
    return problem.remedy


def of_group(kind: str, name: str) -> Target:
    return pod(levels=(Level(kind, name, {}),), group=f"shop/{kind}/{name}")


COMMANDS: dict[str, Callable[[], str]] = {
    "label an owner": lambda: never(of_group("Deployment", ODD), LABEL),
    "name an owner": lambda: owned(of_group("Deployment", ODD), LABEL),
    "label a namespace": lambda: nowhere(ODD, "kubernetes", LABEL),
    "tag an instance": lambda: LABEL.label(instance(), ("instance", ODD), "simian-army/chaos", "enabled"),
    "write an odd tag": lambda: LABEL.label(instance(), ("instance", "i-0a1b"), ODD, "enabled"),
    "tag a group": lambda: LABEL.label(instance(), ("asg", ODD), "simian-army/chaos", "enabled"),
    "remove the tag of a group": lambda: LABEL.label(instance(), ("asg", ODD), "simian-army/opt-out", None),
    "look at a workload": lambda: advice_for(FailureCause(f"shop/Deployment/{ODD}", CauseCode.UNKNOWN, ""))[0].command,
    "lift a halt": lambda: NamespaceSource(None, "kubernetes").command(ODD),  # type: ignore[arg-type]
    "merge": lambda: patch(workload(), {"spec": ODD}),
    "merge into another object": lambda: patch(workload(), {}, "poddisruptionbudget", ODD),
    "merge into the pods": lambda: change_pods(workload(**{REPLICAS: 3}), "", {"containers": [{"name": ODD}]}).remedy,
    "edit": lambda: remedy(next(filter(None, (rule.check(workload(**CONTAINERS)) for rule in RULES)))),
    "create a budget": lambda: remedy(check_budget(workload(**{REPLICAS: 3, BUDGETS: [], POD_QUERY: ODD}))),
    "delete budgets": lambda: remedy(
        check_drain(workload(**{REPLICAS: 3, BUDGET_STATUS: [BudgetStatus(ODD, 1, None, 2, 3, 3)] * 2}))
    ),
    "suggest a game day": lambda: command_for(workload(), History([], opted_in=True, days=None)),
    "change a group": lambda: remedy(
        check_group_health(replace(instance(), name=ODD, facts={"TargetGroupARNs": ["x"]}))
    ),
    "add a reader": lambda: remedy(
        check_standby(replace(instance(), name=ODD, facts={"standbys": 0, "isCluster": True, "engine": ODD}))
    ),
    "refresh instances": lambda: remedy(
        ExpectedInstance(1).check_age(
            replace(instance(labels={"aws:autoscaling:groupName": ODD}), facts={"ageDays": 9})
        )
    ),
    "add tags": lambda: remedy(ExpectedInstance(tags=(ODD,)).check_tags(instance())),
    "add to a security group": lambda: remedy(
        ExpectedInstance(security_groups=(f"sg-{ODD}",)).check_security_groups(replace(instance(), facts=INTERFACES))
    ),
}


@pytest.mark.parametrize("name", COMMANDS)
def test_odd_text_stays_one_word_of_every_command(name: str) -> None:
    words = split(COMMANDS[name]())
    assert words[0] in ("kubectl", "aws", "simian")
    odd = [word for word in words if "INJECTED" in word]
    assert odd
    assert [word for word in odd if ODD not in word.replace(r"\"", '"')] == []
    assert "echo" not in words


@pytest.mark.parametrize("kind", ["Pod odd; echo INJECTED; #", "pods,secrets", "--all", "a\nb"])
def test_an_odd_kind_gives_a_sentence_and_no_command(kind: str) -> None:
    change = never(of_group(kind, "x"), LABEL)
    assert change.startswith("set simian-army/opt-out=true on ")
    assert advice_for(FailureCause(f"shop/{kind}/x", CauseCode.UNKNOWN, "")) == []


@pytest.mark.parametrize("name", ["--all", "-n=kube-system", "two\nlines", "right to left \u202e"])
def test_what_would_be_an_option_or_cannot_be_printed_gives_no_command(name: str) -> None:
    assert kubectl("delete pod {}", name) == simian("why {}", name) == ""
    assert kubectl("delete pod {}", ["web-1", name]) == ""
    assert "kubectl" not in never(of_group("Deployment", name), LABEL)


def test_a_value_for_aws_cannot_add_a_field() -> None:
    assert aws_fields(Key="team", Value="a,Key=b") == 'Key=team,Value="a,Key=b"'
    assert aws_fields(Key='"\\') == r'Key="\"\\"'


OURS = ("{verb}", "{options}", "{overwrite}", "{again}", "{folder}")
"""Variables in templates. They hold words of the program, or options that are quoted already."""


def printed_commands() -> Iterator[tuple[str, str]]:
    """Yield every command in the source as it is written there, with its file and line."""
    for file in source_files():
        for node in ast.walk(ast.parse((HOME / file).read_text())):
            place = f"{file}:{getattr(node, 'lineno', 0)}"
            if isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("kubectl", "aws", "simian"):
                yield place, ast.unparse(node.args[0])
            elif isinstance(node, ast.JoinedStr):
                yield from ((place, command) for command in re.findall("`(?:kubectl|aws) [^`]*`", ast.unparse(node)))


@pytest.mark.slow
def test_no_command_is_put_together_from_words_that_are_not_quoted() -> None:
    found = list(printed_commands())
    assert len(found) > 80
    values = [(place, value) for place, text in found for value in re.findall(r"(?<!{)\{[^{}]+\}", text)]
    unquoted = [f"{place}: {value}" for place, value in values if value not in OURS and "{quote(" not in value]
    assert unquoted == [], "write {} in the template, and give the value after it"
