"""Optional methods of monkeys and platforms, and their defaults.

For the optional attributes of fault kinds and guards, see ``fault_options.py`` and ``guard_options.py``.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Protocol, Self, cast, runtime_checkable

from simian_army.core.evidence.cloud_problems import CloudProblems
from simian_army.core.model.entities import Health, Needs, Pace, Selector, Target


@runtime_checkable
class PacesGroups(Protocol):
    """A monkey that lets each group of targets set its own fault frequency.

    Such a monkey's faults are selected separately for each group.
    """

    def pace(self, members: Sequence[Target]) -> Pace | str | None:
        """Return how often the group made up of these targets should be selected.

        If the group is excluded from faults, return the reason as a string. Return None if no frequency is configured.
        """
        ...


@runtime_checkable
class HasDefaultFaults(Protocol):
    """A monkey class that declares a default fault for each platform.

    All of the monkey's parameters except ``fault`` and ``mode`` are passed on to the fault.
    """

    default_faults: Mapping[str, str]


@runtime_checkable
class NeedsByPlatform(Protocol):
    """A read-only monkey that reads different target kinds on each platform."""

    def needs_on(self, platform: str) -> Needs:
        """Return the monkey's data requirements for a platform.

        ``Needs.kinds`` is empty if the monkey reads nothing from that platform.
        """
        ...


@runtime_checkable
class HasOptionalKinds(Protocol):
    """A read-only monkey that may inspect extra resource kinds, depending on which faults are configured."""

    def optional_kinds(self, platform: str, affected: Collection[str]) -> tuple[str, ...]:
        """Return the extra resource kinds to inspect on ``platform``.

        ``affected`` lists the resource kinds that the fleet injects faults into.

        The extra kinds are optional: any that cannot be read are skipped.
        """
        ...


@runtime_checkable
class Surveys(Protocol):
    """A platform that can fetch the health of many groups in one batch."""

    def survey(self, targets: Sequence[Target], *, floors: bool = True) -> Mapping[str, Health]:
        """Return the health of the targets' groups, keyed by group. If ``floors`` is True, include their minimum sizes.

        Raises:
            PlatformError: the platform could not be read.
        """
        ...


@runtime_checkable
class ReadsForCheck(Protocol):
    """A platform that can prefetch and cache the objects that the guards need in order to check a target."""

    def for_check(self, target: Target) -> Self:
        """Return a view of the platform to use while the guards check this target.

        The view may cache the objects that it reads, so do not reuse it for a later check.
        """
        ...


@runtime_checkable
class HasParts(Protocol):
    """A platform whose parts (namespaces, regions or servers) can fail independently."""

    def parts(self, selector: Selector) -> Sequence[Selector]:
        """Split ``selector`` by namespace, region or server. Together, the parts match the same targets."""
        ...


@runtime_checkable
class ReportsProblems(Protocol):
    """A platform without pods that reports why its workloads crash, or fail to replace a member."""

    def problems(self, workload: str, since: float, *, is_late: bool) -> CloudProblems | None:
        """Return a workload's problems after the Unix time ``since``; None if the platform reports none for its kind.

        Raises:
            PlatformError: the platform could not be read.
        """
        ...


type Parts = Callable[[Selector], Sequence[Selector]]
type GroupPace = Callable[[Sequence[Target]], Pace | str | None]


class Survey(Protocol):
    """A function that reads the health of many groups in one call. See ``Surveys.survey``."""

    def __call__(self, targets: Sequence[Target], *, floors: bool = True) -> Mapping[str, Health]: ...


def default_fault_of(monkey_class: object, platform: str) -> str:
    """Return the name of a monkey class's default fault on a platform, or an empty string if it declares none."""
    return monkey_class.default_faults.get(platform, "") if isinstance(monkey_class, HasDefaultFaults) else ""


class _HasNeeds(Protocol):
    @property
    def needs(self) -> Needs: ...


def needs_of(monkey: _HasNeeds, platform: str) -> Needs:
    """Return the faults, targets and data that a monkey needs on this platform."""
    return monkey.needs_on(platform) if isinstance(monkey, NeedsByPlatform) else monkey.needs


def rule_names_of(monkey: object) -> Collection[str]:
    """Return the names of a read-only monkey's rules, if it declares them."""
    return getattr(monkey, "rule_names", ())


def is_skipped_by(monkey: object, target: Target) -> bool:
    """Return whether a read-only monkey declares that it does not check this target."""
    return hasattr(monkey, "skips") and monkey.skips(target)


def optional_kinds_of(monkey: object, platform: str, affected: Collection[str]) -> tuple[str, ...]:
    """Return any extra kinds of resource that a read-only monkey needs to inspect.

    ``affected`` lists the resource kinds that the fleet injects faults into. Some checks run only if a particular
    resource kind is in this list.
    """
    return monkey.optional_kinds(platform, affected) if isinstance(monkey, HasOptionalKinds) else ()


def group_pace_of(monkey: object) -> GroupPace:
    """Return the monkey's ``pace`` method, which determines how often a group of targets is selected.

    If the monkey has no such method, return a function that always returns None.
    """
    return monkey.pace if isinstance(monkey, PacesGroups) else lambda _members: None


class _HasHealth(Protocol):
    def health(self, target: Target, *, floors: bool = False) -> Health: ...


def parts_of(platform: object) -> Parts:
    """Return the platform's ``parts`` method, which splits a target selector by namespace, region or server.

    If the platform has no such method, return a function that treats the whole selector as a single part.
    """
    return platform.parts if isinstance(platform, HasParts) else lambda selector: (selector,)


def survey_of(platform: object) -> Survey:
    """Return the platform's ``survey`` method, which reads the health of many groups in one call.

    If the platform has no such method, return a function that reads the groups one at a time.
    """
    if isinstance(platform, Surveys):
        return platform.survey

    def one_by_one(targets: Sequence[Target], *, floors: bool = True) -> Mapping[str, Health]:
        return {target.group: cast(_HasHealth, platform).health(target, floors=floors) for target in targets}

    return one_by_one
