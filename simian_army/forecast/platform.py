"""Cache a platform's responses, so that a forecast does not repeat the same requests for every simulated run."""

import json
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from msgspec import Struct, field

from simian_army.core.model.entities import Evidence, Fault, Health, Identity, Json, Mark, Selector, Target
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.plugins.protocols import FaultKind, Platform
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.values import Value, replace


class CachedPlatform(Struct):
    """Wraps a platform and caches its responses for a forecast.

    ``affected`` maps each group to the IDs of its targets that have an active fault. These targets are reported as
    ready, because their faults will have ended by the time of the simulated run.
    """

    platform: Platform
    affected: Mapping[str, frozenset[str]] = field(default_factory=dict)
    _responses: dict[Hashable, tuple[Any, Exception | None]] = field(default_factory=dict)

    @property
    def name(self) -> str:
        return self.platform.name

    def once[Response](self, key: Hashable, read: Callable[[], Response]) -> Response:
        """Call ``read`` once per ``key``. Later calls return the cached result or raise the cached error."""
        if key not in self._responses:
            try:
                self._responses[key] = (read(), None)
            except (PlatformError, Refused) as error:
                self._responses[key] = (None, error)
        cached, cached_error = self._responses[key]
        if cached_error:
            # Clear the traceback, which would otherwise grow each time that the cached error is raised.
            raise cached_error.with_traceback(None)
        response: Response = cached
        return response

    def find(self, selector: Selector) -> Sequence[Target]:
        return self.once(selector, lambda: self.platform.find(selector))

    def read(self, target: Target) -> Target | None:
        return self.once(("read", target.id), lambda: self.platform.read(target))

    def health(self, target: Target, *, floors: bool = False) -> Health:
        return self.once(("health", target.id, floors), lambda: self._health_after_faults(target, floors=floors))

    def _health_after_faults(self, target: Target, *, floors: bool) -> Health:
        """Return the health that the target's group will have once the members with an active fault are ready again."""
        health = self.platform.health(target, floors=floors)
        recovering = self.affected.get(target.group, frozenset()) - health.up
        if not recovering or health.whole is None:  # None: the health is unknown
            return health

        up = health.up | recovering
        # Each recovered member adds room above a lower limit, such as a PodDisruptionBudget.
        floors_after = tuple(
            floor if floor.room is None else replace(floor, room=floor.room + len(recovering))
            for floor in health.floors
        )
        is_healthy = len(up) >= health.wanted
        detail = f"{health.detail}, and {len(recovering)} more will recover when the active faults end"
        return replace(health, whole=is_healthy, ready=len(up), detail=detail, floors=floors_after, up=up)

    def identity(self, target: Target) -> Identity:
        return self.once(("identity", target.scope), lambda: self.platform.identity(target))

    def identities(self) -> Sequence[Identity]:
        return self.platform.identities()

    def marked(self, scopes: Collection[str] = ()) -> Iterable[tuple[Target, Mark | None]]:
        return self.platform.marked(scopes)

    def check(self, kinds: Sequence[FaultKind], selectors: Sequence[Selector] = ()) -> Iterable[Evidence]:
        return self.platform.check(kinds, selectors)


class PreparedFault(Value):
    """Wraps a fault kind for a forecast, and caches the result of its ``prepare`` method for each target.

    ``held`` contains the IDs of the targets that currently have a fault. ``prepare`` is not called for them, because it
    is not yet known what state they will be in once that fault ends. ``is_held_now`` checks the real ledger for a
    fault that the agent has started since the forecast began.
    """

    kind: FaultKind
    cached_platform: CachedPlatform
    held: frozenset[str]
    is_held_now: Callable[[Target], bool]

    def __getattr__(self, name: str) -> Any:
        """Delegate to the real fault kind, but wrap its optional ``plan_tests`` and ``warnings`` methods."""
        attribute = getattr(self.kind, name)
        if name == "plan_tests" and attribute:
            return partial(self._plan_tests, attribute)
        if name == "warnings":
            return partial(self._read_warnings, attribute)
        return attribute

    def prepare(self, fault: Fault) -> Json | None:
        """Call the real fault kind's ``prepare`` method, and return the undo data. The result is cached.

        Return None without making the call if the target already has an active fault.
        """
        if fault.target.id in self.held:
            return None
        return self.cached_platform.once(
            self._key("prepare", fault), lambda: self._unless_held(self.kind.prepare, fault)
        )

    def _plan_tests(self, plan: Callable[[Fault], ResilienceReport], fault: Fault) -> ResilienceReport:
        planned = self.cached_platform.once(self._key("tests", fault), lambda: self._unless_held(plan, fault))
        return planned or ResilienceReport(fault.target.group, "", (), time_limit=fault.hold.total_seconds())

    def _unless_held[Response](self, read: Callable[[Fault], Response], fault: Fault) -> Response | None:
        """Call ``read``. Return None if it refuses a target that has an active fault, because that fault will end."""
        try:
            return read(fault)
        except Refused:
            if fault.target.id in self.held or self.is_held_now(fault.target):
                return None
            raise

    def _read_warnings(self, read: Callable[[Fault], Sequence[str]], fault: Fault) -> Sequence[str]:
        if fault.target.id in self.held:
            return ()
        return self.cached_platform.once(self._key("warnings", fault), lambda: tuple(read(fault)))

    def _key(self, method: str, fault: Fault) -> Hashable:
        params = json.dumps(fault.params, sort_keys=True, default=str)
        return method, self.kind.name, fault.target.id, params, fault.hold
