"""The settings in simian.yaml that control which targets a monkey selects, how many it selects, and how often."""

from collections.abc import Iterable, Iterator
from datetime import timedelta
from typing import Annotated, Any, ClassVar, Literal

from simian_army.config.key_types import (
    Duration,
    Names,
    NamespacePatterns,
    NodePatterns,
    Patterns,
    Percent,
    Regions,
    Seed,
    Some,
)
from simian_army.config.model import AfterValidator, BeforeValidator, Field, Section, model_validator
from simian_army.config.name_patterns import NameKind, is_regex, regex_mistake
from simian_army.core.events.approvals import LONGEST_WAIT
from simian_army.core.model.entities import Needs
from simian_army.core.model.kubernetes.label_selectors import compile_query
from simian_army.core.model.params import ParamProblem
from simian_army.core.model.proxy_faults import PROXY_POD_FAULTS
from simian_army.core.model.targets import SHORT_KINDS
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.amounts import Amount
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import suggest
from simian_army.platforms.aws import tag_queries
from simian_army.scheduler.working_days import MAX_DAYS, WholeDays


class Approval(Section):
    """Require a person to approve each of this monkey's faults."""

    expires: Duration = Field(
        default=timedelta(hours=4),
        ge=timedelta(minutes=1),
        le=LONGEST_WAIT,
        description="How long to wait for approval before the request expires.",
    )
    by: Literal["annotation", "another-operator"] = Field(
        default="annotation",
        description=(
            "What counts as an approval: an annotation on the target's namespace or node, or `kubectl simian approve` "
            "by a user who did not request the run. `another-operator` requires `operators.restricted`."
        ),
    )

    @property
    def needs_operator(self) -> bool:
        """True if only `simian approve` counts as an approval."""
        return self.by == "another-operator"

    def misplaced(self, on: str) -> list[tuple[str, str, str]]:
        """Return a list of errors if the platform named by ``on`` does not support approvals.

        Only Kubernetes supports approvals.
        """
        if on == "kubernetes":
            return []
        why = f"approval is not supported on {on}, because approvals rely on Kubernetes annotations and RBAC"
        return [("approval", why, "remove `approval`, and start the monkey manually with `simian once`")]


SHORTEST_ANNOUNCEMENT = timedelta(minutes=1)
"""The shortest notice of a fault. With less, an owner could not react to the announcement."""


def default_hold(faults: Iterable[str], usual: timedelta) -> timedelta:
    """Return the duration of these faults if no ``hold`` is given: ``usual``, unless a fault declares less."""
    plugins = filter(None, map(installed("fault").get, faults))
    return min([usual, *(plugin.options.default_hold for plugin in plugins)])


def name_mistakes(names: Names, needs: Needs) -> Iterator[tuple[str, str, str]]:
    """Yield an error for each regular expression among a Kubernetes monkey's ``select.names``."""
    faults = (installed("fault").get(name) for name in needs.faults)
    target_kinds = {*needs.kinds, *(fault.options.target_kind for fault in faults if fault)}
    kind: NameKind = "node" if "node" in target_kinds else "object"
    for number, name in enumerate(names):
        if is_regex(name, kind):
            yield f"select.names[{number}]", *regex_mistake(name, kind)


def restart_mistakes(faults: Iterable[str]) -> Iterator[ParamProblem]:
    """Yield an error and a suggestion if ``restart_callers`` would apply to none of the given faults."""
    if set(faults).isdisjoint(PROXY_POD_FAULTS):
        text = f"applies only to the faults {' and '.join(PROXY_POD_FAULTS)}"
        yield ParamProblem("restart_callers", text, "remove this key, or use one of those faults")


def announcement_mistakes(monkey: Any) -> Iterator[tuple[str, str, str]]:
    """Check that a monkey with ``announce`` set can actually announce its runs in advance.

    Yield (key, message, suggestion) for each conflicting setting, such as a manual schedule.
    """
    if monkey.announce is None:
        return
    if monkey.on != "kubernetes":
        why = f"`announce` is not supported on {monkey.on}: owners can opt out of an announced run only on Kubernetes"
        yield "announce", why, "remove `announce`, and share the calendar from `simian plan --ical` instead"
    if monkey.schedule.after:
        why = "a run triggered by a rollout cannot be announced in advance"
        yield "announce", why, "set `every`, `cron` or `mtbf` in `schedule`, or remove `announce`"
    if monkey.schedule.manual:
        why = "a manual run cannot be announced in advance"
        yield "announce", why, "set `every`, `cron` or `mtbf` in `schedule`, or remove `announce`"
    if monkey.approval:
        why = (
            "`announce` cannot be combined with `approval`, because the start time depends on when the fault is "
            "approved"
        )
        yield "announce", why, "remove either `announce` or `approval`"


