"""`simian once` with a judge denies a fault if the groups already differ, and ends a harmful one early."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from simian_army.core.util.clock import SystemClock
from simian_army.embedded.demo_proxies import Backend
from simian_army.embedded.toxiproxy.server import ToxiServer
from simian_army.measuring import sampling
from tests.judge.metrics import range_answer
from tests.stub_server import serving
from tools.command import Done, run_simian

CLOCK = SystemClock()
FAILED = 1
DENIED = 3


@pytest.fixture
def proxies(monkeypatch: pytest.MonkeyPatch) -> Iterator[ToxiServer]:
    """Two proxies in front of one service, one for each replica."""
    monkeypatch.setattr(sampling, "EVERY", 0.2)
    monkeypatch.setattr(sampling, "AFTER", 0.5)
    with Backend() as database, ToxiServer() as server:
        for name in ("db-1", "db-2"):
            server.apply({"name": name, "listen": "127.0.0.1:0", "upstream": database.address})
        yield server


def slow_down_one(
    folder: Path, proxies: ToxiServer, latency: Callable[[str, float], float], command: str = "once slow"
) -> Done:
    """Slow down one of the proxies for an hour, while a Prometheus reports this latency for a query and a time."""
    with serving(lambda request: range_answer(request, latency)) as server:
        (folder / "simian.yaml").write_text(f"""\
fleet: test
dry_run: false
key: 0123456789abcdef0123456789abcdef
platforms: {{toxiproxy: {{endpoints: ['{proxies.url}'], opt_in: ['db-*']}}}}
safety: {{budget: {{cooldown: 0s, max_percent: 100}}}}
monkeys:
  - name: slow
    use: latency
    on: toxiproxy
    schedule: {{every: 2h}}
    hold: 1h
    judge:
      prometheus: {server.url}
      every: 1s
      metrics: [{{name: latency, query: 'max(latency{{proxy=~"$members"}})', allow: 20%, limit: 1}}]
""")
        return run_simian(*command.split(), cwd=folder, COLUMNS="300")


def test_groups_that_differ_already_get_no_fault(tmp_path: Path, proxies: ToxiServer) -> None:
    done = slow_down_one(tmp_path, proxies, lambda query, _time: 0.3 if "db-1" in query else 0.1)
    assert done.returncode == DENIED
    assert "latency: the affected and control groups already differ before the fault" in done.stdout


@pytest.mark.parametrize("command", ["check", "why db-1", "plan", "once slow --dry-run"])
def test_whoever_asks_before_a_fault_learns_that_the_groups_differ(
    tmp_path: Path, proxies: ToxiServer, command: str
) -> None:
    done = slow_down_one(tmp_path, proxies, lambda query, _time: 0.3 if "db-1" in query else 0.1, command)
    assert "latency: the affected and control groups already differ before the fault" in done.stdout, done


@pytest.mark.slow
def test_harm_ends_the_fault_and_is_explained(tmp_path: Path, proxies: ToxiServer) -> None:
    begins = CLOCK.now().timestamp() + 3
    done = slow_down_one(tmp_path, proxies, lambda _query, time: 2.0 if begins < time < begins + 15 else 0.1)
    assert done.returncode == FAILED
    assert "in the affected group; the limit is 1" in done.stdout
