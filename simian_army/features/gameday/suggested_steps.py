"""List suitable game day steps for a workload, and write the chosen ones to a file for the user to edit and run."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta

from simian_army.agent.game_day_steps import Step
from simian_army.core.events.payloads.older_keys import EXPECTATIONS
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.kubernetes.workload_facts import PastFault
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.proxy_faults import PROXY_POD_FAULTS
from simian_army.core.model.targets import group_names
from simian_army.core.model.waivers import waive_options
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.log import warn
from simian_army.core.util.manual_pages import manual_page
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.results.base.result import INJECTED
from simian_army.terminal.output import wrap_text

HOLD = timedelta(minutes=2)
"""How long a suggested step's fault stays active: long enough for clients to notice."""

IMPORTANCE = (
    *("pod-evict", "service-latency", "node-drain", "dependency-latency", "config-fault", "scale-down"),
    *("zone-outage", "rollout-restart", "pod-delete"),
    *("db-failover", "task-stop", "instance-terminate", "instance-stop", "zone-shift", "fis"),
)
"""Fault kinds, most important first. The order decides which steps to keep if a game day would have too many."""

WIDTH = 100
_PLAIN = re.compile(r"[\w./ -]+", re.ASCII)  # strings that need no quotes in YAML


class WorkloadContext(Value):
    """A workload and its related resources.

    - ``pods``: its replica count.
    - ``service``: a Service that selects its pods. ``host``: an ExternalName Service in its namespace.
    - ``setting``: a ConfigMap that it uses, and one of that ConfigMap's keys.
    - ``node``: the node that runs the largest number of its pods.
    - ``zones``: the number of zones that its pods run in.
    """

    workload: Target
    pods: int
    service: str = ""
    host: str = ""
    setting: tuple[str, str] = ("", "")
    node: str = ""
    zones: int = 0


class SuggestedStep(Value):
    """A suggested game day step, and the reason for suggesting it."""

    step: Step
    reason: str


def find_readable(platform: Platform, selector: Selector) -> Sequence[Target]:
    """Return the targets that match the selector. If they cannot be read, log a warning and return no targets."""
    try:
        return platform.find(selector)
    except PlatformError as error:
        warn(
            "skipping some step suggestions because their targets could not be listed",
            about=selector.kind,
            why=str(error),
        )
        return ()


def possible_steps(about: WorkloadContext) -> list[SuggestedStep]:
    """Return the game day steps that apply to a workload, starting with the least disruptive."""
    scope = about.workload.scope
    name = f"{about.workload.scope}/{about.workload.name}"
    workload = f"{about.workload.kind} {name}"
    config, key = about.setting
    steps = [
        (True, Step(name="A pod is evicted", fault="pod-evict", target=name), "Every node upgrade evicts pods."),
        (
            True,
            Step(name="All pods are replaced", fault="rollout-restart", target=workload),
            "Every release replaces all pods. This should not affect clients.",
        ),
        (
            about.service,
            _held(
                "The service responds slowly", "service-latency", f"service {scope}/{about.service}", latency="300ms"
            ),
            f"Clients of the Service {about.service} should handle slow responses with suitable timeouts and retries.",
        ),
        (
            about.host,
            _held(
                "An external host responds slowly", "dependency-latency", f"service {scope}/{about.host}", latency="1s"
            ),
            f"The Service {about.host} points to an external host, which is outside your control.",
        ),
        (
            True,
            Step(name="A pod is killed", fault="pod-delete", target=name, params={"grace": 1}),
            "Machines fail without warning, so a pod may have no time to finish its requests.",
        ),
        (
            about.pods > 1,
            _held("A replica is missing", "scale-down", workload, to=about.pods - 1),
            "While one pod is down, the remaining pods should handle its traffic.",
        ),
        (
            config,
            _held("A ConfigMap value is empty", "config-fault", f"configmap {scope}/{config}", key=key),
            f"The workload uses the ConfigMap {config}, and should either tolerate an invalid value or raise an alert.",
        ),
        (
            about.node,
            _held("A node is drained", "node-drain", f"node {about.node}"),
            f"Any node can fail, and {about.node} runs the largest share of the workload's pods.",
        ),
        (
            about.zones > 1,
            _held("A zone fails", "zone-outage", f"node {about.node}"),
            f"The workload runs in {about.zones} zones, so it should survive the loss of one zone.",
        ),
    ]
    return [SuggestedStep(step, reason) for applies, step, reason in steps if applies]


def _held(name: str, fault: str, target: str, **params: object) -> Step:
    # Open connections bypass a delay, and nearly every client keeps its connections open.
    measures = MeasureOptions(restart_callers=fault in PROXY_POD_FAULTS)
    return Step(name=name, fault=fault, target=target, params=params, hold=HOLD, measures=measures)


