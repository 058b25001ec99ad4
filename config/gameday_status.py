"""The status of a GameDay resource, from which the CRD's status schema is generated."""

from typing import Annotated, Literal

from msgspec import Meta, Struct, field

Phase = Literal["Invalid", "Pending", "Scheduled", "Suspended", "Running", "Waiting", "Finished"]


class Condition(Struct, frozen=True, rename="camel"):
    """A standard Kubernetes status condition.

    `kubectl wait` uses `observedGeneration` to ignore stale conditions.
    """

    type: str
    status: Literal["True", "False", "Unknown"]
    reason: str
    message: str
    observed_generation: int
    last_transition_time: str


class StepStatus(Struct, frozen=True, omit_defaults=True):
    """The progress of one step."""

    number: int
    name: str
    state: str
    message: str = ""
    causes: Annotated[
        tuple[str, ...], Meta(description="A code for each cause of a failure in this namespace, such as no-room.")
    ] = ()


class OrderStatus(Struct, frozen=True):
    """The command in a GameDay resource's annotation, and the agent's response to that command."""

    given: str
    answer: str


class Status(Struct, frozen=True, rename="camel", omit_defaults=True):
    """A GameDay's status, which the agent derives from the ledger. Editing the status does not start a game day."""

    observed_generation: Annotated[int, Meta(description="The last generation observed by the agent.")] = -1
    fleet: Annotated[str, Meta(description="The Simian Army installation (fleet) that manages this object.")] = ""
    phase: Annotated[
        Phase | None, Meta(description="The current phase. `Waiting` means that a user needs to take action.")
    ] = None
    message: Annotated[str, Meta(description="A human-readable description of the phase or result.")] = ""
    dry_run: Annotated[bool, Meta(description="Whether this is a dry run. A dry run makes no changes.")] = False
    result: Annotated[str, Meta(description="The result: passed, failed, inconclusive or not tested.")] = ""
    qualifier: Annotated[str, Meta(description="What a pass leaves unproven, such as unmeasured.")] = ""
    day: Annotated[str, Meta(description="The ID of this GameDay's most recent run.")] = ""
    step: Annotated[str, Meta(description="Progress through the steps, such as 2/5.")] = ""
    steps: Annotated[tuple[StepStatus, ...], Meta(description="The state of each step.")] = ()
    start_time: Annotated[str, Meta(description="When the game day started.")] = ""
    completion_time: Annotated[str, Meta(description="When the game day ended.")] = ""
    next_time: Annotated[str, Meta(description="When the next game day is scheduled to start.")] = ""
    report: Annotated[str, Meta(description="The command with which an operator prints the report.")] = ""
    commands: Annotated[dict[str, str], Meta(description="The available commands.")] = field(default_factory=dict)
    order: Annotated[
        OrderStatus | None, Meta(description="The agent's response to the last command, such as pause or skip.")
    ] = None
    conditions: Annotated[
        tuple[Condition, ...],
        Meta(description="Condition types: Ready, Running, Finished, Passed, Reconciling and Stalled."),
    ] = ()
