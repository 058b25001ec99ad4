"""The annotations with which an owner asks node autoscalers not to evict a pod."""

from collections.abc import Mapping

from simian_army.core.model.targets import annotation_key
from simian_army.core.util.text import maybe_quoted

DO_NOT_DISRUPT = "karpenter.sh/do-not-disrupt"
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"


def find_do_not_disrupt(labels: Mapping[str, str]) -> str:
    """Return the annotation that forbids evictions as ``KEY=VALUE``, or an empty string if there is none.

    ``labels`` are those of a ``Target`` or a ``Level``, which include these annotations.
    """
    # Karpenter also accepts a duration. It counts even after it has passed, so that consent does not depend on age.
    value = labels.get(annotation_key(DO_NOT_DISRUPT), "false")
    if value != "false":
        return f"{DO_NOT_DISRUPT}={maybe_quoted(value)}"
    if labels.get(annotation_key(SAFE_TO_EVICT)) == "false":
        return f"{SAFE_TO_EVICT}=false"
    return ""
