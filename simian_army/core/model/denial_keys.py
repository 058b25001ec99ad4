"""Look up the configuration key behind a guard's denial, so that messages can point the user to it."""

import re

from simian_army.core.model.entities import Decision
from simian_army.core.model.reasons import Code

_LIMIT = re.compile(r"\((?P<monkey>[^\s():]+: )?(?P<name>\w+)\)")
"""A limit's name in a reason, such as ``(cooldown)``, or ``(pods: cooldown)`` if it is a monkey's."""


def key_of(decision: Decision) -> str:
    """Return the configuration keys that caused a denial, separated by commas, or an empty string if there are none."""
    if decision.allowed:
        return ""
    fix_key = decision.fix.key if decision.fix and decision.fix.key.startswith(("safety.", "platforms.")) else ""
    return decision.key or fix_key or decision.setting


def explain(decision: Decision) -> str:
    """Return a decision's reason. Append the key that caused a denial, unless the workload only has to settle."""
    keys = key_of(decision)
    return with_key(decision.reason, keys) if keys and decision.code is not Code.UNSETTLED else decision.reason


def with_key(reason: str, keys: str) -> str:
    """Add a denial's configuration keys to its reason, each once. A key replaces a limit's name in parentheses."""
    missing = []
    for key in keys.split(", "):
        limit = (key.startswith("monkeys[]"), key.rpartition(".")[2])
        for found in _LIMIT.finditer(reason):
            if (bool(found["monkey"]), found["name"]) == limit:
                reason = reason.replace(found[0], f"(see {key})")
        if key not in reason:
            missing.append(key)
    return f"{reason} (see {', '.join(missing)})" if missing else reason
