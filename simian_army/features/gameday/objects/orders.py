"""Game day commands, such as ``skip/day-abc.57``, that are sent by annotating a GameDay resource.

The part after the slash is a token that ties the command to the game day's current state. A command therefore takes
effect only once, even if the annotation stays in place or a GitOps tool writes it again. Commands never change the
spec, which is managed in Git.
"""

from hashlib import sha256

from simian_army.app.day_locks import DayLocks
from simian_army.core.util.errors import Refused
from simian_army.core.util.printed_commands import kubectl, without_context
from simian_army.core.util.text import whole_number
from simian_army.core.util.values import Value
from simian_army.features.gameday.control import OrderRequest, give_order, offers
from simian_army.features.gameday.log import GameDayLog
from simian_army.platforms.kubernetes.records.game_days import ORDER, GameDayObject
from simian_army.results.runs.game_day_progress import ORDERS, PAUSE, STOP, GameDayProgress

# The commands that start a game day, either at the step set in the spec or at a given step (as in ``from-2``).
START = "start"
FROM = "from-"

NOT_NOW = "Ignored: this command is not valid in the current state. See `status.commands` for valid commands."


class StartOrder(Value):
    """The one-time token required to start a GameDay resource. It prevents an old command from being replayed."""

    token: str

    @classmethod
    def after(cls, obj: GameDayObject, last_start: str) -> StartOrder:
        """Return the token that the next start command for this GameDay resource must include.

        ``last_start`` identifies the previous start, so that the token is different each time.
        """
        return cls(sha256(f"{obj.uid}/{obj.generation}/{last_start}".encode()).hexdigest()[:10])

    def first_step(self, obj: GameDayObject, usual: int, count: int) -> int:
        """Parse the start command in the object's annotation, and return the number of the step to start at.

        A plain ``start`` begins at step ``usual``, and ``from-2`` begins at step 2. Return 0 if there is no valid start
        command, or if the step number exceeds ``count``, the number of steps.
        """
        word, _, token = obj.order.partition("/")
        number = usual if word == START else whole_number(word.removeprefix(FROM)) if word.startswith(FROM) else 0
        return number if number and number <= count and token == self.token else 0

    def commands(self, obj: GameDayObject, unfinished: int) -> dict[str, str]:
        """Return the kubectl command lines that a user can run to start the game day, keyed by command name.

        The ``start`` command begins at the spec's first step. If an earlier game day stopped partway, pass the number
        of its first unfinished step as ``unfinished`` to get a second command that begins there. Otherwise, pass 0.
        """
        words = [START, *([f"{FROM}{unfinished}"] if unfinished else [])]
        return {word: _command(obj, f"{word}/{self.token}") for word in words}


def day_commands(obj: GameDayObject, day: GameDayProgress) -> dict[str, str]:
    """Map each command that a game day currently accepts, such as ``pause``, to the kubectl call that sends it."""
    return {offer.order: _command(obj, f"{offer.order}/{day.id}.{day.turn}") for offer in offers(day)}


def follow_order(obj: GameDayObject, day: str, log: GameDayLog, locks: DayLocks) -> str:
    """Read a command from a GameDay resource's annotation, send it to the running game day, and return the response.

    Raises:
        LedgerError: the ledger cannot be read or written.
    """
    word, _, token = obj.order.partition("/")
    meant, _, turn = token.partition(".")
    seen = whole_number(turn)
    if word not in ORDERS or meant != day or not seen:
        return NOT_NOW
    if word == PAUSE and any(order.order == PAUSE and order.row > seen for order in log.read(day).orders):
        return NOT_NOW  # a pause is accepted in any state, so prevent a replay here
    try:
        order = give_order(log, locks, day, OrderRequest(word, seen=seen))
    except Refused:  # the error names users, so tenants must not see it
        return NOT_NOW
    return f"Done: {word}, for step {order.number}." if order.number else f"Done: {word}."


def is_held_back(obj: GameDayObject) -> bool:
    """Return True if the GameDay resource is annotated with a plain ``stop`` command.

    Other commands carry a token so that they take effect only once. A plain ``stop`` has none, and prevents the game
    day from starting until the annotation is removed.
    """
    return obj.order == STOP


def release_command(obj: GameDayObject) -> str:
    """Return a kubectl command that removes the annotation through which users control this game day."""
    return without_context(kubectl("-n {} annotate gameday {} {}", obj.namespace, obj.name, f"{ORDER}-"))


def _command(obj: GameDayObject, order: str) -> str:
    template = "-n {} annotate --overwrite gameday {} {}"
    return without_context(kubectl(template, obj.namespace, obj.name, f"{ORDER}={order}"))
