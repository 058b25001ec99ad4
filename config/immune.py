"""The ``immune`` section of simian.yaml: monitoring after faults and rollouts, and automatic rollbacks."""

from datetime import timedelta
from typing import Annotated

from simian_army.config.key_types import Duration, Names, NamespacePatterns, ObjectPatterns, Some, optional_section
from simian_army.config.model import Field, LocatedError, SecretStr, Section, model_validator
from simian_army.config.monkeys import Query
from simian_army.config.probes import MAX_HEADERS, Headers, Token, Url, keyed, login_mistakes, shown
from simian_army.config.steady_state import SteadyStateSection

LONGEST = timedelta(hours=2)
"""The upper limit for the durations in this section. A later problem can hardly be blamed on the change."""


class WorkloadSelect(Section):
    """Selects the workloads to watch. A workload must match every key that is set."""

    namespaces: Annotated[NamespacePatterns, Some] = Field(default=(), description="Namespaces.")
    labels: Query = Field(
        default="", examples=["tier=web"], description="Selector for the workload's own labels, not those of its pods."
    )
    names: Annotated[ObjectPatterns, Some] = Field(default=(), description="Names of workloads.")


class WatchEntry(Section):
    """A steady state that must hold after each rollout of the selected workloads."""

    name: str = Field(
        pattern=r"^[a-z0-9][a-z0-9-]{0,39}$",
        examples=["shop"],
        description="Name of this entry. Appears as `immune/NAME` in the `monkey` field of events.",
    )
    select: WorkloadSelect = optional_section("Workloads to watch. Defaults to all.")
    steady_state: tuple[SteadyStateSection, ...] = Field(
        examples=['[{http: "https://shop.example/health"}]'], description="Conditions that must hold after a rollout."
    )

    @model_validator(mode="after")
    def _check_probes(self) -> WatchEntry:
        if not self.steady_state:
            raise LocatedError([("steady_state", "must not be empty", "add a probe")])
        why = "node probes cannot be used here, because a workload's pods may run on several nodes"
        hint = "use a query that selects the workload with $namespace and $name"
        probes = keyed("steady_state", self.steady_state)
        LocatedError.raise_if_any((key, why, hint) for key, probe in probes.items() if _needs_node(probe))
        return self


class HookSection(Section):
    """The webhook that is notified of a failed rollout, so that a pipeline can revert the change."""

    url: Url = Field(
        shown=shown,
        examples=["https://api.github.com/repos/OWNER/REPO/dispatches"],
        description="URL that receives a JSON POST request. Its path and query string are redacted in all output.",
    )
    bearer: Token = Field(default=SecretStr(""), description="Bearer token for the server.")
    headers: Headers = Field(default={}, max_length=MAX_HEADERS, description="Additional HTTP headers.")
    ca: str = Field(
        default="",
        description="CA bundle to use instead of the system CAs. The path is relative to the configuration file.",
    )
    timeout: Duration = Field(
        default=timedelta(seconds=5),
        gt=timedelta(0),
        le=timedelta(seconds=10),
        description="Timeout for each attempt to call the webhook.",
    )

    @model_validator(mode="after")
    def _check_login(self) -> HookSection:
        LocatedError.raise_if_any(login_mistakes("url", self.url, self.bearer, self.headers))
        return self


class Immune(Section):
    """Settings for monitoring workloads after a fault or rollout, and for responding to failures. Off by default."""

    after_fault: Duration | None = Field(
        default=None,
        gt=timedelta(0),
        le=LONGEST,
        description="How long to keep monitoring the steady state after the last fault in a run.",
    )
    after_rollout: Duration | None = Field(
        default=None,
        gt=timedelta(0),
        le=LONGEST,
        description="How long to watch the steady state after a rollout completes.",
    )
    watch: tuple[WatchEntry, ...] = Field(
        default=(),
        description="Steady-state conditions to check after rollouts. The first entry that matches a workload applies.",
    )
    rollback: bool = Field(
        default=False,
        description=(
            "Roll back a rollout that fails the steady-state checks. Applies only to workloads with the label "
            "`simian-army/rollback: enabled`."
        ),
    )
    hook: HookSection | None = Field(
        default=None,
        description=(
            "Webhook to call when a rollout fails and the workload has the label `simian-army/rollback: enabled`. If "
            "the `immune.rollback` option is also set, the webhook is called only for workloads deployed by a GitOps "
            "tool."
        ),
    )
    commit_annotations: Names = Field(
        default=("simian-army/commit", "configmanagement.gke.io/token", "org.opencontainers.image.revision"),
        description="Annotations (on the pod template or workload) that hold the commit ID, in order of preference.",
    )

    def probes(self, number: int) -> dict[str, SteadyStateSection]:
        """Return the probes of ``immune.watch[number]``, keyed by paths such as ``immune.watch[0].steady_state[1]``."""
        return keyed(f"immune.watch[{number}].steady_state", self.watch[number].steady_state)

    @model_validator(mode="after")
    def _check_keys(self) -> Immune:
        consequences = {
            "watch": "these entries have no effect",
            "rollback": "nothing would be rolled back",
            "hook": "the hook would never be called",
        }
        mistakes = [
            (key, f"`after_rollout` is not set, so {why}", "add `after_rollout: 10m`")
            for key, why in consequences.items()
            if getattr(self, key) and not self.after_rollout
        ]
        names = [entry.name for entry in self.watch]
        mistakes += [
            (f"watch[{number}].name", f"two entries are named {name}", "names must be unique")
            for number, name in enumerate(names)
            if name in names[:number]
        ]
        LocatedError.raise_if_any(mistakes)
        return self


def _needs_node(probe: SteadyStateSection) -> bool:
    """Return True if the probe checks a node's pressure, or has the placeholder ``$node``."""
    queries = (probe.query, *probe.matchers)
    return probe.node_pressure or any("node" in query.names for query in queries if query)
