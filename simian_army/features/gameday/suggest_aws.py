"""Look up AWS resources by name, and suggest game day steps for them."""

from collections.abc import Iterator, Sequence
from datetime import timedelta

from simian_army.agent.game_day_steps import Step
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.targets import NamedScope, find_by_name, group_label, group_names, is_called, resolve
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.errors import UsageError
from simian_army.features.gameday.suggested_steps import HOLD, SuggestedStep, find_readable
from simian_army.platforms.aws.fis.template import DEFINITION, KIND, Template

KINDS = ("load-balancer", "asg", "eks-cluster", "task", "instance", "database", "cache", KIND)
"""The kinds of AWS resource to search for by name.

The order matters: if several matching resources support zonal shifts, a shift is suggested only for the first.
"""

ZONE_HOLD = timedelta(minutes=15)
"""The duration of a zonal shift.

The shift must outlast clients' open connections and cached addresses, which can persist for minutes.
"""

FIS_NEEDS = timedelta(minutes=1)
"""Extra time for an AWS FIS experiment's actions to start and finish."""


def find_called(platform: Platform, name: str) -> list[Target]:
    """Return the targets whose own name or group name matches ``name``, at most one of each kind.

    Raises:
        UsageError: no target has the name, or the name is ambiguous.
    """
    selectors = (Selector(kind, facts=(DEFINITION,) if kind == KIND else ()) for kind in KINDS)
    everything = [target for selector in selectors for target in find_readable(platform, selector)]
    called = [target for target in everything if is_called(name, target)]
    if not called or len({target.scope for target in called}) > 1:
        named = resolve(name, called or everything, "this command")  # raises an error that lists the alternatives
        if isinstance(named, NamedScope):
            raise UsageError(f"{named.scope} contains several targets: specify one of them")
        return [named]
    by_kind = ([target for target in called if target.kind == kind] for kind in KINDS)
    # all members of a group may have the same Name tag
    return [some[0] if len(set(map(group_label, some))) == 1 else find_by_name(name, some) for some in by_kind if some]


def possible_steps(called: Sequence[Target]) -> list[SuggestedStep]:
    """Suggest one game day step for each fault kind that applies to the AWS resources in ``called``.

    The least disruptive steps come first.
    """
    by_fault: dict[str, SuggestedStep] = {}
    for target in called:
        for step, reason in _steps(target):
            by_fault.setdefault(step.fault, SuggestedStep(step, reason))
    order = ("task-stop", "instance-stop", "instance-terminate", "db-failover", "zone-shift", "fis")
    return [by_fault[fault] for fault in order if fault in by_fault]


def _steps(target: Target) -> Iterator[tuple[Step, str]]:
    named = str(target)
    if target.kind == "task":
        step = Step(name="A task stops", fault="task-stop", target=_any_member(target))
        yield step, "ECS stops tasks during every deployment, and when AWS retires the underlying infrastructure."
    elif target.kind == "instance" and "/AutoScalingGroup/" in target.group:
        step = Step(name="An instance is lost", fault="instance-terminate", target=_any_member(target))
        yield (
            step,
            "Any instance can fail. The others should carry the load until the Auto Scaling group replaces it.",
        )
    elif target.kind == "instance":
        step = Step(name="An instance is stopped", fault="instance-stop", target=named, hold=HOLD)
        yield (
            step,
            (
                "This instance is not in an Auto Scaling group, so it must recover from a restart without "
                "manual intervention."
            ),
        )
    elif target.kind in ("database", "cache"):
        step = Step(name=f"The {target.kind} fails over", fault="db-failover", target=named)
        yield step, "AWS maintenance can cause a failover. Clients should reconnect to the new primary automatically."
    elif target.kind == KIND:
        step = Step(name="The experiment runs", fault="fis", target=named, hold=_length(target) + FIS_NEEDS)
        yield step, "This step runs the actions that are defined in your AWS FIS experiment template."
    else:
        step = Step(name="Traffic shifts away from a zone", fault="zone-shift", target=named, hold=ZONE_HOLD)
        yield step, "The other zones should take over the load, just as in a real zone outage."


def _any_member(target: Target) -> str:
    """Return the name by which a step should refer to this target: its group's name, or its own if it has no group.

    The group is preferred because a single instance or task may be replaced before the game day runs.
    """
    return group_names(target)[1] if target.group else str(target)


def _length(template: Target) -> timedelta:
    try:
        return Template.read(template.facts[DEFINITION]).length
    except ValueError:  # the guards report an invalid template
        return HOLD
