"""A fleet in a directory, with a ledger, watchdog records and a monkey for one fault kind."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from simian_army.app.watchdog_process import run_watchdog
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.resilience.names import TEST_POD
from tests.crash.points import Case
from tests.crash.sites import Site

CONFIG = """\
fleet: crash
key: crash-key-of-32-characters-xxxxx
seed: fixed
dry_run: false
ledger: sqlite:///{ledger}
platforms:
  {platform}
safety: {{budget: {{concurrent: {count}, per_group: {count}, per_day: {count}, {share}, cooldown: 0s}}}}
monkeys:
  - {monkey}
"""
MONKEY = "monkey"
FIRE_TIME = datetime(2026, 11, 23, 12, 0, tzinfo=UTC)


@dataclass(frozen=True)
class Fleet:
    """``count`` is how many targets its monkey affects. Its agents connect to ``url`` with a time limit in seconds."""

    site: Site
    case: Case
    folder: Path
    count: int = 1
    url: str = ""
    timeout: int = 30

    @property
    def config(self) -> Path:
        return self.folder / "simian.yaml"

    def write_config(self, hold: str = "", ledger: str = "simian.db", **settings: Any) -> None:
        """Write the configuration. The fault is held for ``hold`` if it is reversible. ``settings`` are the monkey's."""
        kind = self.case.fault_kind
        mode = {"fixed": self.count}
        monkey: dict[str, Any] = {"name": MONKEY, "on": kind.platform, "schedule": {"every": "2h"}, **settings}
        if kind.name == "proxy-latency":
            monkey |= {"use": "latency", "with": {"mode": mode}}
        elif kind.name == TEST_POD:
            monkey |= {"use": "resilience"}
        else:
            monkey |= {"use": "chaos", "with": {"fault": kind.name, "params": self.case.params, "mode": mode}}
        if kind.reversible and kind.name != TEST_POD:
            longest = min(timedelta(hours=1), FaultOptions.of(kind).longest_hold)
            monkey["hold"] = hold or f"{longest.seconds}s"
        if self.case.select:
            monkey["select"] = self.case.select
        platform = self.site.settings(self.url or self.site.url, self.timeout)
        share = "max_percent: 1, at_least_one: true" if self.case.setting == "at_least_one" else "max_percent: 100"
        text = CONFIG.format(
            ledger=self.folder / ledger, platform=platform, count=self.count, share=share, monkey=json.dumps(monkey)
        )
        self.config.write_text(text)

    @contextmanager
    def watchdog(self, silence: float = 3600) -> Iterator[None]:
        """Run the watchdog in a thread. It reverts what an agent holds that has been silent for so many seconds."""
        with run_watchdog(read_config(self.config), until_idle=False) as watchdog:
            watchdog.agent_timeout = silence
            thread = threading.Thread(target=watchdog.run, name="watchdog", daemon=True)
            thread.start()
            try:
                yield
            finally:
                watchdog.stopping.set()
                thread.join()

    @contextmanager
    def agent(self) -> Iterator[App]:
        """Build an agent in this process; tests start its threads."""
        with (
            open_context(read_config(self.config)) as context,
            build_app(context, start_watchdog=lambda: None) as app,
        ):
            context.lease.acquire()
            try:
                yield app
            finally:
                app.fault_holder.close()


def records(app: App) -> list[Any]:
    """Return the records that the watchdog has of faults."""
    watchdog: Any = app.fault_holder.watchdog
    return list(watchdog.records.all())
