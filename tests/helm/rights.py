"""Compare the chart's RBAC rules with those of `simian rbac`."""

from typing import Any

from simian_army.core.plugins.discovery import installed
from tests.helm.chart import FULL, WHO, Helm, config_of, granted, offered

FAULTS = sorted(name for name, one in installed("fault").items() if getattr(one.make, "platform", "") == "kubernetes")
OPENING = ("container-kill", "exec")


def same(helm: Helm, said: dict[str, Any], **more: Any) -> dict[str, set[Any]]:
    """What the chart grants to each, once it was compared."""
    made = helm.template(said)
    ours = offered(config_of(made, helm.folder), **more)
    theirs = {w: granted(made, f"{FULL}-{w}") for w in WHO}
    for who in WHO:
        assert theirs[who] == ours[who], who
        assert ours[who] or who != "agent"
    assert not [atom for atoms in theirs.values() for atom in atoms if "*" in "".join(atom)]
    return theirs
