"""Turn a guard's suggested fix into a command or a configuration setting that the user can copy."""

from collections.abc import Sequence

from simian_army.core.events.payloads.runs import SEE_REASON
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.fixes import agree_on_members
from simian_army.core.model.targets import OPT_OUT, OWNER, group_names, workloads_in
from simian_army.core.util.printed_commands import is_kind, kubectl, simian
from simian_army.core.util.text import maybe_quoted
from simian_army.core.util.values import Value, replace
from simian_army.engine.decisions.aws_tags import tag_command

PROXY_OPT_IN = "platforms.toxiproxy.opt_in"


class Change(Value):
    """A suggested fix for a denied fault.

    ``guard`` names the guard that denied the fault, ``reason`` explains the denial, and ``change`` describes the fix.
    """

    guard: str
    reason: str
    change: str


class CommandBuilder(Value):
    """Builds the commands and settings that opt a target in or out.

    ``proxies`` is the current list of patterns in ``platforms.toxiproxy.opt_in``. The builder needs that list to
    suggest an exact new value for the setting. Without it, the change is only described in words.
    """

    proxies: tuple[str, ...] = ()

    def label(
        self, target: Target, place: tuple[str, str], key: str, value: str | None, kept: Sequence[str] = ()
    ) -> str:
        """Return the command that sets a label (on AWS, a tag) on ``place``, or removes it if ``value`` is empty.

        ``place`` is the kind and name of the target or of one of its parents, such as its workload. The
        labels in ``kept`` get the same value.
        """
        keys = [*kept, key]
        command = ""
        if target.platform == "kubernetes":
            command = _kubectl_label(target, place, keys, value)
        elif target.platform == "aws":
            command = " && ".join(filter(None, (tag_command(target, place, each, value) for each in keys)))
        if command:
            return command

        where = " ".join(map(maybe_quoted, place))
        labels = " and ".join(f"{each}={value}" for each in keys)
        return f"set {labels} on {where}" if value else f"remove {key} from {where}"

    def proxy(self, name: str, *, allowed: bool) -> str:
        """Return the ``platforms.toxiproxy.opt_in`` configuration line that opts the named proxy in or out."""
        patterns = [pattern for pattern in self.proxies if pattern not in (f"!{name}", name)]
        patterns.append(name if allowed else f"!{name}")
        listed = ", ".join(f'"{pattern}"' for pattern in patterns)
        return f"{PROXY_OPT_IN}: [{listed}]"


def changes(target: Target, denied: Sequence[Decision], commands: CommandBuilder) -> list[Change]:
    """Return a suggested fix for each decision in ``denied``, in the same order."""
    agreed = agree_on_members(denied)
    return [Change(decision.guard, explain(decision), _change(target, decision, commands)) for decision in agreed]


def with_schedule_fix(denied: Sequence[Decision], fix: str) -> list[Decision]:
    """Replace the advice to wait for the end of a blackout with ``fix``, unless ``fix`` is empty.

    Waiting does not help a monkey whose runs all fall within blackouts, because runs are skipped, not postponed.
    """
    change = Fix("setting", fix, "schedule")
    return [replace(decision, fix=change) if fix and decision.guard == "blackout" else decision for decision in denied]


def never(target: Target, commands: CommandBuilder) -> str:
    """Return the command or setting that permanently excludes the target from faults.

    If the target belongs to a group, such as a Deployment, the whole group is excluded.
    """
    if target.platform == "toxiproxy":
        return commands.proxy(target.name, allowed=False)
    return commands.label(target, _owner(target), OPT_OUT, "true")


def owned(target: Target, commands: CommandBuilder) -> str:
    """Return the command that sets the target's owner label; empty if the platform has no labels."""
    return "" if target.platform == "toxiproxy" else commands.label(target, _owner(target), OWNER, "NAME")


def has_opted_out(target: Target) -> bool:
    """Return True if the target, one of its owners or its namespace has the opt-out label."""
    label_sets = (target.labels, *(level.labels or {} for level in target.levels))
    return any(labels.get(OPT_OUT, "false") != "false" for labels in label_sets)


def nowhere(scope: str, platform: str, commands: CommandBuilder) -> str:
    """Return the command that excludes a whole namespace from faults; empty on platforms without namespaces."""
    if platform != "kubernetes":
        return ""
    namespace = Target(platform, "namespace", scope, scope, "", "", None, {})
    return commands.label(namespace, ("namespace", scope), OPT_OUT, "true")


def place_to_label(target: Target, fix: Fix) -> tuple[str, str]:
    """Return the kind and name of the object on which a fix sets its label."""
    kind, name = fix.place
    return (kind, name or target.name) if kind else _owner(target)


def _change(target: Target, denied: Decision, commands: CommandBuilder) -> str:
    fix = denied.fix
    if fix is None:
        return _change_for_step(denied.guard)
    if fix.change == "label":
        command = commands.label(target, place_to_label(target, fix), fix.key, fix.value, fix.kept)
        return f"{fix.text}: {command}" if fix.text else command
    if fix.change == "command":
        return f"{fix.text}: {fix.value}" if fix.text else str(fix.value)
    if fix.key == PROXY_OPT_IN and fix.value and commands.proxies:
        return commands.proxy(fix.value, allowed=True)
    return fix.text or SEE_REASON


def _change_for_step(step: str) -> str:
    """Suggest a fix for a fault that was denied by one of the engine's own checks, such as ``dry-run``."""
    match step:
        case "mode":
            once = simian("once MONKEY --target TARGET")
            return f"change the monkey's `mode` setting to select more targets, or inject the fault manually: {once}"
        case "pace":
            return f"wait for a later run to select this workload, or inject a fault manually: {simian('once MONKEY')}"
        case "dry-run":
            return "set `dry_run: false` in the configuration (this applies to all monkeys that do not override it)"
        case "lock":
            return "wait until the target's active fault has ended"
    return SEE_REASON


def _owner(target: Target) -> tuple[str, str]:
    """Return the kind and name of the object to label: the target's top-level owner, or else the target itself.

    The owner is preferred because a label on a single pod or instance is lost when that target is replaced.
    """
    names = group_names(target)  # the top-level owner comes first, as SCOPE/KIND/NAME
    owner = names[0].removeprefix(f"{target.scope}/") if names else ""
    kind, _, name = owner.partition("/")

    # `levels` are the resources whose tags apply to the target. Their names are in the form that a tag command needs.
    if target.platform == "aws":
        for level in target.levels:
            if level.kind == kind:
                return level.kind, level.name

    can_be_labelled = target.platform == "kubernetes" or kind == "AutoScalingGroup"
    if names and can_be_labelled:
        return kind, name
    return target.kind, target.name


def _kubectl_label(target: Target, place: tuple[str, str], keys: Sequence[str], value: str | None) -> str:
    kind, name = place
    if not is_kind(kind):
        return ""
    owners = [owner for owner in workloads_in(target.facts) if owner.name == name]
    is_knative = any(owner.api_version.startswith("serving.knative.dev/") for owner in owners)
    if kind == "Service" and is_knative:  # kubectl would label the Kubernetes Service of the same name
        kind = "service.serving.knative.dev"
    labels = [f"{key}={value}" if value else f"{key}-" for key in keys]
    overwrite = " --overwrite" if value else ""
    if target.scope and kind.lower() != "namespace":
        return kubectl(f"label {{}} {{}} --namespace {{}} {{}}{overwrite}", kind.lower(), name, target.scope, labels)
    return kubectl(f"label {{}} {{}} {{}}{overwrite}", kind.lower(), name, labels)