def by_urgency(steps: Sequence[SuggestedStep], faults: Sequence[PastFault]) -> list[SuggestedStep]:
    """Sort the steps by each fault's latest result: failed first, then untested, then the rest."""
    latest = latest_outcomes(faults)

    def key(suggested: SuggestedStep) -> tuple[int, int]:
        past = latest.get(suggested.step.fault)
        urgency = 1 if past is None else 0 if past.outcome == "bad" else 2
        return urgency, IMPORTANCE.index(suggested.step.fault)

    return sorted(steps, key=key)


def latest_outcomes(faults: Sequence[PastFault]) -> Mapping[str, PastFault]:
    """Return the latest fault of each kind that had a conclusive result. ``faults`` must be sorted newest first."""
    return {fault.kind: fault for fault in reversed(faults) if fault.outcome != "inconclusive"}


class Suggestion(Value):
    """A suggested game day for one workload.

    - ``within``: how long the workload may take to recover.
    - ``left_out``: for each omitted fault kind, the reason why the guards would deny it.
    - ``note``: a comment for the top of the file; may be empty.
    - ``waivers``: the limits that the command must waive for every step to run.
    """

    workload: Target
    steps: Sequence[SuggestedStep]
    within: timedelta
    left_out: Mapping[str, str]
    note: str = ""
    waivers: frozenset[str] = frozenset()

    def command(self, file: str) -> str:
        """Return the command that runs the game day in ``file``."""
        return simian("gameday {}", file) + waive_options(self.waivers, f"game day for {self.workload.name}")


def write_suggestion(suggestion: Suggestion) -> str:
    """Render a suggested game day as the text of a YAML file."""
    about = suggestion.workload
    workload = group_names(about)[2] if about.platform == "aws" and about.group else f"{about.scope}/{about.name}"
    lines = [
        *comment_lines(
            f"A game day for {workload if about.platform == 'aws' else about}. "
            f"For the file format, see {manual_page('reference/game-days.md')}"
        ),
        *comment_lines(suggestion.note),
        f"name: {json.dumps(f'{workload} survives small and large failures')}",
        *_steady_state(suggestion),
        *step_lines(suggestion.steps),
    ]
    if suggestion.left_out:
        lines += ["", *comment_lines("These faults were omitted because safety guards would deny them:")]
        lines += [
            line for kind, why in suggestion.left_out.items() for line in comment_lines(f"- {kind}: {why}", more="  ")
        ]
    return "\n".join(lines) + "\n"


def step_lines(steps: Sequence[SuggestedStep]) -> Iterator[str]:
    """Yield the ``steps`` of a game day's file, each after its reason."""
    yield "steps:"
    for suggested in steps:
        yield from comment_lines(suggested.reason, "  ")
        yield from _step(suggested.step)


def _steady_state(suggestion: Suggestion) -> list[str]:
    about = suggestion.workload
    if about.platform == "aws":
        advice = "This game day checks only that the AWS resources recover. To check your application too, add:"
        return [*comment_lines(advice), "# steady_state: [{http: YOUR-HEALTH-PAGE, recovers_within: 2m}]"]
    probe = f"{{workload: {about.scope}/{about.name}, within: {_duration(suggestion.within)}}}"
    return ["steady_state:", f"  - {probe}  # the workload must recover within this time after each fault"]


def _step(step: Step) -> Iterator[str]:
    yield f"  - name: {json.dumps(step.name)}"
    if step.monkey:
        yield f"    monkey: {json.dumps(step.monkey)}"
    else:
        yield f"    fault: {step.fault}"
    yield f"    target: {step.target if _PLAIN.fullmatch(step.target) else json.dumps(step.target)}"
    if step.params and not step.monkey:
        yield f"    params: {json.dumps(step.params)}"
    if step.hold:
        yield f"    hold: {_duration(step.hold)}"
    if step.measures.restart_callers and not step.monkey:
        yield "    restart_callers: true"
    if step.pause:
        yield f"    pause: {_duration(step.pause)}  # matches safety.budget.cooldown"
    if step.expect != INJECTED:
        yield f"    expect: {EXPECTATIONS.get(step.expect, step.expect)}"


def comment_lines(text: str, indent: str = "", more: str = "") -> list[str]:
    """Wrap text into YAML comment lines. Continuation lines are indented by ``more``."""
    return [f"{indent}# {line}" for line in wrap_text(text, WIDTH, more)]


def _duration(length: timedelta) -> str:
    """Format a duration in the largest unit that gives a whole number, such as ``90s``, ``5m`` or ``1h``."""
    seconds = int(length.total_seconds())
    unit, size = next((unit, size) for unit, size in (("h", 3600), ("m", 60), ("s", 1)) if seconds % size == 0)
    return f"{seconds // size}{unit}"
