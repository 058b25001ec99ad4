"""The ``safety`` section of simian.yaml: which targets may receive faults, and when."""

from collections.abc import Collection, Mapping
from datetime import timedelta
from typing import Annotated, Any, Literal

from simian_army.config.blackouts import BlackoutSection
from simian_army.config.budget import FleetBudget
from simian_army.config.by_hand import ByHandSection
from simian_army.config.key_types import Duration, Names, NamespacePatterns, optional_section
from simian_army.config.model import (
    AfterValidator,
    BeforeValidator,
    Field,
    LocatedError,
    Section,
    ValidationInfo,
    field_validator,
    model_validator,
)
from simian_army.config.probes import ProbeSection
from simian_army.core.model.kubernetes.label_selectors import KEY, compile_query
from simian_army.core.model.kubernetes.workload_facts import HISTORY
from simian_army.core.plugins.by_hand import ByHandLimits
from simian_army.core.plugins.discovery import CONFORMITY, pick
from simian_army.core.util.amounts import Amount
from simian_army.core.util.text import suggest_or_list

# The prefixes of Simian Army's own label keys, and of the keys that Kubernetes sets.
OURS = "simian-army/"
CLUSTERS = "kubernetes.io/"

POD_KILLS = ("pod-evict", "pod-delete")
KUBE_MONKEY_PREFIX = "kube-monkey/"
KILLERS = {KUBE_MONKEY_PREFIX: "kube-monkey", "chaos.alpha.kubernetes.io/": "chaoskube"}
"""The names of other chaos tools, keyed by their label prefix.

These tools only kill pods, so a workload that opted in with their labels has not agreed to any other kind of fault.
"""


def _check_faults(info: ValidationInfo, key: str, faults: Names) -> None:
    wrong = []
    for number, fault in enumerate(faults):
        try:
            info.check_plugin("fault", fault, {}, "")
        except LocatedError as error:
            wrong += [(f"{key}[{number}]", message, hint) for _, message, hint in error.found]
    LocatedError.raise_if_any(wrong)


def _check_text(value: object) -> object:
    if not isinstance(value, str):
        shown = str(value).lower() if isinstance(value, bool) else value
        raise ValueError(f'the value must be a string: put it in quotes, as in "{shown}"')
    return value


class ForeignLabel(Section):
    """Another tool's label, AWS tag or annotation that counts as an opt-in."""

    label: str = Field(default="", description="Label key, or tag key on AWS. Set this or `annotation`.")
    annotation: str = Field(default="", description="Annotation key. Set this or `label`.")
    value: Annotated[str, BeforeValidator(_check_text)] = Field(
        description=(
            "The value that the label or annotation must have to opt a target in. With any other value, faults are "
            "denied."
        )
    )
    faults: Names = Field(default=POD_KILLS, description="Faults that this label or annotation allows.")

    @model_validator(mode="after")
    def _check_key(self, info: ValidationInfo) -> ForeignLabel:
        if bool(self.label) == bool(self.annotation):
            raise ValueError("specify exactly one of `label` or `annotation`, such as `label: kube-monkey/enabled`")
        word = "label" if self.label else "annotation"
        if not KEY.fullmatch(self.key):
            raise LocatedError(
                [(word, f"{self.key!r} is not a valid {word} key", "use a key such as example.com/chaos")]
            )
        if self.key.startswith(OURS):
            raise LocatedError([(word, "Simian Army's own labels do not need to be listed", "remove this entry")])
        if self.key.startswith(CLUSTERS):
            raise LocatedError(
                [(word, "the cluster sets this key automatically, so it cannot count as an opt-in", "use another key")]
            )
        if not self.faults:
            raise LocatedError([("faults", "must list at least one fault", f"set faults: [{', '.join(POD_KILLS)}]")])
        _check_faults(info, "faults", self.faults)
        self._check_tool()
        return self

    @property
    def key(self) -> str:
        """Return the key of the label or annotation."""
        return self.label or self.annotation

    @property
    def on_workload(self) -> bool:
        """Return whether the label must be set on the workload itself, as kube-monkey requires.

        A pod's copy of such a label is ignored, because running pods keep the labels that they were created with, even
        after the workload opts out.
        """
        return self.label.startswith(KUBE_MONKEY_PREFIX)

    def _check_tool(self) -> None:
        tool = next((name for prefix, name in KILLERS.items() if self.key.startswith(prefix)), None)
        other_faults = [(number, fault) for number, fault in enumerate(self.faults) if fault not in POD_KILLS]
        if not tool or not other_faults:
            return

        message = f"{self.key} belongs to {tool}, so it counts as an opt-in only for faults that kill pods"
        hint = f"use only {', '.join(POD_KILLS)}"
        raise LocatedError([(f"faults[{number}]", f"{fault}: {message}", hint) for number, fault in other_faults])


