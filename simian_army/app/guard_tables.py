"""Tables of the built-in guards, derived from their ``GuardOptions``, for code that knows only a guard's name."""

from collections.abc import Mapping

from simian_army.agent.announcements import AnnouncementGuard
from simian_army.app.guards import BUILT_IN
from simian_army.core.plugins.protocols import Guard
from simian_army.engine.decisions.guard_options import GuardOptions
from simian_army.forecast.selection_checks import DryRunCheck, EmptyModeCheck, PaceCheck
from simian_army.forecast.simulation import HeldTargetGuard
from simian_army.results.fleet.summary_codes import STEP_TEXTS

STEPS: tuple[type[Guard], ...] = (AnnouncementGuard, PaceCheck, EmptyModeCheck, HeldTargetGuard, DryRunCheck)
"""Checks that are built into the engine. They are listed with the guards because their names appear in denials."""

LISTED_GUARDS = (*BUILT_IN, *STEPS)

GUARD_OPTIONS: Mapping[str, GuardOptions] = {str(guard.name): GuardOptions.of(guard) for guard in LISTED_GUARDS}
"""Each guard's class attributes. Only an instance has the options that depend on the configuration."""

GUARD_TEXTS: Mapping[str, str] = {**STEP_TEXTS, **{name: each.tenant_text for name, each in GUARD_OPTIONS.items()}}
"""The text that tenants read about a denial, by the name of the guard or step."""