def _parse_days(value: object) -> object:
    return value if isinstance(value, WholeDays) else WholeDays.parse(value)


class EachGroup(Section):
    """How often each group, such as a workload, is targeted.

    ``mean`` and ``min`` are the mean and minimum time between faults. Both must use the same unit: days or working
    days.
    """

    mean: Annotated[WholeDays, BeforeValidator(_parse_days)] = Field(
        description="Mean time between faults for each group (such as a workload), in days or working days."
    )
    min: Annotated[WholeDays, BeforeValidator(_parse_days)] | None = Field(
        default=None,
        description="Minimum time between faults for each group, in the same unit as `mean`. Defaults to 1.",
    )

    @model_validator(mode="after")
    def _check_units(self) -> EachGroup:
        if self.min is not None and self.min.working != self.mean.working:
            raise ValueError(
                f"`mean` is {self.mean}, but `min` is {self.min}: both must use the same unit (days or working days)"
            )
        if self.least.count > self.mean.count:
            raise ValueError(f"`mean` ({self.mean}) must not be less than `min` ({self.least})")
        return self

    @property
    def least(self) -> WholeDays:
        """Return the minimum time between two faults in a group: ``min``, or 1 day by default."""
        return self.min or WholeDays(1, self.mean.working)

    def misplaced(self, monkey: Any) -> list[tuple[str, str, str]]:
        """Return the monkey's keys that conflict with ``each_group``, each with the reason and a suggestion."""
        use_cooldown = "remove `each_group`, and use `budget.cooldown` to set the minimum time between faults"
        wrong = []
        if monkey.schedule.mtbf is not None:
            hint = "use `schedule.every` or `schedule.cron` instead of `schedule.mtbf`"
            wrong.append(("schedule.mtbf", "the time between faults is already set by `each_group.mean`", hint))
        if monkey.schedule.after is not None:
            why = "`each_group` cannot be combined with runs triggered by rollouts"
            wrong.append(("schedule.after", why, use_cooldown))
        if monkey.schedule.manual:
            why = "`each_group` cannot be used with a manual schedule"
            wrong.append(("schedule.manual", why, use_cooldown))
        if monkey.budget.cooldown is not None:
            why = "this monkey's cooldown is already set by `each_group.min`"
            wrong.append(("budget.cooldown", why, "remove `budget.cooldown` or `each_group`"))
        return wrong


PLATFORMS = {"namespaces": ("kubernetes",), "zones": ("kubernetes", "aws"), "version": ("kubernetes", "aws")}
"""The platforms that support each ``segment`` key. ``percent`` is supported on all of them."""


def _parse_step(value: object) -> Amount:
    step = value if isinstance(value, Amount) else Amount.parse(value)
    if not step.number:
        raise ValueError(
            f"{value!r} is not a valid step: use a number of targets such as 1, or a percentage such as 5%"
        )
    return step


class Stages(Section):
    """Limits the number of targets per run. The limit starts low, and rises in stages as runs succeed."""

    steps: tuple[Annotated[Amount, BeforeValidator(_parse_step)], ...] = Field(
        description=(
            "Maximum number of targets per run, with one entry for each stage. Each entry is a count or a percentage "
            "of the eligible targets."
        )
    )
    widen_after: int = Field(
        default=5,
        ge=1,
        description="Consecutive passing runs needed to advance one stage. A failure moves the monkey back one stage.",
    )

    @model_validator(mode="after")
    def _check_order(self) -> Stages:
        if not self.steps:
            raise ValueError("`steps` is empty: list at least one step, for example [1, 5%, 34%]")
        for percent in (False, True):
            numbers = [step.number for step in self.steps if step.percent is percent]
            if numbers != sorted(numbers):
                raise ValueError("a step is smaller than the previous one: list the steps in increasing order")
        return self


