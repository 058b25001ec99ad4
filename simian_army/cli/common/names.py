"""Shorten the workload names in details and advice, just before they are printed."""

import re

from simian_army.core.util.printed_commands import SHELL_COMMANDS
from simian_army.results.base.phrases import workload_names

_WORKLOAD = re.compile(r"(?<![\w/:.-])[a-z0-9-]+/[A-Z][A-Za-z]+/[\w.-]*\w")
_COMMAND = re.compile(rf"`[^`]*`|\b(?:{'|'.join(SHELL_COMMANDS)}) .*")


def with_short_names(text: str) -> str:
    """Return the text with ``shop/web`` for ``shop/Deployment/web``, except in commands or if two names would clash."""
    names = workload_names(_WORKLOAD.findall(text))
    return re.sub(f"{_COMMAND.pattern}|{_WORKLOAD.pattern}", lambda found: names.get(found[0], found[0]), text)
