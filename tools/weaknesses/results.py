"""The folder in which a comparison stores each result as it arrives, and what a result of ``simian test`` says."""

import hashlib
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from msgspec import Struct

from tools.cluster.api import Obj
from tools.weaknesses.capacity import Usage
from tools.weaknesses.reference import store
from tools.weaknesses.reference.criteria import (
    LIVENESS_WEAKNESSES,
    NOT_USED,
    STARTUP_WEAKNESSES,
    Cell,
    Position,
    Weakness,
    calls_cell,
)
from tools.weaknesses.reference.facts import DependencyFacts, Lifecycle

Scope = Literal["startup", "shutdown", "probes", "dependency"]
Kind = Literal["routes", "bare", "local", "compose"]
"""How a trial runs: on the node with the service's routes or with ``--context`` alone, as a process, or in Compose."""
COLUMNS = ("refused", "returns_503", "hang", "unreachable", "failover")
NOT_APPLICABLE = "not applicable"


class Patch(Struct, frozen=True):
    """A printed command without its namespace, which differs between rounds, and the failures that check it."""

    service: str
    command: str
    scope: Scope
    dependency: str


class PatchCheck(Struct, frozen=True):
    """The facts about a real Deployment after a patch was applied, or the ``error`` that prevented them."""

    patch: Patch
    lifecycle: Lifecycle = Lifecycle()
    dependencies: dict[str, DependencyFacts] = {}
    error: str = ""


class Trial(Struct, frozen=True):
    """One run of ``simian test --json``. ``document`` is empty if it printed nothing."""

    service: str
    round: int
    namespace: str
    exit_code: int
    seconds: float
    errors: str
    document: Obj
    kind: Kind = "routes"

    @property
    def title(self) -> str:
        """The trial's name in the output."""
        return title_of(self.service, self.round, self.kind)

    @property
    def weaknesses(self) -> set[Weakness]:
        """The reported weaknesses."""
        return {_weakness(each) for each in self.document.get("weaknesses", ())}

    def results(self) -> dict[Weakness, str]:
        """Return the result of each check: ``passed``, ``failed``, ``not tested`` or ``NOT_APPLICABLE``."""
        results = {}
        for test in self.document.get("tests", ()):
            for check in test["checks"]:
                weakness = Weakness(check["id"], _host(test["dependency"]))
                results[weakness] = check["result"] if check.get("applies", True) else NOT_APPLICABLE
        return results

    def patches(self) -> Iterator[tuple[Weakness, str, Patch]]:
        """Return each weakness for which a patch was printed, with the command as printed.

        Only those of trials with routes are checked in a real failure.
        """
        for each in self.document.get("weaknesses", ()) if self.kind == "routes" else ():
            if command := each["fix"]["command"]:
                weakness = _weakness(each)
                portable = command.replace(f" {self.namespace} ", " NAMESPACE ", 1)
                yield weakness, command, Patch(self.service, portable, _scope(weakness), weakness.dependency)

    def cells(self) -> dict[Position, Cell]:
        """Return the cells of the table that were measured."""
        cells = {}
        for dependency in self.document.get("dependencies", ()):
            name = _host(dependency["name"])
            if dependency["at_start"]:
                cells[Position(name, "", "at_start")] = Cell(dependency["at_start"])
            for route in dependency["routes"]:
                path = f"{route.get('method', 'GET')} {route['path']}".removeprefix("GET ")
                if route["uses"] is False:
                    cells[Position(name, path, "uses")] = Cell(NOT_USED)
                measured = ((column, route[column]) for column in COLUMNS if route.get(column))
                cells |= {Position(name, path, key): Cell(c["outcome"], c["seconds"]) for key, c in measured}
            for each in dependency.get("measurements", ()):
                cells[Position(name, each["route"], each["key"])] = calls_cell(each["healthy"], each["failing"])
        return cells

    def seconds_per_dependency(self) -> dict[str, float]:
        """Return how long the tests of each dependency took."""
        seconds = defaultdict[str, float](float)
        for test in self.document.get("tests", ()):
            if test["dependency"]:
                seconds[_host(test["dependency"])] += test["seconds"]
        return dict(seconds)


@dataclass(frozen=True)
class Results:
    """The stored results of one comparison."""

    folder: Path

    def trial(self, service: str, number: int, kind: Kind = "routes") -> Trial | None:
        """Return a service's trial in a round, if it has finished."""
        file = self._trial_file(service, number, kind)
        return store.read(file, Trial) if file.exists() else None

    def add_trial(self, trial: Trial) -> None:
        """Store a trial."""
        store.write(self._trial_file(trial.service, trial.round, trial.kind), trial)

    def check(self, patch: Patch) -> PatchCheck | None:
        """Return the check of a patch, if it has finished."""
        file = self._check_file(patch)
        return store.read(file, PatchCheck) if file.exists() else None

    def add_check(self, check: PatchCheck) -> None:
        """Store the check of a patch."""
        store.write(self._check_file(check.patch), check)

    @property
    def peak_memory(self) -> int:
        """The highest peak of a sidecar's memory, in bytes, or 0 if no sidecar was seen."""
        file = self.folder / "memory.json"
        return store.read(file, int) if file.exists() else 0

    def add_memory(self, peak: int) -> None:
        """Store a sidecar's peak memory, if it is the highest so far."""
        if peak > self.peak_memory:
            store.write(self.folder / "memory.json", peak)

    @property
    def load(self) -> list[Usage]:
        """The machine's load in each period of the run, including any runs that it has resumed."""
        file = self.folder / "load.json"
        return store.read(file, list[Usage]) if file.exists() else []

    def add_load(self, usage: Usage) -> None:
        """Store the load in another period."""
        store.write(self.folder / "load.json", [*self.load, usage])

    def _trial_file(self, service: str, number: int, kind: Kind) -> Path:
        return self.folder / "trials" / f"{service}.{kind}.{number}.json"

    def _check_file(self, patch: Patch) -> Path:
        digest = hashlib.sha256(repr(patch).encode()).hexdigest()[:8]
        return self.folder / "patches" / f"{patch.service}.{patch.scope}.{digest}.json"


def title_of(service: str, number: int, kind: Kind) -> str:
    """Return the name of a trial in the output."""
    return f"{service}, {f'round {number}' if kind == 'routes' else kind}"


def _weakness(reported: Obj) -> Weakness:
    return Weakness(reported["id"], _host(reported["dependency"]))


def _host(dependency: str) -> str:
    """Return the name of a dependency's Service, without its namespace and port."""
    return dependency.partition(":")[0].partition(".")[0]


def _scope(weakness: Weakness) -> Scope:
    if not weakness.dependency:
        return "startup" if weakness.id in STARTUP_WEAKNESSES else "shutdown"
    return "probes" if weakness.id in {*LIVENESS_WEAKNESSES, "readiness-follows-dependency"} else "dependency"
