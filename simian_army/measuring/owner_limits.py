"""Read what a workload's owner accepts on its routes: how slow a response may be, and how long requests may fail."""

from datetime import timedelta

from simian_army.core.model.entities import Json
from simian_army.core.model.measure_options import REQUEST_TIMEOUT
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS, at

TIMEOUT = "simian-army/timeout"
TOLERANCE = "simian-army/tolerance"

DEFAULT_TIMEOUT = REQUEST_TIMEOUT


class OwnerLimits(Value):
    """The values of a workload's annotations, in seconds; None if an annotation is missing or invalid.

    - ``may_relax``: the platform team has set ``safety.max_tolerance``. Otherwise, the usual rules must hold as well.
    - ``invalid``: describes each annotation that is ignored.
    - ``capped``: the keys of the annotations whose values were lowered to that maximum.
    """

    timeout: float | None = None
    tolerance: float | None = None
    may_relax: bool = False
    invalid: tuple[str, ...] = ()
    capped: tuple[str, ...] = ()

    @property
    def replaces_outage_rules(self) -> bool:
        """True if the tolerance alone judges failed requests, in place of allowances and the usual rules."""
        return self.may_relax and self.tolerance is not None

    def applied_to(self, usual_timeout: float) -> OwnerLimits:
        """Return the limits without a timeout that is longer than the usual one, unless that is allowed."""
        is_ignored = not self.may_relax and (self.timeout or 0) >= usual_timeout
        return replace(self, timeout=None) if is_ignored else self


NO_LIMITS = OwnerLimits()


def limits_of_workload(workload: Json, maximum: timedelta | None) -> OwnerLimits:
    """Return the limits of a Kubernetes object, such as a Deployment."""
    pod_annotations = at(workload, f"spec.template.{ANNOTATIONS}") or {}
    return read_owner_limits(at(workload, ANNOTATIONS) or {}, pod_annotations, maximum)


def read_owner_limits(workload_annotations: Json, pod_annotations: Json, maximum: timedelta | None) -> OwnerLimits:
    """Return the limits in the annotations of a workload, or else of its pod template.

    ``maximum`` is ``safety.max_tolerance``.
    """
    annotations = {**pod_annotations, **workload_annotations}
    values = dict[str, float]()
    invalid = list[str]()
    capped = list[str]()
    for key in (TIMEOUT, TOLERANCE):
        if key not in annotations:
            continue
        seconds = _parse_seconds(str(annotations[key]))
        if seconds is None or (key == TIMEOUT and not seconds):
            invalid.append(f"the annotation {key} must be a duration such as 10s, not {quoted(annotations[key])}")
        elif maximum is not None and seconds > maximum.total_seconds():
            values[key] = maximum.total_seconds()
            capped.append(key)
        else:
            values[key] = seconds
    return OwnerLimits(values.get(TIMEOUT), values.get(TOLERANCE), maximum is not None, tuple(invalid), tuple(capped))


def _parse_seconds(text: str) -> float | None:
    try:
        return parse_duration(text).total_seconds()
    except ValueError:
        return None
