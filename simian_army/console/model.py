"""The web console's data types: views, actions, requests, results and shared context."""

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path
from typing import Literal

from msgspec import field

from simian_army.actions.allowlist import ALLOWED
from simian_army.app.context import Context, open_context
from simian_army.app.fleet import Fleet, build_fleet
from simian_army.console.access import LONGEST_REASON
from simian_army.console.fleet_state import Readings
from simian_army.core.model.waivers import WAIVABLE, Waiver
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import one_line
from simian_army.core.util.values import Value, replace
from simian_army.report.model import STATUS_OF_KIND, Status
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.result import Result
from simian_army.results.base.workload_rows import WorkloadRow
from simian_army.results.runs.view_reader import RunViews

MAY_NOT_START = (
    "this console only lets you view and stop faults; to start faults from here, set `console: {start: true}`"
)


class Console(Value):
    """The dependencies shared by all views.

    - ``context``: the configuration, ledger and clock that the views read from.
    - ``readings``: the cached leader, halt and watchdog status.
    - ``agents_fleet``: the agent's monkeys, guards and platform connections, if the console runs inside an agent.
    - ``game_days``: the game day files that users can start from the console.
    - ``stopping``: set when the console shuts down.
    - ``closing``: cleanup callbacks. They run after ``stopping`` is set, and may wait for a view's background work.
    """

    context: Context
    readings: Readings
    closing: ExitStack
    agents_fleet: Fleet | None = None
    game_days: Sequence[Path] = ()
    stopping: threading.Event = field(default_factory=threading.Event)

    def views(self) -> RunViews:
        """Return a reader for the current state of runs."""
        return RunViews(self.context.ledger, self.context.clock.now(), self.readings.is_led)

    @property
    def may_start(self) -> bool:
        """True if `console.start` lets users take risky actions, such as starting a game day or lifting a halt."""
        return self.context.loaded.settings.console.start

    def refusal_of(self, command: str) -> str:
        """Return why the console does the work of a command for no user, or an empty string if it may."""
        if not self.may_start:
            return MAY_NOT_START
        if self.context.loaded.settings.operators.restricted and command not in ALLOWED:
            return f"in a restricted fleet, only an administrator can do this, with `{simian(command)}`"
        return ""

    @contextmanager
    def fleet(self) -> Iterator[Fleet]:
        """Yield a ``Fleet``, with which a page reads the platforms, monkeys and guards.

        If the console runs inside an agent, reuse the agent's ``Fleet``. Otherwise, the block gets a snapshot.
        """
        if self.agents_fleet:
            yield self.agents_fleet
            return
        with build_fleet(self.context, snapshot=True) as fleet:
            yield fleet


class Visit(Value):
    """One button press in the console. ``actor`` is the user's name, as returned by ``console_actor``.

    ``values`` combines the query parameters of the button's URL with the form fields, such as ``reason``.
    ``is_verified`` is True if the name comes from a valid ticket. ``command`` is that of the button's ``Action``.
    Without ``has_secret``, the result must name no fault or target.
    """

    console: Console
    actor: str
    values: Mapping[str, str]
    is_verified: bool = False
    command: str = ""
    has_secret: bool = True

    def require_start(self) -> None:
        """Raise ``Refused`` unless this user may do more with this button than stop faults."""
        if refusal := self.console.refusal_of(self.command):
            raise Refused(refusal)
        if self.console.context.loaded.settings.operators.restricted and not self.is_verified:
            raise Refused(
                f"this action needs a verified name; run `{simian('console')}` again to get a new ticket, or "
                f"`{simian('check')}` to see whether the admission policy is in force"
            )

    @property
    def context(self) -> Context:
        """A copy of the console's context that records the current user as the author of new events.

        Do not use it to run faults or game days. They need their own leader lease and event listeners, so use
        `open_context` for them.
        """
        context = self.console.context
        return replace(context, event_factory=replace(context.event_factory, actor=self.actor))

    @property
    def reason(self) -> str:
        """The reasons in the pressed button's own form and in the page's header, so that neither is lost."""
        reasons = (self.values.get(name, "").strip() for name in ("waiver-reason", "reason"))
        return one_line("; ".join(dict.fromkeys(filter(None, reasons))), LONGEST_REASON)

    def read_run(self) -> str:
        """Return the ID of the run that the button is for, or raise ``UsageError``."""
        run = self.values.get("run", "").strip()
        if not run or not run.isprintable():  # an empty ID would match every run
            raise UsageError("the request does not specify a run")
        return run

    def waiver(self) -> Waiver | None:
        """Return the waiver that the user has selected, with the fields of the ``waiver_fields`` macro.

        Raises:
            UsageError: the fleet does not allow the waiver, or the reason is missing.
        """
        names = [name for name in WAIVABLE if f"waive-{name}" in self.values]
        if names and not self.reason:
            raise UsageError("a waiver needs a reason for the workload's owners; enter one and try again")
        return self.context.waiver(names, self.reason)

    def open_context(self) -> AbstractContextManager[Context]:
        """Open a new ``Context`` for running faults or a game day on behalf of the user who pressed the button.

        Like the context of a CLI command, it has its own leader lease and event listeners.
        """
        context = self.console.context
        return open_context(context.loaded, clock=context.clock, acting=self.actor)


class Confirmation(Value):
    """A button under a result, which posts to ``address``."""

    label: str
    address: str


class Answer(Value):
    """A heading (``word``), a message and extra ``lines``, or a run's ``explanation``. ``status`` sets the colour."""

    word: str
    text: str = ""
    status: Status | Literal["active"] = "passed"
    lines: Sequence[str] = ()
    explanation: Explanation | None = None
    confirmation: Confirmation | None = None
    table: Sequence[WorkloadRow] = ()

    @classmethod
    def already_done(cls, text: str, lines: Sequence[str] = ()) -> Answer:
        """Return the result of a repeated action, which has changed nothing."""
        return cls("Already done:", text, "skipped", lines)

    @classmethod
    def of(cls, result: Result, lines: Sequence[str] = ()) -> Answer:
        """Return a result's label and explanation."""
        explanation = result.explanation
        status = STATUS_OF_KIND[result.tone]
        return cls(result.label.capitalize(), explanation.headline, status, lines, explanation, table=result.table)


class Action(Value):
    """A handler for POST requests to ``path``. It runs in a thread, and may raise ``SimianError``.

    If ``starts`` is True, the action is allowed only when `console.start` is enabled. In a restricted fleet, it
    also needs a ticket, and operators must be allowed to run ``command``, which does the same in a terminal.
    """

    path: str
    do: Callable[[Visit], Answer]
    command: str
    starts: bool = True
    needs_secret: bool = True


class View(Value):
    """A page of the console.

    ``read`` is called in a worker thread with the URL's query parameters, and returns the variables for ``template``.
    It may raise ``SimianError``. If ``is_live`` is True, ``read`` is called every second while the page is open, and
    the page updates in place. ``on_open`` is called before the first of those reads.
    """

    path: str
    title: str
    template: str
    read: Callable[[Mapping[str, str]], Mapping[str, object]]
    is_live: bool = False
    actions: Sequence[Action] = ()
    in_navigation: bool = True
    on_open: Callable[[], None] = lambda: None