class Segment(Section):
    """The subset of targets that a monkey may affect.

    Set exactly one of `namespaces`, `zones`, `version` or `percent`.
    """

    WORDS: ClassVar[tuple[str, ...]] = ("namespaces", "zones", "version", "percent")
    namespaces: NamespacePatterns = Field(default=(), description="Namespaces to include. Kubernetes only.")
    zones: Patterns = Field(
        default=(), description="Availability zones to include. Not supported for toxiproxy targets."
    )
    version: str = Field(
        default="",
        pattern=r"^([^=\s]+=\S+)?$",
        description="Label or AWS tag that targets must match, in the form `KEY=PATTERN`.",
    )
    percent: Percent = Field(
        default=0,
        description="Percentage of groups (such as Deployments) to include. The same groups are selected in every run.",
    )
    salt: Seed = Field(
        default="",
        description="Seed for the `percent` selection. Change this string to select a different set of groups.",
    )

    @model_validator(mode="after")
    def _check_keys(self) -> Segment:
        keys_set = [key for key in self.WORDS if getattr(self, key)]
        if len(keys_set) != 1:
            listed = " and ".join(keys_set) or "none"
            raise ValueError(f"specify exactly one of {', '.join(self.WORDS)} (found {listed})")
        if self.salt and not self.percent:
            raise ValueError("`salt` requires `percent`: add `percent`, or remove `salt`")
        return self

    def misplaced(self, on: str) -> Iterator[tuple[str, str, str]]:
        """Yield an error for each key that is not supported on the platform ``on``."""
        for word, platforms in PLATFORMS.items():
            if getattr(self, word) and on not in platforms:
                known = " and ".join(platforms)
                yield (
                    f"segment.{word}",
                    f"`segment.{word}` is not supported on {on}",
                    f"use `percent`, which works on every platform (`{word}` requires {known})",
                )


SCOPES = {"kubernetes": "namespaces", "aws": "regions", "toxiproxy": "endpoints"}
"""Maps each platform to the ``select`` key that limits where to search for targets."""

BARE = "none"
"""The value in ``owners`` that matches targets without an owner."""

OWNERS = ("Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob", "ReplicaSet", BARE)
"""Well-known kinds of pod owner. Other kinds are allowed too, because operators define their own."""

SIMILARITY = 0.8
"""The similarity threshold, from 0 to 1, for treating an unknown owner kind as a misspelling of one in ``OWNERS``."""

HINTS = {
    "labels": {"toxiproxy": ("proxies have no labels", "use `names` instead")},
    "annotations": {
        "aws": ("annotations are supported only on Kubernetes", "on AWS, use `labels` to match tags"),
        "toxiproxy": ("annotations are supported only on Kubernetes", "use `names` to select proxies"),
    },
    "namespace_labels": {
        "aws": (
            "`namespace_labels` is supported only on Kubernetes",
            "on AWS, use `regions`, or use `labels` to match tags",
        ),
        "toxiproxy": (
            "`namespace_labels` is supported only on Kubernetes",
            "use `names` or `endpoints` to select proxies",
        ),
    },
    "owners": {
        "aws": (
            "selecting by owner kind is supported only on Kubernetes",
            "on AWS, use `labels` to match the tag aws:autoscaling:groupName",
        ),
        "toxiproxy": ("selecting by owner kind is supported only on Kubernetes", "use `names` to select proxies"),
    },
    "kinds": {"toxiproxy": ("cannot select by kind: all toxiproxy targets are proxies", "remove `kinds`")},
    "min_age": {"toxiproxy": ("toxiproxy does not report the age of a proxy", "remove `min_age`")},
    "nodes": {
        "aws": ("`nodes` is supported only on Kubernetes", "on AWS, use `names` or `labels` to select instances"),
        "toxiproxy": ("`nodes` is supported only on Kubernetes", "use `endpoints` to select proxies"),
    },
    "zones": {"toxiproxy": ("proxies do not belong to availability zones", "use `endpoints` to select proxies")},
}
"""The errors to report for unsupported ``select`` keys, as ``{key: {platform: (message, suggestion)}}``."""


def _check_query(value: str) -> str:
    compile_query(value)
    return value


