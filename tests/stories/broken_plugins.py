"""Third-party plug-ins with typical bugs, which ``test_plugins.py`` installs."""

import sys
import threading
from typing import TYPE_CHECKING, Any

from simian_army import annotation_key
from simian_army.core.model.entities import Decision
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.pod_delete import PodDelete
from simian_army.faults.kubernetes.pod_evict import PodEvict
from simian_army.monkeys.chaos import ChaosMonkey

if TYPE_CHECKING:
    from collections.abc import Sequence

release = threading.Event()
"""Whatever hangs waits for this."""


class Allows:
    """A correct guard. ``calls`` counts how often it was asked."""

    name = "budget"  # a name of ours: it still answers under the name from the configuration
    early = False
    calls = 0

    def __call__(self, scene: Scene) -> Any:
        type(self).calls += 1
        return Decision(self.name, allowed=True, reason="always")


class EndsHeldFaults(Allows):
    """Allows a fault, and denies it while it is held."""

    while_held = True

    def __call__(self, scene: Scene) -> Any:
        return Decision(self.name, allowed=not scene.held, reason="it is held")


class DeniesWhenRecorded(Allows):
    """Denies a fault when it is asked again while the fault is recorded."""

    when_recorded = True

    def __call__(self, scene: Scene) -> Any:
        type(self).calls += 1
        return Decision(self.name, allowed=self.calls == 1, reason="another one was quicker")


class Raises(Allows):
    def __call__(self, scene: Scene) -> Any:
        raise ZeroDivisionError("1 / 0")


class Exits(Allows):
    def __call__(self, scene: Scene) -> Any:
        sys.exit(0)


class Hangs(Allows):
    def __call__(self, scene: Scene) -> Any:
        release.wait()
        return super().__call__(scene)


class ReturnsTrue(Allows):
    def __call__(self, scene: Scene) -> Any:
        return True


class ReturnsOne(Allows):
    """As numpy's booleans do: 1 is equal to True, and is not True."""

    def __call__(self, scene: Scene) -> Any:
        return Decision(self.name, allowed=1, reason="all is well")  # type: ignore[arg-type]


class GivesNoReason(Allows):
    def __call__(self, scene: Scene) -> Any:
        return Decision(self.name, allowed=True, reason=None)  # type: ignore[arg-type]


class RaisesWhatCannotBePrinted(Allows):
    def __call__(self, scene: Scene) -> Any:
        class Unprintable(Exception):
            def __str__(self) -> str:
                raise RuntimeError

        raise Unprintable


class CannotBeCreated(Allows):
    def __init__(self) -> None:
        raise ValueError("not today")


class HangsWhenCreated(Allows):
    def __init__(self) -> None:
        release.wait()


class IsEarlyAtTimes(Allows):
    early = "sometimes"  # type: ignore[assignment]


class LooksBackToNoTime(Allows):
    def looks_back_to(self, now: object) -> Any:
        return "yesterday"


class ExitingFault(PodDelete):
    def __init__(self, port: object) -> None:
        sys.exit(0)


class HangingFault(PodDelete):
    def __init__(self, port: object) -> None:
        release.wait()


class IncompleteFault:
    name = "theirs"
    platform = "kubernetes"
    target_kind = "pod"


class FaultPosingAsTest(PodEvict):
    name = "theirs"
    is_test = True


class MonkeyPosingAsTest(ChaosMonkey):
    runs_tests = True

    def propose(self, candidates, rng):
        return (replace(fault, is_test=True) for fault in super().propose(candidates, rng))


class SparesGold:
    """Reads an annotation of a pod's owners."""

    name = "spares-gold"

    def __init__(self, declared: object) -> None:
        self.annotations = declared

    def __call__(self, scene: Scene) -> Decision:
        tiers = [(level.labels or {}).get(annotation_key("example.com/tier")) for level in scene.fault.target.levels]
        return Decision(self.name, allowed="gold" not in tiers, reason=f"tiers: {tiers}")


class HasTypeOnlyAnnotation(Allows):
    """A correct guard."""

    def __init__(self, days: Sequence[int] = (25,)) -> None:
        self.days = days


class _Opaque(type):
    @property
    def __signature__(cls) -> Any:
        raise RuntimeError("no signature")


class CannotBeInspected(Allows, metaclass=_Opaque):
    pass


class ExitsWhenCreated:
    def __init__(self) -> None:
        sys.exit(0)


class MonkeyWithoutNeeds(ChaosMonkey):
    def __init__(self) -> None:
        super().__init__("pod-evict")
        self.needs = None


class FaultWithWrongOptions(PodDelete):
    other_target_kinds = 5
