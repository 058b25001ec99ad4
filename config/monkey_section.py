"""One entry of the ``monkeys`` list in simian.yaml."""

from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any, Literal

from simian_army.agent.announcements import LONGEST_AHEAD
from simian_army.agent.manual_fault import find_hold_problems
from simian_army.config.budget import MonkeyBudget
from simian_army.config.judge import JudgeSection
from simian_army.config.key_types import Duration, optional_section
from simian_army.config.model import (
    Field,
    LocatedError,
    Section,
    ValidationInfo,
    field_validator,
    model_validator,
)
from simian_army.config.monkeys import (
    SHORTEST_ANNOUNCEMENT,
    Approval,
    EachGroup,
    Segment,
    Select,
    Stages,
    announcement_mistakes,
    default_hold,
    name_mistakes,
    restart_mistakes,
)
from simian_army.config.schedule import Schedule
from simian_army.config.steady_state import SteadyStateSection, has_http_probe
from simian_army.core.fault_options import LONGEST_HOLD
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.plugins.discovery import pick, runs_tests


class MonkeySection(Section):
    """One monkey with its targets, schedule and limits."""

    name: str = Field(
        pattern=r"^[a-z0-9][a-z0-9-]{0,39}$", examples=["pods"], description="Name of this monkey. Must be unique."
    )
    use: str = Field(
        examples=["chaos"],
        description="Kind of monkey: `chaos`, `latency`, `resilience`, `conformity`, or a kind added by a plug-in.",
    )
    on: Literal["kubernetes", "aws", "toxiproxy"] = Field(
        examples=["kubernetes"], description="The platform that the monkey's targets run on."
    )
    select: Select = optional_section("Targets that the monkey chooses from. Defaults to all targets on the platform.")
    schedule: Schedule = Field(examples=["{every: 2h}"], description="When the monkey runs.")
    hold: Duration = Field(
        default=timedelta(minutes=5),
        gt=timedelta(0),
        le=LONGEST_HOLD,
        description="How long a fault lasts before it is reverted. Some faults have a shorter default.",
    )
    dry_run: bool = Field(default=False, description="Enable dry-run mode for this monkey only.")
    budget: MonkeyBudget = optional_section("Limits for this monkey, in addition to `safety.budget`.")
    stages: Stages | None = Field(
        default=None, description="Start with a few targets, and widen the selection as runs succeed."
    )
    segment: Segment | None = Field(
        default=None, description="Restrict this monkey's targets by namespace, zone, version or percentage."
    )
    approval: Approval | None = Field(
        default=None, description="Require manual approval before each fault. Kubernetes only."
    )
    announce: Duration | None = Field(
        default=None,
        ge=SHORTEST_ANNOUNCEMENT,
        le=LONGEST_AHEAD,
        examples=["15m"],
        description="How far in advance to notify workload owners of each run. Kubernetes only.",
    )
    each_group: EachGroup | None = Field(
        default=None, description="How often to inject a fault into each workload or Auto Scaling group."
    )
    steady_state: tuple[SteadyStateSection, ...] = Field(
        default=(),
        description=(
            "Conditions that must hold before, during and after this monkey's faults. If one is violated, "
            "the faults are reverted."
        ),
    )
    traffic: bool | None = Field(
        default=None,
        description=(
            "Whether to send test requests to each affected workload's Service. If unset, they are sent unless the "
            "fault is meant to take that Service down. Kubernetes only."
        ),
    )
    callers: bool | None = Field(
        default=None,
        description=(
            "Whether to send test requests to the opted-in workloads that call an affected Service. If unset, they are "
            "sent. On AWS, this applies only to the callers of a `db-failover`."
        ),
    )
    restart_callers: bool = Field(
        default=False,
        description=(
            "If true, restart the callers before and after a `service-latency` or `dependency-latency` fault, so that "
            "their connection pools feel the delay. Implies `callers: true`."
        ),
    )
    judge: JudgeSection | None = Field(
        default=None,
        description=(
            "Compare metrics between affected and unaffected pods or instances, and end the fault if the affected "
            "ones perform worse."
        ),
    )
    with_: Mapping[str, Any] = Field(
        default={}, alias="with", description="Parameters to pass to the monkey, such as `fault` and `mode`."
    )

    @property
    def measures(self) -> MeasureOptions:
        """Which workloads get test requests. Unless a key says otherwise, they are the same as for a fault by hand."""
        faults = self.plugin.needs.faults if self.plugin and not runs_tests(self.use) else ()
        has_services = bool(faults) and self.on == "kubernetes"
        has_callers = any(pick("fault", fault).options.has_callers for fault in faults)
        return MeasureOptions(
            traffic=bool(self.traffic),
            usual_traffic=self.traffic is None and has_services,
            callers=has_callers if self.callers is None else self.callers,
            restart_callers=self.restart_callers,
            monkey_probe=has_http_probe(self.steady_state),
            has_probe=self.judge is not None or any(not probe.tolerated for probe in self.steady_state),
        )

    @field_validator("stages", "segment", "approval", "announce", "each_group", "judge", mode="before")
    @classmethod
    def _require_keys(cls, value: object) -> object:
        if value is None:  # an empty `approval:` must not silently disable approval
            raise ValueError("is empty: set a value or remove the key (`approval: {}` uses the defaults)")
        return value

    @model_validator(mode="after")
    def _check_monkey(self, info: ValidationInfo) -> MonkeySection:
        """Create the monkey's plug-in, store it as ``self.plugin``, and check that the other keys suit it."""
        plugin = info.check_plugin("monkey", self.use, self.with_, self.on)
        object.__setattr__(self, "plugin", plugin)  # a section is otherwise immutable
        if self.plugin and "hold" not in self.model_fields_set:
            object.__setattr__(self, "hold", default_hold(self.plugin.needs.faults, self.hold))
        LocatedError.raise_if_any([*self._section_mistakes(), *self._fault_mistakes(), *self._unsupported_keys()])
        return self

    def _section_mistakes(self) -> Iterator[tuple[str, str, str]]:
        """Check each nested section against the monkey's platform and its other keys."""
        yield from self.select.misplaced(self.on)
        if self.segment:
            yield from self.segment.misplaced(self.on)
        if self.approval:
            yield from self.approval.misplaced(self.on)
        yield from announcement_mistakes(self)
        if self.each_group:
            yield from self.each_group.misplaced(self)
        if self.judge:
            yield from self.judge.too_short(self.hold)

    def _fault_mistakes(self) -> Iterator[tuple[str, str, str]]:
        """Check that ``hold``, ``select.names`` and ``restart_callers`` suit the monkey's faults, if they are known."""
        if not self.plugin:
            return
        yield from find_hold_problems(self.hold, self.plugin.needs.faults)
        if self.on == "kubernetes":
            yield from name_mistakes(self.select.names, self.plugin.needs)
        if self.restart_callers:
            yield from restart_mistakes(self.plugin.needs.faults)

    def _unsupported_keys(self) -> Iterator[tuple[str, str, str]]:
        """Yield an error for each key that this kind of monkey, or its platform, does not support."""
        if runs_tests(self.use):
            for_faults = {"hold", "steady_state", "traffic", "callers", "judge", "stages", "announce"}
            hint = "remove this key, and configure tests in the `resilience` section"
            for key in sorted(for_faults & self.model_fields_set):
                yield key, "does not apply to the `resilience` monkey", hint
        elif self.select.kinds and self.on == "kubernetes":
            why = "on Kubernetes, only the `resilience` monkey supports `kinds`"
            yield "select.kinds", why, "to select pods by workload kind, use `owners`"

        if self.on == "kubernetes":
            return
        has_callers = self.with_.get("fault") == "db-failover"  # in the fleet's cluster
        for key in ("traffic",) if has_callers else ("traffic", "callers"):
            if getattr(self, key):
                why = f"`{key}` is supported only on Kubernetes, not {self.on}"
                yield key, why, "use an `http` probe in `steady_state`"
        if self.schedule.after:
            why = f"running after a rollout is supported only on Kubernetes, not on {self.on}"
            yield "schedule.after", why, "use `every`, `cron` or `mtbf`"
