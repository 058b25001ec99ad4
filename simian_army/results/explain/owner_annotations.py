"""Read the annotations in which an owner names a failure's cause, and build the command that sets them."""

import hashlib
from collections.abc import Iterable, Iterator, Sequence

from simian_army.core.model.entities import Level, Target
from simian_army.core.model.owner_retests import ANALYSED, PLACEHOLDER, RETEST
from simian_army.core.model.targets import annotation_key, parse_group
from simian_army.core.util.printed_commands import is_kind, kubectl
from simian_army.core.util.text import one_line
from simian_army.core.util.values import Value

BENEATH = ("deployment", "statefulset", "daemonset")
"""The kinds whose annotations also count for the top-level object that owns them."""

NEVER = ("replicaset", "pod")
"""The kinds whose annotations never count. They are copied from elsewhere, and outlive their source."""

LONGEST_CAUSE = 500
"""The most characters of a cause that are recorded. Any editor can write one, and the ledger is permanent."""


class OwnerAnnotation(Value):
    """The untrusted ``value`` of the annotation ``key`` on a workload."""

    workload: str
    key: str
    value: str

    @property
    def run(self) -> str:
        """The run that the value names."""
        return self.value.partition(":")[0].strip()

    @property
    def cause(self) -> str:
        """The cause, as one printable line; empty if the value has none."""
        return one_line(self.value.partition(":")[2], LONGEST_CAUSE)

    @property
    def digest(self) -> str:
        """Identifies the value, including any part of it that ``cause`` omits."""
        return hashlib.sha256(repr((self.workload, self.key, self.value)).encode()).hexdigest()[:32]


def find_annotations(targets: Iterable[Target]) -> Sequence[OwnerAnnotation]:
    """Return the annotations that count for the workloads of these Kubernetes objects, such as pods."""
    found = dict[OwnerAnnotation, None]()
    for target in targets:
        for level in _levels_that_count(target):
            for key in (ANALYSED, RETEST):
                value = (level.labels or {}).get(annotation_key(key))
                if value is not None:
                    found[OwnerAnnotation(target.group, key, value)] = None
    return list(found)


def can_be_annotated(workload: str) -> bool:
    """Return True for a Kubernetes object that can carry the annotations, such as ``shop/Deployment/web``."""
    match workload.split("/"):
        case [namespace, kind, _]:
            return bool(namespace) and is_kind(kind) and kind[0].isupper() and kind.lower() not in NEVER
    return False


def annotate_command(workload: str, run: str, cause: str = PLACEHOLDER, annotation: str = RETEST) -> str:
    """Return the kubectl command that records the cause of a workload's failure; empty if it cannot be annotated."""
    if not can_be_annotated(workload):
        return ""
    target = parse_group(workload)
    template = f"-n {{}} annotate {{}} {{}} --overwrite {annotation}={{}}"
    return kubectl(template, target.scope, target.kind, target.name, f"{run}: {cause}")


def _levels_that_count(target: Target) -> Iterator[Level]:
    """Yield an object and its owners. A pod template counts like its object, since many charts annotate only that."""
    own = Level(target.kind, target.name, target.labels)
    for level in (own, *target.levels):
        if _counts_on(own if level.kind == "PodTemplate" else level, target.group):
            yield level


def _counts_on(level: Level, workload: str) -> bool:
    top = parse_group(workload)
    kind = level.kind.lower()
    return can_be_annotated(workload) and (kind in BENEATH or (kind, level.name) == (top.kind, top.name))
