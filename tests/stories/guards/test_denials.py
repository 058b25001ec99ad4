"""The output lists each reason why a target got no fault once, and mentions no reasons if there are none."""

import pytest

from simian_army.cli.once import once
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.runs import SummaryData
from simian_army.report import markdown
from simian_army.report.runs import read_run
from simian_army.results.base.phrases import short_names
from simian_army.results.explain.denials import refusals
from tests.stories.shop import REFUSED, Shop, monkey


@pytest.mark.slow
@pytest.mark.parametrize("dry_run", [True, False])
def test_each_reason_is_said_once_beside_what_is_hit(
    shop: Shop, capsys: pytest.CaptureFixture[str], dry_run: bool
) -> None:
    shop.configure(monkey("pods", "pod-evict, mode: all"))
    assert once("pods", config=shop.config, dry_run=dry_run) == 0
    printed = " ".join(capsys.readouterr().out.split())
    with shop.app() as app:
        events = list(app.context.ledger.query(entry="pods"))
        report = markdown.write_report(read_run(app.context.ledger, events, "shop"))
    (denied,) = (event for event in events if event.phase is Phase.DENIED)
    reasons = {refusal.reason.text for refusal in refusals(SummaryData.of(denied))}
    assert reasons
    assert {reason: printed.count(short_names(reason)) for reason in reasons} == dict.fromkeys(reasons, 1)
    assert {reason: report.count(markdown.text(reason)) for reason in reasons} == dict.fromkeys(reasons, 1)
    assert "denied pod shop/" in printed, "the output names who got none"


def test_without_a_target_no_reasons_are_spoken_of(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(monkey("pods", "pod-evict", select="{names: [webb]}"))
    assert once("pods", config=shop.config) == REFUSED
    text = " ".join(capsys.readouterr().out.split())
    assert "NOT TESTED No fault was injected. cause No target was found." in text
    assert "To see which targets the monkey selects: simian check" in text
