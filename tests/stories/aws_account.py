"""An embedded AWS account with a fleet configured for it."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from tests.platforms.aws.databases import CACHE, CLUSTER, SHARDS
from tests.platforms.aws.world import HOME, NORTH, World
from tests.stories.shop import KEY, Clock, monkey


@dataclass
class Account:
    """An AWS, and a fleet with the default limits whose monkey ``failovers`` acts there."""

    world: World
    config: Path
    clock: Clock = field(default_factory=Clock)

    def configure(self, sample: str = CLUSTER, *, timeout: str = "30s", more: str = "", **keys: str) -> None:
        select = {"select": "{kinds: [cache]}"} if sample in (CACHE, SHARDS) else {}
        aws = f"regions: [{NORTH}], accounts: ['{HOME}'], endpoint: '{self.world.server.url}', timeout: {timeout}"
        entry = monkey("failovers", "db-failover", on="aws", **{**select, **keys})
        head = f"fleet: shop\nkey: {KEY}\ndry_run: false\n{more}\n"
        self.config.write_text(f"{head}platforms: {{aws: {{{aws}}}}}\nmonkeys: [{entry}]\n")

    @contextmanager
    def agent(self) -> Iterator[App]:
        """Lead the fleet, and take over what is open. At the end nothing more is done, as if it was killed."""
        with (
            open_context(read_config(self.config), clock=self.clock) as context,
            build_app(context, start_watchdog=lambda: None) as app,
        ):
            context.lease.acquire()
            app.recovery.recover()
            yield app

    def look(self, app: App, minutes: float = 0.1) -> None:
        """Let time pass, and have the agent look at its faults once."""
        self.clock.passed += minutes * 60
        app.fault_holder.tick()
