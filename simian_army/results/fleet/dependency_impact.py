"""The impact of a dependency's failure: the workloads that use it, and what their tests measured.

It covers only direct users. Whether their own callers would fail in turn has not been measured, so it is not shown.
"""

import re
from collections.abc import Sequence
from datetime import datetime
from typing import Any

from msgspec import to_builtins

from simian_army.core.model.resilience.dependency_facts import DependencyFacts
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value, replace
from simian_army.results.resilience.dependency_effects import Effects
from simian_army.results.resilience.dependency_table import facts_json

_SERVICE = re.compile(r"([a-z0-9-]{1,63})/([a-z0-9-]{1,63})")
_HOST = re.compile(r"[a-z0-9-]{1,63}(?:\.[a-z0-9-]{1,63}){1,20}")


class Dependent(Value):
    """A workload that uses the dependency.

    - ``effects``: what was measured, or None if the workload is untested; ``evidence`` then shows how the use is known.
    - ``at``, ``revision``, ``run``: the test. ``outdated`` explains why its result may no longer apply.
    - ``table``: the rows for each route. Like ``run``, it is known only for a result in the ledger.
    """

    id: str
    name: str
    namespace: str
    owners: Sequence[str]
    effects: Effects | None = None
    evidence: str = ""
    at: datetime | None = None
    revision: str | None = None
    outdated: str = ""
    weaknesses: Sequence[str] = ()
    run: str = ""
    table: DependencyFacts | None = None

    @property
    def harm(self) -> Sequence[str]:
        """Which of ``fails``, ``hangs``, ``slows down`` and ``cannot restart`` were measured."""
        return self.effects.harm if self.effects else ()


class Impact(Value):
    """The users of one dependency. ``gaps`` lists what could not be read.

    A workload is both ``measured`` and ``self_reported`` if its published result is newer than the ledger's.
    """

    fleet: str
    at: datetime
    dependency: str
    measured: Sequence[Dependent] = ()
    self_reported: Sequence[Dependent] = ()
    untested: Sequence[Dependent] = ()
    gaps: Sequence[str] = ()

    @property
    def workloads(self) -> list[Dependent]:
        """The workloads in all three lists."""
        return [*self.measured, *self.self_reported, *self.untested]

    def only(self, owner: str = "", namespace: str = "") -> Impact:
        """Return the result for one owner's workloads, those in one namespace, or both."""

        def matching(rows: Sequence[Dependent]) -> list[Dependent]:
            return [row for row in rows if owner in ("", *row.owners) and namespace in ("", row.namespace)]

        return replace(self, **{name: matching(getattr(self, name)) for name in _LISTS})

    def as_json(self) -> dict[str, Any]:
        """Return the result for JSON output."""
        lists = {name: [_as_json(row) for row in getattr(self, name)] for name in _LISTS}
        return {**to_builtins(self), **lists}


def parse_dependency(name: str) -> str:
    """Return the host name for a Service such as ``shop/redis``, or for a host such as ``db.example.com``.

    Raises:
        UsageError: the name has neither form.
    """
    name = re.sub(r":[0-9]{1,5}$", "", name)  # the annotation may have a port, but results are kept by host
    if service := _SERVICE.fullmatch(name):
        return f"{service[2]}.{service[1]}"
    if not is_host(name):
        raise UsageError(
            f"the dependency {quoted(name)} is not valid; use NAMESPACE/SERVICE, such as shop/redis, or the name of an "
            "external host"
        )
    labels = name.split(".")
    return ".".join(labels[:2]) if labels[2:3] == ["svc"] else name


def is_host(name: str) -> bool:
    """Return whether a name is a host name with at least one dot."""
    return bool(_HOST.fullmatch(name))


def host_of(dependency: str, namespace: str) -> str:
    """Return the host name, as ``parse_dependency`` does, for a dependency in the report of a test in ``namespace``."""
    return dependency if "." in dependency else f"{dependency}.{namespace}"


_LISTS = ("measured", "self_reported", "untested")


def _as_json(row: Dependent) -> dict[str, Any]:
    effects = row.effects and row.effects.outcomes
    table = row.table and facts_json(row.table)
    return {**to_builtins(row), "effects": effects, "table": table, "harm": list(row.harm)}