class OptIn(Section):
    """Other tools' labels and annotations that count as opt-in."""

    also: tuple[ForeignLabel, ...] = Field(default=(), description="Additional opt-in labels and annotations.")

    @model_validator(mode="after")
    def _check_unique(self) -> OptIn:
        keys = [(bool(label.label), label.key) for label in self.also]
        repeated = [number for number, key in enumerate(keys) if key in keys[:number]]
        LocatedError.raise_if_any(
            (f"also[{number}]", f"{keys[number][1]} is listed twice", "remove one") for number in repeated
        )
        return self


Keep = Annotated[Amount, BeforeValidator(lambda value: value if isinstance(value, Amount) else Amount.parse(value))]


def _check_query(value: object) -> object:
    compile_query(str(value))  # raises an error that says what is wrong
    return value


class Spare(Section):
    """Selects the pods or instances that faults must never stop."""

    labels: Annotated[str, BeforeValidator(_check_query)] = Field(
        default="", description="Label selector for protected pods or instances. On AWS, it matches tags."
    )
    ordinal_zero: bool = Field(default=False, description="Also protect the first pod (`NAME-0`) of each StatefulSet.")


class Quorum(Section):
    """Minimum availability: how many of a group's pods or instances must remain healthy during a fault."""

    keep: Keep = Field(
        default=Amount(1),
        description="How many replicas must stay ready: a number, or a percentage of the desired count (rounded up).",
    )
    spare_lone: bool = Field(default=True, description="Deny faults that would stop a group's only pod or instance.")
    whole: bool = Field(
        default=True,
        description="Deny faults on workloads and other groups that are missing a replica or are being rolled out.",
    )
    pdb: bool = Field(default=True, description="Respect PodDisruptionBudgets, even when deleting pods.")
    hpa: bool = Field(
        default=True, description="Keep at least `minReplicas` pods ready if a workload has a HorizontalPodAutoscaler."
    )
    min_size: bool = Field(
        default=True, description="Keep at least `MinSize` instances in service in each Auto Scaling group."
    )
    spare: Spare = optional_section("Pods or instances that faults must never stop.")

    @property
    def floors(self) -> tuple[str, ...]:
        """Return the Kubernetes replica minimums that a fault must respect: ``pdb``, ``hpa``, both or neither.

        ``pdb`` is the number of ready pods that the PodDisruptionBudget requires, and ``hpa`` is the autoscaler's
        minimum replica count.
        """
        return tuple(name for name in ("pdb", "hpa") if getattr(self, name))


class GuardPlugin(Section):
    """A safety guard provided by a plug-in."""

    use: str = Field(description="Name of the installed guard.")
    with_: Mapping[str, Any] = Field(default={}, alias="with", description="Parameters to pass to the guard.")

    @model_validator(mode="after")
    def _check_guard(self, info: ValidationInfo) -> GuardPlugin:
        info.check_plugin("guard", self.use, self.with_, "")
        return self


def _check_protected(patterns: Names) -> Names:
    excluded = next((pattern for pattern in patterns if pattern.startswith("!")), "")
    if excluded:  # it might mean "none of these", or "all but these"
        raise ValueError(f"exclusions such as {excluded} are not supported: list only the namespaces to protect")
    return patterns


def _check_policies(patterns: Names) -> Names:
    wrong = next((pattern for pattern in patterns if not pattern or pattern.startswith("!")), None)
    if wrong is not None:
        raise ValueError(
            f"{wrong!r} is not a valid policy name: use a name such as require-probes, or a pattern such as kyverno/*"
        )
    return patterns


def _why_no_gate(name: str, known: Collection[str]) -> tuple[str, str]:
    """Explain why the rule ``name`` is not allowed in ``safety.conformity``, as (message, suggestion)."""
    if name in known:
        why = (
            f"rule {name} cannot be a precondition for injecting faults, because it checks the results of earlier "
            "faults"
        )
        return why, "remove it"
    return f"unknown conformity rule {name}", suggest_or_list(name, known)


