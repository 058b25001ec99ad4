"""Choose services from the catalogue, and plan their trials."""

from collections.abc import Collection, Sequence
from fnmatch import fnmatchcase
from typing import NamedTuple, get_args

from tools.weaknesses.catalogue import CATALOGUE
from tools.weaknesses.compose import IN_COMPOSE
from tools.weaknesses.local import runs_locally
from tools.weaknesses.results import Kind, title_of
from tools.weaknesses.services import Entry
from tools.weaknesses.workers.catalogue import WORKERS, Worker

ROUNDS = 1
WORKER_GROUP = "worker"
KINDS: tuple[Kind, ...] = get_args(Kind)


class Planned(NamedTuple):
    """A trial that is to be run."""

    entry: Entry
    round: int = 1
    kind: Kind = "routes"

    @property
    def needs_node(self) -> bool:
        """True if the trial runs on the Kubernetes node."""
        return self.kind in ("routes", "bare")

    @property
    def title(self) -> str:
        """The trial's name in the output."""
        return title_of(self.entry.name, self.round, self.kind)


def select(patterns: Sequence[str]) -> list[Entry]:
    """Return the services that match a name, a glob or a group, or all if there is no pattern.

    Raises:
        ValueError: a pattern matches neither a service nor a worker.
    """
    groups = {name: entry.group for name, entry in CATALOGUE.items()} | dict.fromkeys(WORKERS, WORKER_GROUP)
    for pattern in patterns:
        if not any(_matches(name, group, [pattern]) for name, group in groups.items()):
            raise ValueError(f"no service or group matches {pattern!r}; the services are {', '.join(groups)}")
    return [entry for entry in CATALOGUE.values() if _matches(entry.name, entry.group, patterns)]


def select_workers(patterns: Sequence[str]) -> list[Worker]:
    """Return the queue workers that match the same patterns as in ``select``."""
    return [worker for worker in WORKERS.values() if _matches(worker.name, WORKER_GROUP, patterns)]


def plan_trials(entries: Sequence[Entry], rounds: int = ROUNDS, kinds: Collection[Kind] = KINDS) -> list[Planned]:
    """Return the trials, the longest first. Only frameworks are tested in more than one round.

    ``--context`` alone is tried on all but our own weak services, and on those whose other trial names a dependency.
    """
    frameworks = [entry for entry in entries if entry.group == "framework"]
    planned = [
        *(Planned(entry) for entry in entries),
        *(Planned(entry, number) for number in range(2, rounds + 1) for entry in frameworks),
        *(Planned(entry, kind="local") for entry in entries if runs_locally(entry)),
        *(Planned(entry, kind="compose") for entry in entries if entry.name in IN_COMPOSE),
        *(Planned(entry, kind="bare") for entry in entries if not entry.weakness or entry.service.optional_options),
    ]
    chosen = [each for each in planned if each.kind in kinds and not (each.needs_node and each.entry.is_local_only)]
    return sorted(chosen, key=lambda each: expected_minutes(each.entry, each.kind), reverse=True)


def expected_minutes(entry: Entry, kind: Kind = "routes") -> int:
    """Return a rough duration by which jobs are ordered. Weaknesses take time to confirm, and patches to check."""
    service = entry.service
    if kind == "bare":
        return 1 + 3 * len(service.dependencies)
    minutes = 1 + (4 + len(service.routes)) * len(service.dependencies)
    if is_fixed(entry):
        return minutes
    return 2 * minutes + (3 if kind == "routes" else 0)


def is_fixed(entry: Entry) -> bool:
    """Return whether a service is the fixed or advised version of another."""
    return any(other.twin == entry.name for other in CATALOGUE.values())


def _matches(name: str, group: str, patterns: Sequence[str]) -> bool:
    return not patterns or any(each == group or fnmatchcase(name, each) for each in patterns)
