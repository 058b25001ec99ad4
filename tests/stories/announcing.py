"""An agent that announces its runs, driven step by step."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta

from simian_army.agent.agent import Agent
from simian_army.agent.announcer import Announcer
from simian_army.app.agent import build_agent
from simian_army.app.build import App
from simian_army.app.context import read_config
from simian_army.app.monitoring import start_monitoring
from simian_army.results.runs.run_results import result_of
from tests.monitoring.notifications.receiver import Receiver
from tests.stories.shop import Shop, events, monkey, skip_time

PODS = monkey("pods", "pod-evict", announce="15m")


@dataclass
class Announcing:
    """An agent that leads, step by step: the test moves the clock, and says when the agent announces and runs."""

    shop: Shop
    app: App
    agent: Agent
    announcer: Announcer
    chat: Receiver

    def next_run(self, name: str = "pods") -> datetime:
        return next(self.app.monkeys.upcoming(name, self.shop.clock.now()))

    def wait_until(self, moment: datetime) -> None:
        skip_time(self.shop, self.app, (moment - self.shop.clock.now()).total_seconds())

    def announce(self, name: str = "pods", before: timedelta = timedelta(minutes=15)) -> datetime:
        """Let the time for the announcement of the next run come, and return that of the run."""
        runs = self.app.monkeys.upcoming(name, self.shop.clock.now() + before)
        at = next(runs)
        self.wait_until(at - before)
        self.announcer.run_once()
        return at

    def run(self, at: datetime, name: str = "pods") -> str:
        """Let the time of a run come, and return what came of it."""
        self.wait_until(at)
        self.agent.fire(name, at)
        run = self.app.engine.new_run(self.app.monkeys_by_name[name], at).id
        return result_of(events(self.app, run=run)).reason


@contextmanager
def announcing(shop: Shop, chat: Receiver, *monkeys: str, more: str = "") -> Iterator[Announcing]:
    notices = (
        f'timezone: Europe/Berlin\nnotices: [{{use: apprise, on: [announced], {more}with: {{urls: ["{chat.url()}"]}}}}]'
    )
    shop.configure(*(monkeys or (PODS,)), more=notices)
    with (
        start_monitoring(read_config(shop.config), lambda _event: None) as monitoring,
        shop.app() as app,
    ):
        agent = build_agent(app)
        agent.audience = monitoring.notifications
        yield Announcing(shop, app, agent, Announcer(agent, app.monkeys.upcoming, app.monkeys.zone), chat)
