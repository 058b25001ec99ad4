"""Game day files for the shop, and a user who presses the buttons on the console's *Game day* page."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.results.runs.game_day_progress import GameDayProgress, read_progress
from tests.console.visitor import Reply, Visitor, visiting
from tests.stories.shop import EVICT_PODS, Shop
from tools.cluster.waiting import PATIENT, until

PAGE = "/game-day"
MAY_START = "console: {start: true}"
EVICT = "{name: A pod is evicted, monkey: pods, target: shop/web}"
EVICT_AND_ASK = "{name: A pod is evicted, monkey: pods, target: shop/web, pause: ask}"
CORDON = "{name: A node is cordoned, fault: node-cordon, target: node node-c, hold: 1h, traffic: false}"


def write_day(shop: Shop, *steps: str, name: str = "The shop survives", steady_state: str = "[]") -> Path:
    file = shop.folder / "day.yaml"
    lines = [f"name: {name}", f"steady_state: {steady_state}", "steps:", *(f"  - {step}" for step in steps)]
    file.write_text("\n".join(lines) + "\n")
    return file


@contextmanager
def offering(shop: Shop, *steps: str) -> Iterator[Visitor]:
    """Serve a console that may start a game day with these steps."""
    shop.configure(EVICT_PODS, more=MAY_START)
    with visiting(shop, write_day(shop, *steps)) as visitor:
        yield visitor


def press(visitor: Visitor, button: str) -> Reply:
    """Wait until the page has a button, and press it; again if the leader has written something just then."""
    reply = visitor.post(until(f"the button {button}", lambda: visitor.get(PAGE).buttons.get(button, "")))
    return press(visitor, button) if "has changed state" in reply.text else reply


def page_with(visitor: Visitor, text: str) -> Reply:
    """Return the page once it says this."""
    return until(text, lambda: [page for page in [visitor.get(PAGE)] if text in page.text], PATIENT)[0]


def days(shop: Shop) -> list[GameDayProgress]:
    """Return the game days in the ledger."""
    with open_context(read_config(shop.config)) as context:
        return read_progress(context.ledger.query(phase=Phase.GAMEDAY))
