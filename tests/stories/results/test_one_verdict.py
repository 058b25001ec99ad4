"""For each rule, every output shows the result that ``results/verdict/rules.py`` decided."""

import json
import re
from html import unescape
from xml.etree import ElementTree

import pytest

from simian_army.core.events.event import Phase
from simian_army.engine.engine import Engine
from simian_army.engine.model import Candidates, FiredRun
from simian_army.monitoring.metrics import Metrics
from simian_army.monitoring.notifications.channel import is_clean_outcome
from simian_army.monitoring.notifications.message import notice_of
from simian_army.results.base.measurements import Conclusion, to_data
from simian_army.results.base.result import EXIT_CODES
from simian_army.results.base.sent_requests import RequestTotals
from simian_army.results.explain.outcomes import OUTCOMES, outcome_data
from tests.console.visitor import visiting
from tests.monitoring.notifications.receiver import receiver
from tests.results.evidence import EXAMPLES, WEB
from tests.results.runs import Recording
from tests.stories.notifications import notices
from tests.stories.shop import EVICT_PODS
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

pytestmark = pytest.mark.slow


def record_eviction(context, run, evidence):
    recording = Recording(context.ledger, context.event_factory, run)
    recording.inject(hold=0)
    recording.add(Phase.CLOSED, 0, recording.pod, recovered=3.5, kind="pod-evict")
    recording.add(Phase.JUDGED, 0, recording.pod, kind="pod-evict", group=WEB, **outcome_data(evidence).data)
    for probe in evidence.probes:
        totals = RequestTotals(probe.name, probe.requests, len(probe.failed_at), group=probe.workload)
        recording.add(Phase.CONCLUDED, **to_data(Conclusion(probe.state, "as measured", requests=(totals,))))
    return list(context.ledger.query(run=run.id, phase=Phase.JUDGED))


@pytest.mark.parametrize("rule", EXAMPLES)
def test_outputs_agree(shop, monkeypatch, rule):
    evidence, stored = EXAMPLES[rule]
    word, _, qualifier = stored.rstrip(")").partition(" (")
    label = "not tested" if qualifier == "not felt" else stored
    shown = label.partition(" (")[0]
    outcomes = []

    def replay(engine, _listing, _entry, run, *_):
        outcomes.extend(record_eviction(engine.context, run, evidence))
        return FiredRun(run, Candidates.none())

    def simian(*arguments):
        return run_simian(*arguments, cwd=shop.folder).stdout

    monkeypatch.setattr(Engine, "fire_among", replay)
    once = run_simian("once", "pods", cwd=shop.folder)
    (judged,) = outcomes
    assert (once.returncode, f"\n{label.replace(shown, shown.upper())}  " in once.stdout) == (EXIT_CODES[word], True)
    assert f"**{label.capitalize()}.**" in simian("report", judged.run).replace("\\", "")
    assert f"pod-evict: {label}. " in simian("report", "--since", "1d").replace("\\", "")
    assert label in re.split(r"  +", re.search(r"^shop/web .*", simian("coverage"), re.MULTILINE)[0])
    with visiting(shop) as visitor:
        until("the same result", lambda: f"pod-evict {label}" in visitor.get("/workload", id="shop/web").text, BUSY)

    findings = json.loads(simian("conform", "shop/web", "--json"))["findings"]
    assert any(finding["state"] == "proved" for finding in findings) is (label == "passed")
    assert any("did not survive" in finding["detail"] for finding in findings) is (label == "failed")

    metrics = Metrics("shop", "1.0")
    metrics.handle(judged)
    counted = re.findall(r'{(?:outcome|qualifier)="(.*)"} 1', metrics.reply().body.decode())
    assert set(counted) == {OUTCOMES[word], qualifier} - {""}

    is_blocked = word == "failed" or rule in ("maybe_not_injected", "shared_failure")
    notified = None if is_clean_outcome(judged) else notice_of(judged, "shop").title.split(": ")[1]
    assert notified == (word if is_blocked else None)


def words(text):
    """Return only the words of a text, because each output wraps lines and escapes punctuation in its own way."""
    return " ".join(re.findall(r"[a-z0-9]+", text.lower()))


@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
@pytest.mark.parametrize("options", [(), ("--json",)], ids=["terminal", "json"])
def test_outputs_explain_a_failure_alike(shop, options, monkeypatch):
    answer = shop.server.answer

    def answer_once_settled(request):
        """Let the scheduler reject the new pod before the eviction returns, and so before the time limit ends."""
        response = answer(request)
        if request.path.endswith("/eviction"):
            until("the new pod to be unschedulable", lambda: "Unschedulable" in str(shop.server.objects("Pod")), BUSY)
        return response

    def report(form):
        return run_simian("report", run, "--format", form, cwd=shop.folder).stdout

    monkeypatch.setattr(shop.server, "answer", answer_once_settled)
    shop.change("Node", "node-a", {"spec": {"unschedulable": True}})  # the only node for new pods of web
    with receiver() as chat:
        shop.configure(EVICT_PODS, safety="recovery_limit: 2s", more=notices(chat.url(), "timeout: 1m, "))
        once = run_simian("once", "pods", "--target", "shop/web", *options, cwd=shop.folder)
    (notice,) = chat.got
    (event,) = (event for event in shop.server.objects("Event") if event["reason"] == "ChaosTestFailed")
    run = re.search(r"run (\w+)\)", event["message"])[1]

    verdict = json.loads(report("json"))["verdict"]
    explanation = verdict["explanation"]
    assert (once.returncode, verdict["result"], explanation["cause_code"]) == (1, "failed", "no-room")

    (failure,) = ElementTree.fromstring(report("junit")).iter("failure")
    outputs = {
        "command": once.stdout,
        "Markdown": report("markdown"),
        "HTML": unescape(re.sub("<[^>]*>", " ", report("html").partition("<body")[2])),
        "JUnit": f"failed {failure.get('message')} {failure.text}",
        "notification": f"{notice['title']} {notice['message']}",
        "Event": f"failed {event['message']}",
    }
    with visiting(shop) as visitor:
        until("the console to show the run", lambda: run in visitor.get("/workload", id="shop/web").html, BUSY)
        outputs["console's report"] = unescape(re.sub("<[^>]*>", " ", visitor.get("/report", run=run).html))
        overviews = {page: visitor.get(page).text for page in ("/", "/history", "/workload?id=shop/web")}

    for name, text in (outputs | overviews).items():
        assert "failed" in words(text), name
        assert words(explanation["headline"]) in words(text), name
    for name, text in outputs.items():
        assert words(explanation["cause"]) in words(text), name
