"""Say whose faults are real, for `simian check` and `simian run`."""

from simian_army.config.schema import Settings
from simian_army.core.plugins.discovery import CONFORMITY
from simian_army.core.util.text import join_first

NAMED = 5


def describe_mode(settings: Settings, *, is_dry_run: bool) -> str:
    """Return the fleet's mode, such as ``live for pods and for faults injected by hand; dry run for nodes``."""
    if is_dry_run:
        return "dry run, nothing is changed"
    monkeys = [monkey for monkey in settings.monkeys if monkey.use != CONFORMITY]
    live = join_first([monkey.name for monkey in monkeys if not monkey.dry_run], NAMED)
    dry = join_first([monkey.name for monkey in monkeys if monkey.dry_run], NAMED)
    real = f"live for {live} and for faults injected by hand" if live else "only faults injected by hand are real"
    return f"{real}; dry run for {dry}" if dry else real
