"""A resilience test's measurements of a failing dependency, as the ledger stores them."""

from collections.abc import Mapping
from typing import Literal

from simian_army.core.util.values import Value

type AtStart = Literal["serves", "waits", "exits"]


class Cell(Value):
    """A route's behaviour during one failure of a dependency.

    ``outcome`` is ``works``, ``fails``, ``hangs``, ``stalls`` or ``recovers``. ``seconds`` is the longest that a
    request waited, or the time until the route recovered. A worker ``resumes``, ``exits`` or is ``stuck``.
    """

    outcome: str
    seconds: float

    @classmethod
    def not_applicable(cls) -> Cell:
        """Return the cell of a failure that could show nothing about the route."""
        return cls("n/a", 0.0)


class Column(Value, array_like=True):
    """One kind of failure in the dependency table.

    ``key`` names its cells in JSON. ``is_recovery`` is True if they say whether a route recovered.
    """

    key: str
    heading: str
    is_recovery: bool = False


SILENT_FAILOVER = Column("failover", "AFTER A SILENT FAILOVER", is_recovery=True)

AFTER_DEMOTION = Column("demotion", "AFTER A DEMOTION", is_recovery=True)


ORIGINAL_COLUMNS = (Column("refused", "IF IT REFUSES"), Column("hang", "IF IT HANGS"), SILENT_FAILOVER)
"""The columns of a stored table that lists none. Their cells are stored as fields of ``RouteFacts``."""


class RouteFacts(Value):
    """One row of the dependency table. Whatever was not measured is None. Build it with ``of``, and read ``cells``."""

    path: str
    uses: bool | None = None
    refused: Cell | None = None
    hang: Cell | None = None
    failover: Cell | None = None
    others: Mapping[str, Cell | None] = {}

    @classmethod
    def of(cls, path: str, cells: Mapping[str, Cell | None], *, uses: bool | None) -> RouteFacts:
        """Return the row with these cells, which are keyed by column."""
        others = dict(cells)
        refused, hang, failover = (others.pop(column.key, None) for column in ORIGINAL_COLUMNS)
        return cls(path, uses, refused, hang, failover, others)

    @property
    def cells(self) -> Mapping[str, Cell | None]:
        """The row's cells, keyed by column."""
        return {"refused": self.refused, "hang": self.hang, "failover": self.failover, **self.others}


class Pool(Value):
    """How many ``connections`` to a dependency were open after a burst of ``requests``.

    ``may_be_larger`` is True unless the burst has shown that more requests would not open more connections.
    """

    connections: int
    requests: int
    may_be_larger: bool


class Measurement(Value):
    """A quantity on one route, with a ``healthy`` and with a ``failing`` dependency. It is a fact, never a weakness.

    ``key`` names the quantity for programs, and ``text`` is the whole measurement as a sentence.
    """

    key: str
    route: str
    healthy: float
    failing: float
    text: str


class DependencyFacts(Value):
    """A workload's behaviour when one dependency fails. Whatever was not measured is None.

    - ``at_start``: whether a new pod ``serves``, ``waits`` or ``exits`` while the dependency is down.
    - ``declared``: ``optional`` or ``required``, if the owner has said so.
    - ``attempts_per_second``, ``backs_off``: how often the pod tried to connect while connections were refused, and
      whether it did so less often in the second half of that time.
    - ``columns``: the failures that the table has for this dependency.
    - ``pool``: the connections that were open when the dependency failed after a burst.
    - ``label``: the dependency as people name it. Earlier versions stored none.
    - ``outage_seconds``: how long connections were refused.
    - ``is_worker``: the rows are a queue worker's states, ``idle`` and ``busy``, and it has no ``at_start``.
    - ``protocol``: the dependency's protocol, if the proxy has recognised it and can send its error replies.
    """

    name: str
    routes: tuple[RouteFacts, ...] = ()
    at_start: str | None = None
    declared: str = ""
    attempts_per_second: float | None = None
    backs_off: bool | None = None
    columns: tuple[Column, ...] = ORIGINAL_COLUMNS
    pool: Pool | None = None
    outage_seconds: float | None = None
    protocol: str = ""
    measurements: tuple[Measurement, ...] = ()
    label: str = ""
    is_worker: bool = False

    @property
    def heading(self) -> str:
        """The dependency's name in text for people."""
        return self.label or self.name
