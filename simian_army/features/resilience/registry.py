"""The lists of all checks and failures, from which tests, tables, exemptions and the manual are derived."""

from collections.abc import Mapping
from functools import cache
from importlib import import_module
from pkgutil import iter_modules
from types import ModuleType
from typing import TYPE_CHECKING, Any

from simian_army.core.model.resilience.model import Weakness
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.features.resilience import checks, failures
from simian_army.features.resilience.verdicts.advice import Advice

if TYPE_CHECKING:
    from simian_army.features.resilience.procedures.failure import Failure
    from simian_army.features.resilience.verdicts.check import Check


@cache
def all_checks() -> Mapping[str, Check[Any]]:
    """Return the ``CHECK`` of each module in ``checks/``, by ID, in the order in which they are reported."""
    test_order = (STARTUP, SHUTDOWN, DEPENDENCY)
    unordered = [module.CHECK for module in _modules_of(checks)]
    ordered = sorted(unordered, key=lambda check: (test_order.index(check.test), check.order))
    return {check.id: check for check in ordered}


def advice_of(weakness: Weakness) -> Advice:
    """Return a weakness's advice, with its settings as a list if this version knows them."""
    check = all_checks().get(weakness.id)
    return check.split_advice(weakness.advice) if check else Advice(weakness.advice)


def checks_of(test: str, *, is_worker: bool = False) -> list[Check[Any]]:
    """Return the checks of one test, for a service that gets requests or for a queue worker."""
    return [check for check in all_checks().values() if check.test == test and check.is_for_workers == is_worker]


@cache
def all_failures() -> Mapping[str, Failure]:
    """Return the ``FAILURE`` of each module in ``failures/``, by name, in the order in which they are tried."""
    unordered = [module.FAILURE for module in _modules_of(failures)]
    ordered = sorted(unordered, key=lambda failure: failure.order)
    return {failure.name: failure for failure in ordered}


def per_route_failures() -> set[str]:
    """Return the names of the failures that have a separate experiment for each route."""
    return {name for name, failure in all_failures().items() if failure.is_per_route}


def _modules_of(package: ModuleType) -> list[ModuleType]:
    return [import_module(f"{package.__name__}.{module.name}") for module in iter_modules(package.__path__)]
