"""Set up the configured notifiers, for the agent and for commands that inject faults without an agent."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from simian_army.core.events.event import Listener, notify_all
from simian_army.core.plugins.discovery import describe_error, installed
from simian_army.core.plugins.protocols import Checked, Notice, Notifier
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import ConfigError, LedgerError, Mistake, PluginError
from simian_army.core.util.log import secret_masker, warn
from simian_army.core.util.values import Value, replace
from simian_army.monitoring.ledger_reader import LedgerReader
from simian_army.monitoring.notifications.channel import Channel, Notifications, Subscription
from simian_army.monitoring.notifications.delivery import Divisible
from simian_army.monitoring.notifications.dispatcher import Dispatcher
from simian_army.monitoring.notifications.positions import Positions

if TYPE_CHECKING:
    from simian_army.app.context import Context
    from simian_army.config.load import LoadedConfig

COMMAND_GRACE = 15.0
"""Seconds that a command waits on exit for its notifications to be sent.

This includes time for a notifier to import its library on first use.
"""


def subscriptions_of(loaded: LoadedConfig, count: Callable[[str], None], clock: Clock) -> Sequence[Subscription]:
    """Load the notifiers under ``notices``, and subscribe each one to the events that it is configured for.

    ``count`` is called with the result of each notification: "sent", "retried", "failed" or "dropped".
    """
    subscriptions = []
    ranks = Counter[str]()
    for section in loaded.settings.notices:
        notifier = _load_notifier(section.use, section.with_)
        mask = secret_masker(section.with_)
        timeout = section.timeout.total_seconds()
        channel = Channel(section.use, notifier, clock, count, mask, timeout)
        # `with` is not part of the name, so that repairing a token or a URL keeps the backlog.
        name = f"{section.use}({','.join(sorted(set(section.owners)))})"
        ranks[name] += 1
        recipient = f"{name}/{ranks[name]}"
        subscriptions.append(Subscription(channel, section.events, section.owners, section.is_by_workload, recipient))
    return subscriptions


def notifications_of(loaded: LoadedConfig, subscriptions: Sequence[Subscription]) -> Notifications:
    """Return the sender for these subscriptions, with a queue for each destination of each notifier."""
    divided = []
    for subscription in subscriptions:
        shared = subscription.channel
        notifiers = shared.notifier.destinations() if isinstance(shared.notifier, Divisible) else [shared.notifier]
        for number, notifier in enumerate(notifiers, 1):
            channel = Channel(shared.name, notifier, shared.clock, shared.count, shared.mask, shared.timeout)
            divided.append(replace(subscription, channel=channel, recipient=f"{subscription.recipient}.{number}"))
    return Notifications(loaded.settings.fleet, divided)


def check_notifiers(loaded: LoadedConfig, subscriptions: Sequence[Subscription]) -> None:
    """Validate the notifiers' parameters.

    Raises:
        ConfigError: a notifier's parameters are invalid.
    """
    mistakes = list[Mistake]()
    for number, subscription in enumerate(subscriptions):
        notifier = subscription.channel.notifier
        for key, problem, hint in notifier.wrong() if isinstance(notifier, Checked) else ():
            mistakes.append(loaded.mistake(f"notices[{number}].with.{key}", problem, hint))
    if mistakes:
        raise ConfigError(mistakes)


def sending_notices(context: Context) -> AbstractContextManager[None]:
    """Send notifications for new ledger events while a command injects faults without an agent.

    A command that has the last agent's configuration continues its backlogs, so that the next agent repeats nothing.
    Another configuration may have other recipients under the same names, so it must not move their positions.
    """
    loaded = context.loaded
    # the notifiers' own validation takes a second, so leave it to the agent and to failed notifications
    notifications = notifications_of(loaded, subscriptions_of(loaded, lambda _result: None, context.clock))
    positions = Positions(context.ledger, context.event_factory)
    with suppress(LedgerError):
        if positions.are_for_this_config():
            dispatcher = Dispatcher(notifications, positions, lambda: True, context.clock.now())
            return dispatcher.running(context.clock, COMMAND_GRACE)
    return _sending_directly(context, notifications)


@contextmanager
def _sending_directly(context: Context, notifications: Notifications) -> Iterator[None]:
    clock = context.clock
    listeners: list[Listener] = [notifications.handle, partial(notifications.handle_updates, context.ledger)]
    handle = partial(notify_all, listeners=listeners)
    reader = LedgerReader(context.ledger, clock, on_attempts=lambda _: None, on_event=handle, is_leader=lambda: True)
    reader.read()  # only later events count
    notifications.start()
    reader.start()
    try:
        yield
    finally:
        reader.close()
        reader.read()
        notifications.close(COMMAND_GRACE)


class MissingNotifier(Value):
    """A stand-in for a notifier that cannot be loaded. The agent keeps running, and every notification fails."""

    name: str
    error: str

    def send(self, notice: Notice) -> None:
        """Raise an error that explains why the notifier could not be loaded."""
        problem = f"the notifier {self.name} cannot be loaded, so {notice.title!r} was not sent"
        raise PluginError(f"{problem}: {self.error}")


def _load_notifier(name: str, arguments: Mapping[str, Any]) -> Notifier:
    plugin = installed("notifier").get(name)
    error = plugin.error if plugin else "the plug-in is not installed"
    if plugin is not None and plugin.make is not None:
        try:
            notifier: Notifier = plugin.run(partial(plugin.make, **arguments))
        except Exception as raised:  # noqa: BLE001 - whatever a plug-in raises, held faults must still be reverted
            error = describe_error(raised)
        else:
            return notifier
    warn("cannot load the notifier; its notifications will not be sent", notifier=name, why=error)
    return MissingNotifier(name, error)
