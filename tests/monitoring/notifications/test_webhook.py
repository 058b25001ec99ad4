"""The webhook notifier posts the documented JSON object, and never reveals its URL."""

import re
from pathlib import Path

import pytest

from simian_army.core.events.event import EventFactory
from simian_army.core.util.errors import PlatformError
from simian_army.monitoring.notifications.delivery import Rejected
from simian_army.monitoring.notifications.message import trial_notice
from simian_army.monitoring.notifications.webhook import WebhookNotifier
from simian_army.testing import FakeClock
from tests.monitoring.notifications.receiver import Receiver, receiver

NOTICE = trial_notice("shop-eu", EventFactory(FakeClock(), "ann@laptop"))
REFERENCE = Path(__file__).parents[3] / "docs/reference/metrics-and-events.md"
SECRET = "very-secret-token"


def test_object_has_exactly_the_documented_keys(web_hook: Receiver) -> None:
    WebhookNotifier(f"http://127.0.0.1:{web_hook.port}/hooks?team=shop").send(NOTICE)

    (posted,) = web_hook.got
    table = REFERENCE.read_text().partition("## The webhook")[2]
    documented = {key for cell in re.findall(r"^\| (`.*?) \|", table, re.MULTILINE) for key in cell.split(", ")}
    assert {f"`{key}`" for key in posted} == documented
    assert (posted["event"], posted["fleet"], posted["id"]) == ("test", "shop-eu", "")
    assert web_hook.paths == ["/hooks?team=shop"]


@pytest.mark.parametrize("status", [302, 401, 500])
def test_any_status_but_2xx_is_a_failed_delivery(web_hook: Receiver, status: int) -> None:
    web_hook.answers = [status]
    notifier = WebhookNotifier(f"http://127.0.0.1:{web_hook.port}/{SECRET}", bearer=SECRET)
    with pytest.raises(PlatformError, match=str(status)) as caught:
        notifier.send(NOTICE)

    assert SECRET not in f"{caught.value!r} {notifier!r}"
    assert web_hook.paths == [f"/{SECRET}"]


@pytest.mark.parametrize(("status", "is_final"), [(400, True), (422, True), (401, False), (404, False), (429, False)])
def test_only_a_rejected_message_is_final(web_hook: Receiver, status: int, *, is_final: bool) -> None:
    web_hook.answers = [status]
    with pytest.raises(PlatformError) as caught:
        WebhookNotifier(f"http://127.0.0.1:{web_hook.port}/").send(NOTICE)
    assert isinstance(caught.value, Rejected) is is_final


def test_proxy_variables_are_honoured(web_hook: Receiver, monkeypatch: pytest.MonkeyPatch) -> None:
    url = f"http://127.0.0.1:{web_hook.port}/hooks"
    with receiver() as proxy:
        monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{proxy.port}")
        monkeypatch.setenv("no_proxy", "example.com")
        WebhookNotifier(url).send(NOTICE)
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        WebhookNotifier(url).send(NOTICE)

    assert proxy.paths == [url]
    assert web_hook.paths == ["/hooks"]


@pytest.mark.parametrize("url", ["", f"json://example.com/{SECRET}", f"https:///{SECRET}", f"http://a:b/{SECRET}"])
def test_invalid_url_is_refused_without_being_shown(url: str) -> None:
    with pytest.raises(ValueError, match="url") as caught:
        WebhookNotifier(url)
    assert SECRET not in str(caught.value)
