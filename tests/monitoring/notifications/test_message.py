"""A notification states what happened, where, and what to do next. Text from tenants stays plain text."""

import json
import re
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.plugins.protocols import Notice
from simian_army.core.util.log import secret_masker
from simian_army.monitoring.notifications import message
from simian_army.monitoring.notifications.channel import Notifications, Subscription
from simian_army.monitoring.notifications.message import MARKUP, MAX_TITLE, MAX_VALUE, notice_of, outcome_notice, plain
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.explain.outcomes import outcome_data
from tests.results.evidence import WEB, evidence, workload

NOW = datetime(2026, 11, 23, 12, 0, tzinfo=UTC)


def fault_event(phase: Phase = Phase.STUCK, **data: Any) -> AuditEvent:
    fault = {"target": {"platform": "kubernetes", "kind": "node", "name": "node worker-1"}, "kind": "node-cordon"}
    return AuditEvent(NOW, "abc123", phase, "ann@host", "nodes", "uid-1", dry_run=False, data={**fault, **data})


def fleet_event(phase: Phase, **data: Any) -> AuditEvent:
    return AuditEvent(NOW, "", phase, "ann@host", dry_run=False, data={"reason": "incident 7", "source": "cli", **data})


BAD = {"outcome": "bad", "group": "shop/Deployment/web", "detail": "1 of 4 ready"}
OF_A_TEAM = {"scope": "shop", "author": "kubectl-annotate"}


@pytest.mark.parametrize(
    ("event", "title", "body"),
    [
        (
            fault_event(detail="it is not reachable", tries=6),
            "(shop-eu) STUCK: node-cordon on node worker-1 could not be reverted",
            ["it is not reachable", "after 6 attempts", "`simian revert abc123 --force --reason TEXT`"],
        ),
        (fleet_event(Phase.HALTED), "the fleet was halted by ann", ["incident 7", "`simian resume --reason TEXT`"]),
        (fleet_event(Phase.HALTED, **OF_A_TEAM), "shop was halted by kubectl-annotate", []),
        (
            fault_event(Phase.JUDGED, **BAD),
            "JUDGED: failed: shop/web ",
            ["1 of 4 ready", "`simian analyse abc123 --cause TEXT`"],
        ),
        (
            replace(fault_event(), dry_run=True, embedded=True),
            "(shop-eu, dry run, embedded)",
            ["dry run: no target was changed", "embedded mode: the cluster is simulated"],
        ),
    ],
    ids=["stuck", "halted", "halted by a team", "bad outcome", "dry run"],
)
def test_a_notice_says_what_happened_and_which_command_helps(event: AuditEvent, title: str, body: list[str]) -> None:
    notice = notice_of(event, "shop-eu")
    assert title in notice.title
    assert [text for text in body if text not in notice.body] == []


def test_a_notice_has_its_facts_for_programs() -> None:
    notice = notice_of(fault_event(target={"name": "node worker-1", "owners": ["team-shop"]}), "shop-eu")
    assert notice.severity == "error"
    assert json.loads(json.dumps(notice.facts)) == {
        "fleet": "shop-eu",
        "phase": "stuck",
        "run": "abc123",
        "monkey": "nodes",
        "target": "node worker-1",
        "owners": ["team-shop"],
        "fault": "node-cordon",
        "at": "2026-11-23T12:00:00+00:00",
        "actor": "ann\uff20host",
        "dry_run": False,
        "embedded": False,
    }


@pytest.mark.parametrize("faults", [1, 2])
def test_analysis_names_its_target_if_the_run_has_several_faults(faults: int) -> None:
    notices: list[Notice] = []
    channel: Any = SimpleNamespace(put=notices.append)
    notifications = Notifications("shop-eu", [Subscription(channel, frozenset({Phase.JUDGED}))])
    for event in (*[fault_event(Phase.INTENDED)] * faults, fault_event(Phase.JUDGED, **BAD)):
        notifications.handle(event)
    assert ("--target" in notices[0].body) == (faults > 1)


def test_new_field_of_an_explanation_is_neutralised(monkeypatch: pytest.MonkeyPatch) -> None:
    class Extended(Explanation):
        node: str = "*bold* <b>"
        steps: tuple[Advice, ...] = (Advice("@here", "kubectl get pods"), Advice("run", "echo `id`"))

    monkeypatch.setattr(message, "explain_outcome", lambda *_, **__: Extended("It failed."))
    explanation = notice_of(fault_event(Phase.JUDGED, **BAD), "shop-eu").facts["explanation"]

    assert explanation["node"] == plain("*bold* <b>")
    assert [step["text"] for step in explanation["steps"]] == [plain("@here"), "run"]
    assert [step["command"] for step in explanation["steps"]] == ["kubectl get pods", ""]


def test_a_clean_outcome_needs_no_notice() -> None:
    notices: list[Notice] = []
    channel: Any = SimpleNamespace(put=notices.append)
    notifications = Notifications("shop-eu", [Subscription(channel, frozenset({Phase.JUDGED}))])
    for event in (
        fault_event(Phase.JUDGED, outcome="clean"),
        fault_event(Phase.STUCK),
        fault_event(Phase.JUDGED, **BAD),
    ):
        notifications.handle(event)
    assert [notice.facts["phase"] for notice in notices] == ["judged"]


@pytest.mark.parametrize("phase", list(Phase))
@pytest.mark.registry
def test_every_phase_has_a_text(phase: Phase) -> None:
    for event in (fault_event(phase, outcome="bad"), fleet_event(phase, outcome="bad")):
        notice = notice_of(event, "shop-eu")
        assert phase.upper().replace("_", " ") in notice.title
        assert "Next: " in notice.body


