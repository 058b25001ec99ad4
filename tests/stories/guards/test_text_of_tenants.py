"""Text that tenants write on objects cannot inject commands, and is cheap to process at any length."""

from shlex import split
from time import process_time

import pytest

from simian_army.cli.conform import conform
from simian_army.cli.why import why
from simian_army.core.model.entities import Selector
from simian_army.core.model.targets import annotation_key
from simian_army.core.util.text import MAX_LENGTH, MAX_NAME
from tests.stories.shop import OPT_OUT, Json, Shop, denials, monkey, run_monkey

HUGE = 200_000
"""Characters. An object may have 256 KiB of annotations."""


def odd_pod(kind: str, name: str) -> Json:
    """Return a pod that opted in to nothing, and whose owner is only a text."""
    owner = {"apiVersion": "v1", "kind": kind, "name": name, "uid": "1234", "controller": True}
    metadata = {"name": "odd", "namespace": "shop", "labels": {"app": "odd"}, "ownerReferences": [owner]}
    containers = [{"name": "odd", "image": "example.invalid/odd:1"}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": containers}}


@pytest.mark.parametrize(
    ("kind", "name"), [("Pod odd; echo INJECTED; #", "x"), ("ReplicaSet", "x; echo INJECTED"), ("Thing", "--all")]
)
def test_an_owner_adds_no_word_to_a_printed_command(
    shop: Shop, capsys: pytest.CaptureFixture[str], kind: str, name: str
) -> None:
    shop.create(odd_pod(kind, name))
    why(["shop/odd"], verbose=True, config=shop.config)
    printed = capsys.readouterr().out
    commands = [line for line in printed.replace("\\\n", "").splitlines() if line.strip().startswith("kubectl")]
    assert not {"echo", "echo;", "INJECTED", "--all"} & {word for line in commands for word in split(line)}
    assert "simian-army/opt-out=true" in printed, "it still says what to change"


@pytest.mark.slow
def test_a_huge_name_of_an_owner_is_cut(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.create(odd_pod("T" * HUGE, "n" * HUGE))
    why(["shop/odd"], config=shop.config, as_json=True)
    assert "T" * (MAX_NAME + 2) not in capsys.readouterr().out


@pytest.mark.slow
def test_a_huge_opt_out_is_an_opt_out(shop: Shop) -> None:
    shop.annotate("Deployment", "web", OPT_OUT, "false" + " " * HUGE)
    shop.configure(monkey("pods", "pod-evict", select="{names: [web-*]}"))
    with shop.app() as app:
        (web,) = app.platforms["kubernetes"].find(Selector("deployment", names=("web",)))
        reason = denials(run_monkey(app, "pods"))["opt-in"]
    assert len(web.labels[annotation_key(OPT_OUT)]) == MAX_LENGTH + 1, "and no more of it is read"
    assert f"(over {MAX_LENGTH} characters) on Deployment web" in reason


@pytest.mark.slow
def test_a_huge_exemption_is_none_and_takes_no_time(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.annotate("Deployment", "web", "simian-army/exempt.readiness-probe", f"x, until 2099-12-31{',' * HUGE}")
    shop.configure("{name: rules, use: conformity, on: kubernetes, schedule: {every: 2h}}")
    began = process_time()
    conform("shop/web", config=shop.config)
    assert process_time() - began < 20
    printed = " ".join(capsys.readouterr().out.split())
    assert "simian-army/exempt.readiness-probe" in printed
    assert f"is too long: the limit is {MAX_LENGTH} characters" in printed
