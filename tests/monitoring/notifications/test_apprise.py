"""The built-in notifier sends each notification once to each URL, and never reveals a URL."""

import json
import logging
from collections.abc import Iterator
from importlib.util import find_spec
from typing import Any

import pytest
import requests

from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.plugins.protocols import Notice
from simian_army.core.util.errors import PlatformError
from simian_army.monitoring.notifications.apprise import PAGERS, AppriseNotifier
from simian_army.monitoring.notifications.delivery import Rejected
from simian_army.monitoring.notifications.message import outcome_notice
from simian_army.results.explain.outcomes import outcome_data
from simian_army.testing import FakeClock
from tests.monitoring.notifications.receiver import Receiver, receiver
from tests.refusing import refusing_port
from tests.results.evidence import WEB, evidence, workload
from tests.safety.scenes import NOW, pod

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
NOTICE = Notice("a title", "first line\nsecond <b>line</b> *x*", "error", {"fleet": "shop-eu"})
SECRET = "very-secret-token"


@pytest.fixture
def web_hook() -> Iterator[Receiver]:
    with receiver() as web_hook:
        yield web_hook


@pytest.mark.slow
def test_a_notice_arrives_as_it_is_and_escaped_in_html(web_hook: Receiver) -> None:
    AppriseNotifier([web_hook.url(), web_hook.url(format="html")]).send(NOTICE)
    text, html = web_hook.got
    assert (text["title"], text["message"], text["type"]) == (NOTICE.title, NOTICE.body, "failure")
    assert "&lt;b&gt;" in html["message"]


def test_an_error_says_nothing_of_the_url(
    web_hook: Receiver, capfd: pytest.CaptureFixture[str], caplog: pytest.LogCaptureFixture
) -> None:
    web_hook.answers = [500]
    notifier = AppriseNotifier([web_hook.url(SECRET)])
    with caplog.at_level(logging.WARNING), pytest.raises(PlatformError, match=r"urls\[0\] failed") as caught:
        notifier.send(NOTICE)
    output = capfd.readouterr()
    assert not caplog.records
    assert SECRET not in f"{caught.value!r} {notifier!r} {output.out} {output.err}"


def test_broken_url_does_not_keep_a_notice_from_the_others(web_hook: Receiver) -> None:
    web_hook.answers = [503, 200]
    with pytest.raises(PlatformError, match=r"^delivery to urls\[0\] failed with status 503[^;]*$"):
        AppriseNotifier([web_hook.url("one"), web_hook.url("two")]).send(NOTICE)
    assert web_hook.paths == ["/one", "/two"]


@pytest.mark.parametrize(("status", "is_final"), [(400, True), (401, False), (404, False), (503, False)])
def test_only_a_rejected_message_is_final(web_hook: Receiver, status: int, *, is_final: bool) -> None:
    web_hook.answers = [status]
    (destination,) = AppriseNotifier([web_hook.url()]).destinations()
    with pytest.raises(PlatformError) as caught:
        destination.send(NOTICE)
    assert isinstance(caught.value, Rejected) is is_final


def test_a_redirect_and_a_closed_port_are_errors(web_hook: Receiver) -> None:
    web_hook.answers = [302]
    with pytest.raises(PlatformError):
        AppriseNotifier([web_hook.url()]).send(NOTICE)
    assert web_hook.paths == ["/hook"], "it is not followed"
    with refusing_port() as port, pytest.raises(PlatformError):
        AppriseNotifier([f"json://127.0.0.1:{port}/?cto=1"]).send(NOTICE)


@pytest.mark.parametrize("urls", [[], "json://127.0.0.1", [7], [f"{SECRET} with a space"]])
def test_wrong_urls_are_refused_without_showing_them(urls: list[str]) -> None:
    with pytest.raises(ValueError, match="urls") as caught:
        AppriseNotifier(urls)
    assert SECRET not in str(caught.value)


def test_a_url_of_an_unknown_service_is_found_without_sending(web_hook: Receiver) -> None:
    wrong = AppriseNotifier([web_hook.url(), f"nosuchservice://{SECRET}", "slack://too-short"]).wrong()
    assert [key for key, _, _ in wrong] == ["urls[1]", "urls[2]"]
    assert SECRET not in str(wrong)
    assert not web_hook.got


@pytest.fixture
def services(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """Collect the JSON that Apprise would post. As documented, PagerDuty rejects a summary of over 1,024 characters."""
    posted = list[Any]()

    def post(_url: str, data: str, **_: Any) -> requests.Response:
        posted.append(json.loads(data))
        response = requests.Response()
        response.status_code = 400 if len(posted[-1].get("payload", {}).get("summary", "")) > 1024 else 200
        response._content = b'{"requestId": "1"}'
        return response

    monkeypatch.setattr(requests, "post", post)
    return posted


def failure_notice(cause: str = "The image does not exist.") -> Notice:
    causes = [FailureCause(WEB, CauseCode.MISSING_IMAGE, cause, pod="shop/web-2")]
    data = outcome_data(evidence(workload(recovery="late"))) | OutcomeData(fault="pod-evict", group=WEB, causes=causes)
    judged = EventFactory(FakeClock(), "ann@laptop").create(Phase.JUDGED, Run("abc123", "pods", NOW, ""), pod(), data)
    return outcome_notice(judged, "shop-eu", [WEB])


@pytest.mark.slow
def test_rejected_message_is_retried_within_the_services_limit(services: list[Any]) -> None:
    notice = failure_notice("The image does not exist. " * 30)
    AppriseNotifier(["pagerduty://key@token"]).send(notice)

    complete, shorter = (each["payload"]["summary"] for each in services)
    assert notice.body in complete
    assert shorter.startswith(notice.title)
    assert "Run: abc123" in shorter
    assert "--overwrite simian-army/retest='abc123: TEXT'`" in shorter
    assert set(shorter.splitlines()) < set(complete.splitlines())


@pytest.mark.slow
@pytest.mark.parametrize("url", ["opsgenie://key", "jira://key"])
def test_informational_message_creates_an_alert(services: list[Any], url: str) -> None:
    AppriseNotifier([url]).send(Notice("PENDING", "Approve it.", "info", {"phase": "pending"}))
    assert [alert["message"] for alert in services] == ["PENDING"]


@pytest.mark.slow
@pytest.mark.parametrize("url", ["opsgenie://key/?action=note", "jira://key/?:failure=close"])
def test_action_that_would_send_nothing_is_an_error(services: list[Any], url: str) -> None:
    with pytest.raises(PlatformError, match="action=new"):
        AppriseNotifier([url]).send(NOTICE)
    assert services == []


@pytest.mark.slow
def test_fixed_opens_no_incident(services: list[Any]) -> None:
    AppriseNotifier(["pagerduty://key@token", "opsgenie://key", "jira://key"]).send(
        Notice("FIXED", "It is closed.", "info", {"phase": "fixed"})
    )
    assert services == []
    assert [name for name in PAGERS if not find_spec(f"apprise.plugins.{name}")] == []


@pytest.mark.slow
@pytest.mark.parametrize("url", ["gchat://space/key/token", "workflows://teams.invalid/workflow/signature"])
def test_command_stays_pasteable_in_a_markdown_chat(services: list[Any], url: str) -> None:
    AppriseNotifier([url]).send(failure_notice())
    assert "`kubectl -n shop annotate deployment web --overwrite simian-army/retest='abc123: TEXT'`" in json.dumps(
        services
    )
