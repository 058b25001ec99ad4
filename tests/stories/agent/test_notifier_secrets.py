"""Commands that only read send no notifications, so they work without the notifiers' secrets."""

import pytest

from tests.stories.shop import EVICT_PODS
from tools.command import run_simian

NOTICES = """notices:
  - {use: apprise, owners: [team-shop], with: {urls: ["${env:UNSET_SLACK_URL}"]}}
  - {use: apprise, with: {urls: ["${file:missing}"]}}
"""
READING = ["status", "why shop/web", "audit", "audit verify", "plan --days 1", "conform", "suggest shop/web", "rbac"]


@pytest.mark.slow
def test_reading_needs_no_notifier_secrets(shop):
    assert run_simian("once", "pods", "--target", "shop/web", cwd=shop.folder).returncode == 0
    shop.configure(EVICT_PODS, more=NOTICES)
    for command in (*READING, "report --since 1d", "ready shop/web"):
        done = run_simian(*command.split(), cwd=shop.folder)
        assert done.returncode == 0, (command, done.stderr)


@pytest.mark.parametrize("command", ["once pods", "check"])
def test_other_commands_need_them(shop, command):
    shop.configure(EVICT_PODS, more=NOTICES)
    done = run_simian(*command.split(), cwd=shop.folder)
    assert (done.returncode, "notices[0].with.urls[0]" in done.stdout + done.stderr) == (2, True)


@pytest.mark.parametrize(
    ("section", "key"),
    [("ledger: ${env:UNSET_LEDGER}", "ledger"), (NOTICES.replace("owners:", "ownres:"), "notices[0].ownres")],
    ids=["another secret", "a mistake in notices"],
)
def test_reading_still_reports_other_mistakes(shop, section, key):
    shop.configure(EVICT_PODS, more=section)
    done = run_simian("status", cwd=shop.folder)
    assert (done.returncode, key in done.stderr) == (2, True)