class Safety(Section):
    """Safety limits and preconditions that apply to every fault."""

    opt_in: OptIn = optional_section("Labels and annotations from other tools that also count as an opt-in.")
    blackouts: tuple[BlackoutSection, ...] = Field(
        default=(),
        description="Time windows without faults.",
    )
    budget: FleetBudget = optional_section("Fleet-wide fault limits.")
    by_hand: ByHandSection | None = Field(default=None, description="Limits on faults without a monkey.")
    waivable: tuple[Literal["cooldown", "hours"], ...] = Field(
        default=(),
        examples=["[cooldown, hours]"],
        description="Limits that a person may waive for one command, with `--waive` and a reason.",
    )
    min_age: Duration = Field(
        default=timedelta(0), description="Minimum age at which a target becomes eligible for faults."
    )
    protected: Annotated[NamespacePatterns, AfterValidator(_check_protected)] = Field(
        default=("kube-system", "kube-public", "kube-node-lease"),
        description="Namespaces in which faults are never injected.",
    )
    protect_webhooks: bool = Field(
        default=True,
        description="Protect pods that serve admission webhooks, API services or conversion webhooks.",
    )
    allow_irreversible: Names = Field(
        default=(),
        description=(
            "Names of the irreversible faults to allow. Resources that they destroy are not restored or replaced."
        ),
    )
    allow_ecs_hosts: bool = Field(
        default=False, description="Allow faults on opted-in ECS hosts, even if their tasks have opted out."
    )
    quorum: Quorum = optional_section("How many pods or instances in each group must stay healthy.")
    max_nodes_down_percent: int = Field(
        default=10,
        ge=0,
        le=100,
        description=(
            "Deny node and zone faults while more than this percentage of the worker nodes, and more than one, are "
            "cordoned or not ready."
        ),
    )
    max_stuck: int = Field(default=3, ge=1, description="Block new faults once this many faults are stuck.")
    recovery_limit: Duration = Field(
        default=timedelta(minutes=5),
        gt=timedelta(0),
        le=timedelta(hours=1),
        description="Time limit for a group to recover from a fault. If recovery takes longer, the run fails.",
    )
    max_tolerance: Duration | None = Field(
        default=None,
        ge=timedelta(seconds=2),
        le=timedelta(minutes=5),
        examples=["30s"],
        description=(
            "The highest value that counts in a workload's `simian-army/timeout` and `simian-army/tolerance` "
            "annotations. If this is not set, those annotations can only make a run stricter."
        ),
    )
    probes: tuple[ProbeSection, ...] = Field(default=(), description="Health checks to run before and during a fault.")
    conformity: Names = Field(
        default=(),
        examples=["[readiness-probe]"],
        description="Deny faults on workloads that violate these conformity rules.",
    )
    policies: Annotated[Names, AfterValidator(_check_policies)] = Field(
        default=(),
        examples=['[require-probes, "kyverno/*"]'],
        description="Deny faults on any workload whose policy reports show a violation of one of these policies.",
    )
    policy_warnings: bool = Field(
        default=False, description="When checking `policies`, treat a `warn` result in a policy report as a failure."
    )
    guards: tuple[GuardPlugin, ...] = Field(default=(), description="Additional safety guards provided by plug-ins.")

    @field_validator("by_hand", mode="before")
    @classmethod
    def _require_keys(cls, value: object) -> object:
        if value is None:  # limits that are indented wrongly must not be silently lifted
            raise ValueError("is empty: set a limit or remove the key (`by_hand: {}` limits nothing)")
        return value

    @property
    def by_hand_limits(self) -> ByHandLimits:
        """The limits on faults without a monkey, which limit nothing unless ``by_hand`` is set."""
        return self.by_hand.limits if self.by_hand else ByHandLimits()

    @model_validator(mode="after")
    def _check_conformity(self) -> Safety:
        if self.conformity:
            monkey: Any = pick("monkey", CONFORMITY).make
            known = {rule.name: rule for rule in monkey.built_in()}
            wrong = [
                (f"conformity[{number}]", *_why_no_gate(name, known))
                for number, name in enumerate(self.conformity)
                if name not in known or HISTORY in known[name].facts
            ]
            LocatedError.raise_if_any(wrong)
        return self

    @model_validator(mode="after")
    def _check_irreversible(self, info: ValidationInfo) -> Safety:
        _check_faults(info, "allow_irreversible", self.allow_irreversible)
        return self
