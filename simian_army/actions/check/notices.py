"""Check the ``notices`` section for ``simian check``: each notifier's setup, subscriptions and delivery."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from simian_army.app.notices import MissingNotifier, check_notifiers, subscriptions_of
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import NOTE, Evidence
from simian_army.core.plugins.protocols import FIXED
from simian_army.core.util.errors import ConfigError
from simian_army.monitoring.notifications.message import trial_notice

if TYPE_CHECKING:
    from simian_army.app.context import Context
    from simian_army.monitoring.notifications.channel import Subscription


def check_notices(context: Context, *, send: bool) -> Iterator[Evidence]:
    """Check each notifier's setup. With ``send``, also send a test notification through each."""
    loaded = context.loaded
    subscriptions = subscriptions_of(loaded, lambda _result: None, context.clock)
    if not subscriptions:
        advice = "to be notified when a run fails, add `notices` to the configuration"
        yield Evidence(holds=not send, detail=f"notices: none configured; {advice}", facts={NOTE: True})
        return
    try:
        check_notifiers(loaded, subscriptions)
    except ConfigError as error:
        yield from (Evidence(holds=False, detail=str(mistake)) for mistake in error.mistakes)
        return
    for number, subscription in enumerate(subscriptions):
        name = f"notices[{number}]"
        notifier = subscription.channel.notifier
        if isinstance(notifier, MissingNotifier):
            yield Evidence(holds=False, detail=f"{name}: {notifier.name} cannot be loaded: {notifier.error}")
            continue
        yield Evidence(holds=True, detail=f"{name}: {subscription.channel.name} subscribes to {_events(subscription)}")
        if send:
            failure = subscription.channel.send_once(trial_notice(loaded.settings.fleet, context.event_factory))
            result = f"the test message was not sent: {failure.reason}" if failure else "a test message was sent"
            yield Evidence(holds=not failure, detail=f"{name}: {result}")
    if not _tells_of_faults(subscriptions):
        detail = "notices: no notification is sent when a fault starts; add `injected` to a notifier's `on` list"
        yield Evidence(holds=True, detail=detail, facts={NOTE: True})


def _events(subscription: Subscription) -> str:
    """List the events that a notifier subscribes to. If it is limited to certain owners' targets, name the owners."""
    events = [event for event in (*Phase, FIXED) if event in subscription.phases]
    told = [f"{event} (failures only)" if event is Phase.JUDGED else event for event in events]
    owners = f", for targets of {', '.join(subscription.owners)}" if subscription.owners else ""
    return ", ".join(told) + owners


def _tells_of_faults(subscriptions: Sequence[Subscription]) -> bool:
    return any(Phase.INJECTED in subscription.phases for subscription in subscriptions)
