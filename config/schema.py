"""The top level of simian.yaml, and the checks that span several of its sections."""

import math
from collections.abc import Iterator, Mapping

from simian_army.config.blackouts import BlackoutSection, unknown_names
from simian_army.config.comparisons import ComparisonSection, Serve, wrong_names
from simian_army.config.console import ConsoleSection
from simian_army.config.counters import CountersSection
from simian_army.config.gameday_objects import GameDayObjects
from simian_army.config.halt import HaltSection, WatchdogSection
from simian_army.config.immune import Immune
from simian_army.config.journeys import JourneySection, journey_mistakes
from simian_army.config.key_types import Seed, optional_section
from simian_army.config.leader import LONGEST_LEASE, LeaderSection
from simian_army.config.model import (
    Field,
    LocatedError,
    SecretStr,
    Section,
    field_validator,
    model_validator,
)
from simian_army.config.monkey_section import MonkeySection
from simian_army.config.observe import NoticeSection, Observe, OwnerLabels
from simian_army.config.operators import OperatorsSection
from simian_army.config.platforms import Platforms
from simian_army.config.probes import ProbeSection, keyed, misplaced
from simian_army.config.resilience.personal import PersonalSection
from simian_army.config.resilience.section import ResilienceSection
from simian_army.config.safety import Safety
from simian_army.config.timezones import Zone
from simian_army.core.events.event import Phase
from simian_army.core.model.journeys import Journey
from simian_army.core.plugins.by_hand import BY_HAND

SHORTEST_KEY = 16
"""The minimum length of the fleet key. A shorter key would be easier to guess, and it signs the marks and ledger."""


