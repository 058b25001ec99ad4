"""The callers of a fault that acts on a Service's traffic, as the guards see them and the ledger records them."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from enum import StrEnum
from itertools import islice
from types import MappingProxyType

from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.entities import Target
from simian_army.core.model.targets import ObjectReference
from simian_army.core.util.text import counted, join_first
from simian_army.core.util.values import Value, replace

TRAFFIC_FAULTS = frozenset(
    {"service-latency", "dependency-latency", "route-fault", "network-partition", "service-outage"}
)
"""The built-in faults that declare ``affects_callers``. Readers of stored events know only a fault's name."""

CALLERS = "callers"
"""The key in ``Target.facts`` for the callers that were known when a fault on the target was checked."""

MOST_NAMED = 20
"""The most callers that one message names, so that it stays readable. The ledger records all of them."""

MAX_CONFIG_MAP_USERS = 3
"""A ConfigMap that more workloads use is probably a directory of addresses, of which each workload calls only a few."""

MAX_INDIRECT = 200
"""The most indirect callers that an event records, since nearly every workload depends on a central Service."""

HIDDEN_CALLER = "a caller outside the GameDay's namespace"


class EvidenceKind(StrEnum):
    """The kinds of evidence that a workload calls a Service, in order of precedence. Each gives it a veto."""

    ADDRESS = "address"  # a URL, host:port, a qualified name, or a variable that is named like a host
    INGRESS = "ingress"  # a host that an Ingress routes only to the Service
    DEPENDENCY = "dependency"  # declared in an annotation, or exercised by a resilience test
    SHARED = "shared"  # an address in a widely shared ConfigMap
    WORD = "word"  # the Service's name, which may mean something else
    INDIRECT = "indirect"  # it calls a caller, which gives it a veto only if the fault takes the whole Service away


class CallEvidence(Value):
    """Why a workload counts as a caller. ``place``, such as ``the variable REDIS_URL``, never includes a value."""

    kind: EvidenceKind = EvidenceKind.WORD
    place: str = "its configuration"

    @property
    def is_strong(self) -> bool:
        """True unless the evidence is only a bare word or a shared list of addresses."""
        return self.kind not in (EvidenceKind.WORD, EvidenceKind.SHARED)

    @property
    def restart_objection(self) -> str:
        """Why this evidence does not justify a restart; empty if it does."""
        remedy = "if it calls the Service, add the Service to its simian-army/dependencies annotation"
        match self.kind:
            case EvidenceKind.INGRESS:
                return f"{self.place} has the Service's Ingress host, so its connections end at the gateway"
            case EvidenceKind.SHARED:
                return f"the address is in {self.place}, which more than {MAX_CONFIG_MAP_USERS} workloads use; {remedy}"
            case EvidenceKind.WORD:
                return f"{self.place} mentions the Service, but not as an address to call; {remedy}"
        return ""


class Caller(Value, omit_defaults=True):
    """A workload that calls a Service which a fault affects.

    - ``spare``: the kubectl command with which its owners can stop the fault.
    - ``is_hidden``: it is outside the namespace of the GameDay object that started the fault, so no message names it.
    - ``evidence``: the strongest evidence that it calls the Service.
    """

    workload: ObjectReference
    owners: tuple[str, ...] = ()
    spare: str = ""
    is_hidden: bool = False
    evidence: CallEvidence = CallEvidence()

    @property
    def group(self) -> str:
        """The workload's full name, such as ``shop/Deployment/cart``."""
        return f"{self.workload.namespace}/{self.workload.kind}/{self.workload.name}"


class KnownCallers(Value):
    """A fault's callers, each with its running pods, or with the workload itself if it has none.

    - ``gaps`` describes anything that could not be read. If there are gaps, some callers may be missing.
    - ``unsearched`` describes the optional sources that were not searched, with the remedy.
    - ``indirect`` maps each indirect caller to the next workload on its path. They have a veto only as ``members``.
    - ``have_veto`` is True if the fault delays or breaks its callers' requests.
    - ``paths`` has the calls that test requests follow.
    """

    members: Mapping[Caller, Sequence[Target]] = MappingProxyType({})
    gaps: Sequence[str] = ()
    unsearched: Sequence[str] = ()
    indirect: Mapping[str, str] = MappingProxyType({})
    have_veto: bool = False
    paths: CallPaths = CallPaths()

    def targets(self, *, hidden: bool) -> list[Target]:
        """Return the members of either the hidden callers or the others."""
        return [member for caller, members in self.members.items() if caller.is_hidden == hidden for member in members]

    @property
    def explanations(self) -> tuple[str, ...]:
        """The warnings for `simian why`: each caller with its evidence, and the sources that were not searched."""
        callers = [f"{caller.group} ({caller.evidence.place})" for caller in self.members if not caller.is_hidden]
        listed = [f"the fault also affects these callers: {', '.join(callers)}"] if callers else []
        return (*listed, *self.unsearched)

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warning that names the callers before the injection; empty if there are none."""
        return (f"the fault also affects these callers: {name_callers(self.members)}",) if self.members else ()


def strongest(evidence: Iterable[CallEvidence]) -> CallEvidence:
    """Return the evidence that takes precedence."""
    order = list(EvidenceKind)
    return min(evidence, key=lambda candidate: order.index(candidate.kind))


def nearest_callers(indirect: Mapping[str, str]) -> dict[str, str]:
    """Return the indirect callers to record. ``indirect`` lists the nearest first, so their paths stay complete."""
    return dict(islice(indirect.items(), MAX_INDIRECT))


def name_callers(callers: Collection[Caller]) -> str:
    """Return a list of callers for a message. Hidden callers are only counted."""
    names = [caller.group for caller in callers if not caller.is_hidden]
    hidden = len(callers) - len(names)
    elsewhere = f"{counted(hidden, 'workload')} outside the GameDay's namespace" if hidden else ""
    return ", and ".join(filter(None, (join_first(names, MOST_NAMED), elsewhere)))


def with_callers(target: Target, callers: Collection[Caller]) -> Target:
    """Return a copy of a fault's target that lists the fault's callers."""
    return replace(target, facts={**target.facts, CALLERS: tuple(callers)}) if callers else target


def may_name(workload: str, only_in: str) -> bool:
    """Return True if a run may name a workload. A run with ``only_in`` reveals nothing outside that namespace."""
    return only_in in ("", workload.partition("/")[0])


def callers_of(target: Target) -> tuple[Caller, ...]:
    """Return the callers that ``with_callers`` added to a target."""
    return tuple(target.facts.get(CALLERS, ()))
