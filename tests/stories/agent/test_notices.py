"""``simian check`` rejects the same invalid notification settings as ``simian run``, and can send a test message."""

import socket

import pytest

from simian_army.cli.check import check
from simian_army.cli.run import run
from simian_army.core.util.errors import ConfigError
from tests.monitoring.notifications.receiver import receiver
from tests.stories.notifications import notices
from tests.stories.shop import EVICT_PODS, Shop

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")


def checked(shop: Shop, capsys: pytest.CaptureFixture[str], *, notify: bool = False) -> tuple[int, str]:
    capsys.readouterr()
    code = check(config=shop.config, notify=notify)
    return code, " ".join(capsys.readouterr().out.split())


@pytest.mark.slow
def test_check_refuses_the_notices_and_the_address_that_run_refuses(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        address = f"127.0.0.1:{other.getsockname()[1]}"
        for more, problem in (
            (
                notices("slak://127.0.0.1"),
                "notices[0].with.urls[0]: the URL (redacted) is incomplete or refers to an unknown service",
            ),
            (
                notices("slack://short"),
                "notices[0].with.urls[0]: the URL (redacted) is incomplete or refers to an unknown service",
            ),
            (f'observe: {{listen: "{address}"}}', f"observe.listen: cannot listen on {address}"),
        ):
            shop.configure(EVICT_PODS, more=more)
            with pytest.raises(ConfigError) as refused:
                run(config=shop.config)
            assert problem in str(refused.value)
            code, printed = checked(shop, capsys)
            assert (code, problem in printed) == (1, True), printed


def test_check_says_who_is_told_of_what_and_sends_a_test(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    code, printed = checked(shop, capsys)
    assert (code, "notices: none configured" in printed) == (0, True)
    assert checked(shop, capsys, notify=True)[0] == 1
    with receiver() as web_hook:
        shop.configure(EVICT_PODS, more=notices(web_hook.url()))
        code, printed = checked(shop, capsys)
        assert "apprise subscribes to pending, stuck, judged (failures only), halted" in printed
        assert "add `injected` to a notifier's `on` list" in printed
        assert web_hook.got == []
        code, printed = checked(shop, capsys, notify=True)
        assert (code, "a test message was sent" in printed) == (0, True)
        (got,) = web_hook.got
        assert (got["title"], "No fault was injected" in got["message"]) == ("(test) TEST", True)
        web_hook.answers.append(500)
        code, printed = checked(shop, capsys, notify=True)
        assert (code, "was not sent: PlatformError: delivery to urls[0] failed" in printed) == (1, True)