class Settings(Section):
    """The top level of simian.yaml."""

    fleet: str = Field(
        pattern=r"^[a-z0-9][a-z0-9-]{0,39}$",
        examples=["shop-eu"],
        description="Unique name of this fleet (Simian Army installation).",
    )
    dry_run: bool = Field(
        default=True,
        description="If `true`, select targets, run checks and log the results, but change nothing.",
    )
    timezone: Zone = Field(default="UTC", description="IANA time zone for schedules, blackouts and displayed times.")
    ledger: SecretStr = Field(
        default=SecretStr("sqlite:///simian.db"),
        description="SQLite or PostgreSQL URL of the ledger.",
    )
    key: SecretStr = Field(
        examples=["${file:simian.key} (for a new fleet, generate the key with `openssl rand -hex 32`)"],
        description="Secret of at least 16 characters, used to sign the ledger and the data that undoes faults.",
    )
    earlier_keys: tuple[SecretStr, ...] = Field(
        default=(),
        description="The keys that `key` has replaced. They verify only the ledger's events from before each rotation.",
    )
    seed: Seed = Field(default="", description="Seed for all random choices. Defaults to a value derived from `key`.")
    platforms: Platforms = Field(
        examples=["{kubernetes: {context: shop-eu}}"],
        description=(
            "Platforms to connect to. At least one is required. "
            "Real and simulated (`embedded`) platforms cannot be mixed."
        ),
    )
    safety: Safety = optional_section("Safety limits and conditions for all faults.")
    calendars: Mapping[str, tuple[BlackoutSection, ...]] = Field(
        default={},
        description="Named calendars, each a list of blackout windows. Refer to them in `safety.blackouts` or the "
        "label `simian-army/calendar`.",
    )
    counters: CountersSection | None = Field(
        default=None, description="Judge Kubernetes faults by the real requests and workers' progress in Prometheus."
    )
    journeys: Mapping[str, JourneySection] = Field(
        default={}, description="What users do, such as placing an order, keyed by name. Journeys judge faults."
    )
    halt: HaltSection = optional_section(
        "Use a file or ConfigMap to halt all faults, as an alternative to `simian halt`."
    )
    leader: LeaderSection = optional_section("Leader election.")
    observe: Observe = optional_section("Observability settings, such as the agent's metrics and health endpoints.")
    notices: tuple[NoticeSection, ...] = Field(default=(), description="Notifications.")
    owner_labels: OwnerLabels = Field(
        default=(),
        description="Other labels or AWS tags that name a workload's owner, such as `[team]`. On one object, "
        "`simian-army/owner` wins, and then the first of these.",
    )
    watchdog: WatchdogSection = optional_section("Where the watchdog stores its data for reverting faults.")
    monkeys: tuple[MonkeySection, ...] = Field(
        default=(), description="Monkeys to run, each with its faults, targets and schedule."
    )
    game_day_objects: GameDayObjects = optional_section(
        "The monkeys and probes that GameDay objects are allowed to use."
    )
    immune: Immune = optional_section("Watch the steady state after faults and rollouts, and respond to violations.")
    resilience: ResilienceSection = optional_section("Settings for `simian test` and the `resilience` monkey.")
    personal: PersonalSection | None = Field(
        default=None, description="Set only in the configuration that `simian test --context` generates."
    )
    console: ConsoleSection = optional_section("The web console.")
    operators: OperatorsSection = optional_section("Operators who are not administrators.")
    serve: Serve = optional_section("The HTTP API for rollout tools and pipelines.")
    comparisons: Mapping[str, ComparisonSection] = Field(
        default={}, description="Canary comparisons to serve through the HTTP API, keyed by name."
    )

    def is_dry_run(self, monkey: str) -> bool:
        """Return whether this monkey runs in dry-run mode, because ``dry_run`` is set for the fleet or the monkey."""
        return self.dry_run or any(section.dry_run for section in self.monkeys if section.name == monkey)

    @property
    def has_counters(self) -> bool:
        """True if Prometheus or load balancers count real requests."""
        return bool(self.counters or (self.platforms.aws and self.platforms.aws.load_balancer_metrics))

    def all_journeys(self) -> tuple[Journey, ...]:
        """Return the journeys as plain values."""
        return tuple(section.as_journey(name) for name, section in self.journeys.items())

    def probes(self) -> dict[str, ProbeSection]:
        """Return every probe in the configuration, keyed by its path, such as ``safety.probes[0]``.

        This includes the ``steady_state`` probes, each monkey's ``judge`` section and the ``counters`` section.
        """
        probes: dict[str, ProbeSection] = {**keyed("safety.probes", self.safety.probes)}
        for number, monkey in enumerate(self.monkeys):
            probes |= keyed(f"monkeys[{number}].steady_state", monkey.steady_state)
            if monkey.judge:
                probes[f"monkeys[{number}].judge"] = monkey.judge
        for number in range(len(self.immune.watch)):
            probes |= self.immune.probes(number)
        if self.counters:
            probes["counters"] = self.counters
        return probes | self.game_day_objects.keyed_probes()

    @field_validator("key")
    @classmethod
    def _check_key(cls, value: SecretStr) -> SecretStr:
        if len(value.get_secret_value()) < SHORTEST_KEY:
            raise ValueError(
                f"the fleet key is shorter than {SHORTEST_KEY} characters: generate one with `openssl rand -hex 32`"
            )
        return value

    @model_validator(mode="after")
    def _check_monkeys(self) -> Settings:
        """Check the monkeys and probes against the rest of the configuration, and report all errors together."""
        names = [monkey.name for monkey in self.monkeys]
        mistakes = [
            (f"monkeys[{number}].name", f"two monkeys are named {name}", "names must be unique")
            for number, name in enumerate(names)
            if name in names[:number]
        ]
        mistakes += [
            (f"monkeys[{number}].on", f"the {monkey.on} platform is not configured", f"add platforms.{monkey.on}")
            for number, monkey in enumerate(self.monkeys)
            if monkey.on not in self.platforms.given
        ]
        if self.personal and self.monkeys:  # `simian halt` would refuse to stop them
            mistakes.append(("personal", "cannot be combined with `monkeys`", "remove `personal`"))
        mistakes += self._undelivered_announcements()
        mistakes += self.game_day_objects.mistakes(self.monkeys)
        probes = self.probes()
        mistakes += misplaced(probes, self.platforms.given, names)
        mistakes += self._unmatched_scopes(probes)
        LocatedError.raise_if_any(mistakes)
        return self

    def _undelivered_announcements(self) -> Iterator[tuple[str, str, str]]:
        """Yield an error for each monkey with ``announce``, unless a notifier sends announcements."""
        if any(Phase.ANNOUNCED in map(str, notice.on) for notice in self.notices):
            return
        hint = "add `announced` to the `on` list of a `notices` entry, as in `on: [announced, stuck, halted, judged]`"
        for number, monkey in enumerate(self.monkeys):
            if monkey.announce:
                yield f"monkeys[{number}].announce", "no notifier is configured to send announcements", hint

    def _unmatched_scopes(self, probes: Mapping[str, ProbeSection]) -> Iterator[tuple[str, str, str]]:
        """Yield an error for each pattern that matches nothing in ``platforms``.

        The patterns are a monkey's AWS regions and toxiproxy endpoints, and a probe's AWS regions.
        """
        for number, monkey in enumerate(self.monkeys):
            key = f"monkeys[{number}].select"
            yield from self.platforms.unmatched("aws", f"{key}.regions", monkey.select.regions)
            yield from self.platforms.unmatched("toxiproxy", f"{key}.endpoints", monkey.select.endpoints)
        for key, probe in probes.items():
            yield from self.platforms.unmatched("aws", f"{key}.regions", probe.regions)

    @model_validator(mode="after")
    def _check_comparisons(self) -> Settings:
        by_key = {f"comparisons.{name}": section for name, section in self.comparisons.items()}
        LocatedError.raise_if_any([*wrong_names(self.comparisons), *misplaced(by_key, self.platforms.given, ())])
        return self

    @model_validator(mode="after")
    def _check_journeys(self) -> Settings:
        LocatedError.raise_if_any(journey_mistakes(self.journeys, has_kubernetes=bool(self.platforms.kubernetes)))
        return self

    @model_validator(mode="after")
    def _check_operators(self) -> Settings:
        by_hand = self.safety.by_hand
        if self.operators.restricted:
            if by_hand is None or by_hand.faults is None:
                # A halt drops the section that an error names, and `safety` may not even be in the file.
                why = "a restricted fleet must list the faults that people may inject"
                raise LocatedError([("operators.restricted", why, "set `safety.by_hand.faults`, such as [pod-evict]")])
            return self

        approvals = {f"monkeys[{number}]": monkey.approval for number, monkey in enumerate(self.monkeys)}
        approvals["safety.by_hand"] = by_hand.approval if by_hand else None
        why = "`another-operator` needs the verified names of a restricted fleet"
        hint = "set the chart value operators.restricted, or remove this key"
        keys = [f"{key}.approval.by" for key, approval in approvals.items() if approval and approval.needs_operator]
        LocatedError.raise_if_any([(key, why, hint) for key in keys])
        return self

    @model_validator(mode="after")
    def _check_summaries(self) -> Settings:
        if self.observe.summaries and not self.platforms.kubernetes:
            hint = "add `platforms.kubernetes`, or remove this key"
            raise LocatedError([("observe.summaries", "summaries require Kubernetes", hint)])
        return self

    @model_validator(mode="after")
    def _check_counters(self) -> Settings:
        if self.counters and not self.platforms.kubernetes:
            hint = "add `platforms.kubernetes`, or remove this section"
            raise LocatedError([("counters", "counters judge only Kubernetes faults", hint)])
        return self

    @model_validator(mode="after")
    def _check_reports(self) -> Settings:
        needed = {"observe.policy_reports": self.observe.policy_reports, "safety.policies": self.safety.policies}
        why = "policy reports require Kubernetes"
        hint = "add `platforms.kubernetes`, or remove this key"
        mistakes = [(key, why, hint) for key, value in needed.items() if value and not self.platforms.kubernetes]
        LocatedError.raise_if_any(mistakes)
        return self

    @model_validator(mode="after")
    def _check_immune(self) -> Settings:
        immune = self.immune
        has_steady_state = any(monkey.steady_state for monkey in self.monkeys)
        if immune.after_rollout and not (immune.watch or has_steady_state):
            hint = 'add an entry such as watch: [{name: shop, steady_state: [{http: "https://shop.example/health"}]}]'
            raise LocatedError([("immune", "`after_rollout` is set, but no `steady_state` is defined", hint)])
        if immune.after_fault and not has_steady_state:
            why = "no monkey defines `steady_state`, so there is nothing to watch after a fault"
            hint = "add `steady_state` to a monkey, or remove `after_fault`"
            raise LocatedError([("immune.after_fault", why, hint)])
        if immune.after_rollout and not self.platforms.kubernetes:
            why = "watching rollouts is supported only on Kubernetes"
            raise LocatedError([("immune.after_rollout", why, "add `platforms.kubernetes`")])
        return self

    @model_validator(mode="after")
    def _check_blackouts(self) -> Settings:
        names = [*(monkey.name for monkey in self.monkeys), BY_HAND]
        LocatedError.raise_if_any(unknown_names(self.safety.blackouts, self.calendars, names))
        return self

    @model_validator(mode="after")
    def _check_lease(self) -> Settings:
        request = self.platforms.timeout
        needed = self.leader.shortest(request)
        duration = self.leader.duration
        mistakes = []
        if duration and duration.total_seconds() < needed:
            why = f"the leader lease could expire during a platform request, which may take up to {request:g}s"
            mistakes.append(("leader.duration", why, f"use {math.ceil(needed)}s or more, or remove the key"))
        if needed > LONGEST_LEASE.total_seconds():
            why = f"a request timeout of {request:g}s would require a leader lease longer than the 1m maximum"
            mistakes.append(("platforms", why, "set a shorter timeout for each platform"))
        if not self.platforms.kubernetes or self.platforms.embedded:
            namespaces = (
                ("leader", self.leader.namespace, "a Lease requires"),
                ("halt", self.halt.namespace, "the halt ConfigMap requires"),
                ("watchdog", self.watchdog.namespace, "the watchdog's Secrets require"),
            )
            hint = "add `platforms.kubernetes` with a context, or remove this key"
            mistakes += [
                (f"{section}.namespace", f"{needs} a real (not simulated) Kubernetes cluster", hint)
                for section, namespace, needs in namespaces
                if namespace
            ]
        LocatedError.raise_if_any(mistakes)
        return self