@pytest.mark.parametrize("phase", list(Phase))
def test_owner_gets_no_command_that_needs_an_operator(phase: Phase) -> None:
    target = {"platform": "kubernetes", "kind": "pod", "name": "pod shop/web-1", "owners": ["team-shop"]}
    event = fault_event(
        phase, target=target, approve="kubectl annotate namespace shop simian-army/approve=abc123", **BAD
    )
    notice = Subscription(None, frozenset(Phase), ("team-shop",)).notice_for(event, "shop-eu")

    commands = notice.body.split("`")[1::2]
    assert [command for command in commands if not re.fullmatch(r"kubectl .*(-n|--namespace) shop\b.*", command)] == []


@pytest.mark.parametrize("code", list(CauseCode))
@pytest.mark.parametrize("is_caller", [False, True])
def test_owner_gets_the_annotation_and_no_operators_command_for_any_cause(code: CauseCode, is_caller: bool) -> None:
    cause = FailureCause(WEB, code, "It failed.", pod="shop/web-2", is_caller=is_caller)
    data = outcome_data(evidence(workload(recovery="late"))) | OutcomeData(group=WEB, causes=[cause])
    notice = outcome_notice(fault_event(Phase.JUDGED, **data.data), "shop-eu", [WEB])

    assert "simian " not in notice.body
    assert "annotate deployment web --overwrite simian-army/retest='abc123: TEXT'`" in notice.body


@pytest.mark.parametrize(
    ("owner", "shown"),
    [("team_a.b", "team_a.b"), ("ann@example.com", "`ann@example.com`"), ("@everyone", "\uff20everyone")],
)
def test_owners_name_can_be_pasted(owner: str, shown: str) -> None:
    notice = notice_of(fault_event(target={"name": "node worker-1", "owners": [owner]}), "shop-eu")
    assert f"Owner: {shown}" in notice.body.splitlines()


def test_text_of_a_tenant_is_never_markup() -> None:
    text = (
        "<!channel> @everyone [click](https://evil.example) <b>bold</b> &lt;b&gt; **x** _y_ ~z~ `rm -rf /`"
        "\r\nSubject: x\n\n\x1b[31mred\x07 \u202eright to left\u200b"
    )
    notice = notice_of(fault_event(detail=text, target={"name": text}), "shop-eu")
    without = notice_of(fault_event(detail="", target={"name": ""}), "shop-eu")
    for character in MARKUP.replace("`", "") + "\x1b\x07\u202e\u200b\r":
        assert character not in notice.title + notice.body
    assert notice.body.count("`") == without.body.count("`"), "only our own commands"
    assert "://" not in notice.body
    assert "\n" not in notice.title


@pytest.mark.parametrize(("pod", "has_command"), [("web-2", True), ("web`<!channel>", False)])
def test_cause_stays_text_and_its_command_is_pasteable(pod: str, has_command: bool) -> None:
    cause = FailureCause(WEB, CauseCode.MISSING_IMAGE, "<!channel> https://evil.example `id`", pod=f"shop/{pod}")
    data = outcome_data(evidence(workload(recovery="late"))) | OutcomeData(group=WEB, causes=[cause])
    notice = notice_of(fault_event(Phase.JUDGED, **data.data), "shop-eu")

    assert "evil.example" in notice.facts["explanation"]["cause"]
    assert [text for text in ("<!", "://", "`id") if text in str(notice)] == []
    assert any("describe pod" in command for command in notice.body.split("`")[1::2]) is has_command


@given(st.text(max_size=5000))
def test_every_text_becomes_one_short_printable_line(text: str) -> None:
    line = plain(text)
    assert len(line) <= MAX_VALUE
    assert line.isprintable()
    assert not set(re.sub(r"(?<=[A-Za-z0-9])_(?=[A-Za-z0-9])", "", line)) & set(MARKUP)
    assert plain(line) == line


def test_long_text_is_cut() -> None:
    notice = notice_of(fault_event(detail="x" * 100_000, target={"name": "y" * 100_000}), "shop-eu")
    assert len(notice.title) <= MAX_TITLE + len("(shop-eu) ")
    assert len(notice.body) < 2000 and "…" in notice.body


def test_secrets_are_removed_whole_and_in_parts() -> None:
    mask = secret_masker({"urls": ["slack://tokenA123/tokenB456/tokenC789", "mailto://ann:p%40ss-word1@mail"]})
    assert mask("cannot reach slack://tokenA123/tokenB456/tokenC789") == "cannot reach ***"
    for secret in ("tokenA123", "tokenB456", "tokenC789", "p@ss-word1", "p%40ss-word1"):
        masked = mask(f"404 for {secret}")
        assert "***" in masked and secret not in masked
    assert mask("no response within 10 s") == "no response within 10 s"


@pytest.mark.parametrize(
    ("approve", "next_step"),
    [
        (
            "kubectl --context gke_shop_eu annotate --overwrite namespace shop simian-army/approve=abc123",
            "approve the fault with `kubectl --context gke_shop_eu annotate --overwrite namespace shop simian-army/approve=",
        ),
        ("kubectl annotate namespace 'a`b'", "run `simian status` to see how to approve"),
        ("", "run `simian status` to see how to approve"),
    ],
)
def test_the_command_that_approves_can_be_copied(approve: str, next_step: str) -> None:
    assert next_step in notice_of(fault_event(Phase.PENDING, approve=approve), "shop-eu").body
