"""Send requests to the running agent. Requests and responses are events in the ledger."""

from msgspec import Struct

from simian_army.core.events.backends import Lease, Ledger
from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.model.entities import Json
from simian_army.core.model.protocol_version import PROTOCOL
from simian_army.core.util.clock import Clock, wait_until
from simian_army.core.util.errors import AgentGone, SimianError, UsageError
from simian_army.core.util.manual_pages import manual_page
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value, replace

POLL_INTERVAL = 0.2  # seconds

ONCE = "once"
"""The verb of a request to run a monkey or a game day step."""

INJECT = "inject"
"""The verb of a ``FaultRequest``."""

TEST = "test"
"""The verb of a request from `simian test`."""

# While a CLI command waits for the agent, it checks every ``LOOK_EVERY`` seconds that an agent is still running.
#
# The command gives up after ``MISSED`` seconds without an agent, which is long enough for a restart or a failover.
LOOK_EVERY = 5.0
MISSED = 30.0


class AgentWatch(Struct):
    """Lets a waiting command detect that the agent has stopped. Times are in monotonic seconds."""

    lease: Lease
    clock: Clock
    next_look: float = 0.0
    missing_since: float | None = None

    def check(self) -> None:
        """Check that an agent still holds the lease, at most once every ``LOOK_EVERY`` seconds.

        Raises:
            AgentGone: no agent has held the lease for ``MISSED`` seconds.
        """
        now = self.clock.monotonic()
        if now < self.next_look:
            return
        try:
            is_held = self.lease.is_held()
        except SimianError:  # the lease cannot be read, so assume that the agent is still running
            is_held = True
        self.next_look = now + LOOK_EVERY
        if is_held:
            self.missing_since = None
            return
        self.missing_since = now if self.missing_since is None else self.missing_since
        if now - self.missing_since >= MISSED:
            raise AgentGone(
                f"the agent stopped, and no other agent took over within {MISSED:g} s. "
                f"The watchdog reverts any remaining faults; `{simian('status')}` shows them"
            )


class AgentClient(Value):
    """Sends requests from a CLI command to the running agent through the ledger, and reads the responses.

    ``settings`` holds hashes of the command's settings. The agent starts a run only if it has the same settings (see
    ``compared_settings.py``). Revert requests do not need the hashes, because reverting is always safe.
    """

    ledger: Ledger
    event_factory: EventFactory
    clock: Clock
    settings: Json | None = None

    def request(self, verb: str, monkey: str = "", details: RequestData | None = None) -> AuditEvent:
        """Write a request to the ledger and return its event. ``RequestData`` lists the verbs.

        Raises:
            LedgerError: the request cannot be written.
        """
        data = RequestData(verb=verb, protocol=PROTOCOL) | (details or RequestData())
        if self.settings is not None:
            data |= RequestData(settings=self.settings)
        event = self.event_factory.create(Phase.REQUESTED, payload=data)
        (request,) = self.ledger.append(replace(event, entry=monkey))
        return request

    def answers(self, request: AuditEvent) -> list[AuditEvent]:
        """Return the agent's responses to a request, oldest first."""
        return [event for event in self.ledger.query(after=request.seq) if EventData.of(event).request == request.seq]

    def wait_for_answers(self, request: AuditEvent, seconds: float) -> list[AuditEvent]:
        """Wait for responses to the request and return them.

        Raises:
            UsageError: no response arrived in time.
        """
        if not wait_until(self.clock, lambda: bool(self.answers(request)), seconds):
            raise no_answer(seconds)
        return self.answers(request)


def no_answer(seconds: float, outcome: str = "") -> UsageError:
    """Build the error to raise if the agent does not respond. ``outcome`` describes what became of the request."""
    outcome = outcome and f"; {outcome}"
    return UsageError(
        f"the agent did not respond within {seconds:.0f} s{outcome}. Run `{simian('status')}` to check that the agent "
        "is running. If it is, this command and the agent may be using different ledgers: see "
        f"{manual_page('guides/ledger.md#leader')}"
    )
