"""The annotation with which a workload's owner permits writes. It never causes any."""

import re
from collections.abc import Iterable

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.routes import HttpRequest
from simian_army.core.util.errors import Refused
from simian_army.core.util.printed_commands import kubectl
from simian_army.platforms.kubernetes.objects.facts import at

WRITES = "simian-army/writes"
"""Its value lists methods and paths, such as ``POST /orders, PUT /cart``."""

_SEPARATOR = re.compile(r"\n|,(?=\s|$|[A-Za-z]+ )")
"""A path may itself contain a comma."""


def expect_permitted(workload: Json, kind: str, requests: Iterable[HttpRequest]) -> None:
    """Raise ``Refused`` unless the annotation of a ``deployment`` or ``rollout`` lists each write's method and path.

    The pod template's annotations do not count, because a running ReplicaSet would keep one that has been withdrawn.
    """
    text = str((at(workload, "metadata.annotations") or {}).get(WRITES, ""))
    entries = (HttpRequest.parse(each.strip()) for each in _SEPARATOR.split(text))
    listed = [f"{each.method} {each.target}" for each in entries if each.is_valid and each.is_write and not each.body]
    wanted = dict.fromkeys(f"{each.method} {each.path}" for each in requests if each.is_write)
    if missing := [each for each in wanted if each not in listed]:
        command = kubectl(
            "-n {} annotate --overwrite {} {} {}",
            at(workload, "metadata.namespace"),
            "rollouts.argoproj.io" if kind == "rollout" else kind,
            at(workload, "metadata.name"),
            f"{WRITES}={', '.join((*listed, *missing))}",
        )
        raise Refused(
            f"the annotation {WRITES} does not list {', '.join(missing)}. The tests would send many real writes; "
            f"to permit them, run `{command}`"
        )