def _check_owners(value: Names) -> Names:
    """Reject an owner kind that looks like a misspelling or an abbreviation of a well-known one."""
    known = {name.casefold(): name for name in OWNERS}
    for pattern in value:
        word = pattern.removeprefix("!")
        if word.casefold() in known:
            continue
        kind = SHORT_KINDS.get(word.casefold(), word.casefold())
        hint = f"did you mean {known[kind]}?" if kind in known else suggest(word, OWNERS, SIMILARITY)
        if hint:  # without a hint, assume an operator's custom kind
            raise ValueError(f"{pattern!r} is not a known owner kind; {hint}")
    return value


Query = Annotated[str, AfterValidator(_check_query)]


class Select(Section):
    """Selects the targets that a monkey may choose from. A target must match every key that is set."""

    labels: str = Field(
        default="",
        examples=["app=web,tier in (a,b)"],
        description="Label selector. On AWS, it matches tags.",
    )
    annotations: Query = Field(
        default="", description="Annotation selector, in label selector syntax. Kubernetes only."
    )
    names: Annotated[Patterns, Some] = Field(
        default=(), description="Names of targets. A pod fault's targets are pods, so use a pattern such as `web-*`."
    )
    kinds: Annotated[tuple[str, ...], Some] = Field(
        default=(),
        description=(
            "Kinds of target to select, such as `cache` on AWS or `rollout` on Kubernetes. "
            "On Kubernetes, only the `resilience` monkey supports this key."
        ),
    )
    namespaces: Annotated[NamespacePatterns, Some] = Field(default=(), description="Namespaces. Kubernetes only.")
    namespace_labels: Query = Field(
        default="", description="Label selector for the target's namespace. Kubernetes only."
    )
    regions: Annotated[Regions, Some] = Field(default=(), description="`REGION` or `ACCOUNT/REGION`. AWS only.")
    endpoints: Annotated[Patterns, Some] = Field(
        default=(), description="Servers to select proxies from, as `HOST:PORT`. Toxiproxy only."
    )
    owners: Annotated[Patterns, Some, AfterValidator(_check_owners)] = Field(
        default=(),
        description=(
            "Select targets whose top-level owner is one of these kinds, such as `Deployment`. Use `none` for "
            "targets that have no owner. Kubernetes only."
        ),
    )
    min_age: Duration = Field(
        default=timedelta(0),
        le=timedelta(days=MAX_DAYS),
        description="Select only targets that are at least this old. Not supported for toxiproxy targets.",
    )
    nodes: Annotated[NodePatterns, Some] = Field(
        default=(), description="Names of nodes. A pod matches if it runs on one of these nodes. Kubernetes only."
    )
    zones: Annotated[Patterns, Some] = Field(
        default=(), description="Availability zones to select targets from. Not supported for toxiproxy targets."
    )

    @property
    def scopes(self) -> Names:
        """Return the patterns for namespaces, regions or endpoints, depending on the platform."""
        return self.namespaces or self.regions or self.endpoints or ("*",)

    @property
    def placement(self) -> tuple[tuple[str, Names], ...]:
        """Return the node and zone filters that are set, for example ``(("zone", ("eu-west-1a",)),)``."""
        return tuple((kind, patterns) for kind, patterns in (("node", self.nodes), ("zone", self.zones)) if patterns)

    def misplaced(self, on: str) -> Iterator[tuple[str, str, str]]:
        """Yield ``(key, message, suggestion)`` for each key that is invalid for the platform named by ``on``."""
        for platform, word in SCOPES.items():
            if platform != on and getattr(self, word):
                yield f"select.{word}", f"{word} are supported only on {platform}", f"on {on}, use {SCOPES[on]}"
        try:
            _check_labels(self.labels, on)
        except (ValueError, PlatformError) as error:
            yield "select.labels", str(error), "use a selector such as `app=web,tier in (a,b)`"
        for number, name in enumerate(self.names if on == "kubernetes" else ()):
            if "/" in name:
                yield (
                    f"select.names[{number}]",
                    f"{name!r} matches nothing",
                    "use only the name, without a NAMESPACE/ or KIND/ prefix",
                )
        for word, hints in HINTS.items():
            if on in hints and getattr(self, word):
                yield (f"select.{word}", *hints[on])


def _check_labels(query: str, on: str) -> None:
    """Raise an error if ``query`` is not a valid label selector for the platform ``on``.

    On AWS the selector matches tags, whose keys allow more characters than Kubernetes label keys do.
    """
    if on == "kubernetes":
        compile_query(query)
        return

    tag_queries.parse(query)
