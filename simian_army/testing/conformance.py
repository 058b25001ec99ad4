"""Generate a pytest or unittest class that checks a fault kind against the ``FaultKind`` contract."""

import unittest
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from simian_army.core.model.entities import NOTHING, Json
from simian_army.core.plugins.protocols import missing_members
from simian_army.core.util.values import PublicValue
from simian_army.testing.checks import concurrent_changes, crashes, declarations, effects, lost_mark, places
from simian_army.testing.lifecycle import FaultHarness
from simian_army.testing.world import Opens, World


@dataclass(frozen=True, slots=True)
class ConformanceCheck:
    """One requirement of the ``FaultKind`` contract.

    If ``held`` is true, the check applies only to reversible kinds. If ``many`` is true, it applies only to kinds that
    have ``revert_all``. If ``isolated`` is true, the check may leave a fault behind, so the next check gets a new test
    platform.
    """

    name: str
    run: Callable[[FaultHarness], None]
    held: bool = False
    many: bool = False
    isolated: bool = False

    def fits(self, make: Any) -> bool:
        """Return whether this check applies to a fault kind.

        ``make`` is the fault kind's class.
        """
        if self.many and not hasattr(make, "revert_all"):
            return False
        return not self.held or bool(make.reversible)


CHECKS = (
    ConformanceCheck("docstring", declarations.check_docstring),
    ConformanceCheck("json", declarations.check_json),
    ConformanceCheck("permissions", declarations.check_permissions),
    ConformanceCheck("prepare", effects.check_prepare),
    ConformanceCheck("write_ahead", effects.check_write_ahead, held=True),
    ConformanceCheck("restores", effects.check_restores, held=True),
    ConformanceCheck("effect", effects.check_effect),
    ConformanceCheck("inject_twice", effects.check_inject_twice),
    ConformanceCheck("revert_twice", effects.check_revert_twice),
    ConformanceCheck("revert_without_inject", effects.check_revert_without_inject),
    ConformanceCheck("revert_many", effects.check_revert_many, held=True, many=True),
    ConformanceCheck("changed_meanwhile", concurrent_changes.check_changed_meanwhile, held=True),
    ConformanceCheck("gone_meanwhile", concurrent_changes.check_gone_meanwhile),
    ConformanceCheck("mark_forged", concurrent_changes.check_mark_forged, held=True),
    ConformanceCheck("mark_lost", lost_mark.check_mark_lost, held=True, isolated=True),
    ConformanceCheck("crash_points", crashes.check_crash_points),
    ConformanceCheck("other_place", places.check_other_place, held=True),
    ConformanceCheck("timeouts", crashes.check_timeouts),
)
"""All conformance checks, in the order of a fault's lifecycle.

Plug-in authors read the docstrings of the check functions with ``help()`` on their test class.
"""


class FaultCase(PublicValue):
    """One test case for a fault: its parameters and, if it supports several kinds of target, the kind to use."""

    params: Json = NOTHING
    target_kind: str = ""


def conformance(
    make: Any,
    world: Opens,
    *ways: FaultCase,
    without: Mapping[str, str] = NOTHING,
) -> type[Suite]:
    """Return a test class with one test for each check that applies to a fault kind.

    ``make`` is the fault kind's class.

    Assign the returned class to a name in a test module, as in ``TestMyFault = conformance(MyFault, KubernetesWorld)``,
    so that pytest or unittest discovers it.

    ``ways`` lists the test cases. The ``effect`` and ``permissions`` checks use all of them, and the other checks use
    only the first. To skip checks, map their names to a reason in ``without``.

    Raises:
        ValueError: ``make`` lacks an attribute or method of ``simian_army.FaultKind``, or ``without`` contains an
            unknown name or an empty reason.
    """
    missing = missing_members(make)
    if missing:
        raise ValueError(f"{make.__name__} lacks {', '.join(missing)}: see simian_army.FaultKind")
    names = [check.name for check in CHECKS if check.fits(make)]
    wrong = [name for name, reason in without.items() if name not in names or not reason]
    if wrong:
        raise ValueError(
            f"invalid entries in `without`: {', '.join(wrong)}. Each entry must map the name of a check "
            f"to a reason for skipping it (checks for this fault: {', '.join(names)})"
        )
    asked = tuple(name for name in names if name not in without)
    attributes = {
        "__doc__": f"Conformance checks for {make.__name__}.",
        "fault": make,
        "opens": staticmethod(world),
        "ways": ways or (FaultCase(),),
        "without": dict(without),
        "asked": asked,
    }
    tests = {f"test_{check.name}": _test_method(check) for check in CHECKS if check.name in asked}
    return type(f"Conformance of {make.__name__}", (Suite,), {**attributes, **tests})


class Suite(unittest.TestCase):
    """The base class of the test classes that ``conformance`` returns.

    ``fault`` is the fault kind, and ``opens`` creates its test platform. ``asked`` lists the checks that run, and
    ``without`` maps each skipped check to the reason for skipping it.
    """

    fault: ClassVar[Any]
    opens: ClassVar[Opens]
    ways: ClassVar[Sequence[FaultCase]]
    without: ClassVar[Mapping[str, str]]
    asked: ClassVar[tuple[str, ...]]
    _world: ClassVar[World | None] = None

    @classmethod
    def tearDownClass(cls) -> None:
        """Shut down the test platform that the checks share."""
        world = cls._world
        cls._world = None
        if world is not None:
            world.close()

    @classmethod
    def live(cls, check: ConformanceCheck) -> None:
        """Run one check. The checks share a test platform, which is replaced after a failure."""
        if cls._world is None:
            cls._world = cls.opens()
        first, *others = cls.ways
        other_harnesses = [FaultHarness(cls.fault, cls._world, case.params, case.target_kind) for case in others]
        harness = FaultHarness(cls.fault, cls._world, first.params, first.target_kind, others=other_harnesses)
        try:
            check.run(harness)
            for used in (harness, *other_harnesses):
                used.clear()
        except BaseException:  # any interruption, even SystemExit, leaves the world dirty
            cls.tearDownClass()
            raise
        if check.isolated:
            cls.tearDownClass()


def _test_method(check: ConformanceCheck) -> Callable[[Suite], None]:
    def test(self: Suite) -> None:
        self.live(check)

    test.__doc__ = check.run.__doc__
    return test
