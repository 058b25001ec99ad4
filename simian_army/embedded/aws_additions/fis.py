"""Simulate AWS Fault Injection Service (FIS) experiments.

In moto, an experiment completes as soon as it has been read three times, so moto is used only to store the templates.
"""

from typing import ClassVar

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.embedded.aws_additions.base import Addition, AwsError, AwsRequest, Body

STOPPED_BY_USER = "Experiment stopped by user."
STOP_CONDITION = "Experiment halted by stop condition."

_NEXT = {"pending": "initiating", "initiating": "running", "stopping": "stopped"}
_ENDED = ("completed", "stopped", "failed", "cancelled")
_SUMMARY = ("id", "arn", "experimentTemplateId", "state", "creationTime", "tags", "experimentOptions")


class Fis(Addition):
    """Simulates FIS experiments, which change no resources and run until they are stopped or a test calls ``end``.

    - ``experiments``: all experiments, by ID. ``lever``: the status of the safety lever (the FIS emergency stop).
    - ``choices``: the ARNs that each target resolves to, by target name. A target that is not listed resolves to its
      own ``resourceArns``.
    - ``is_slow``: if True, an experiment stays in a transient state, such as ``initiating``, until a test calls
      ``advance``. Otherwise, it advances whenever it is read.
    """

    service: ClassVar[str] = "fis"

    def __init__(self) -> None:
        self.experiments: dict[str, Body] = {}
        self.choices: dict[str, list[str]] = {}
        self.lever = "disengaged"
        self.is_slow = False
        self.clock: Clock = SystemClock()

    def active(self) -> list[Body]:
        """Return the experiments that have not ended."""
        return [each for each in self.experiments.values() if each["state"]["status"] not in _ENDED]

    def advance(self, experiment: Body) -> None:
        """Advance an experiment to its next state, if the current state is transient."""
        state = experiment["state"]
        must_choose = experiment["experimentOptions"]["emptyTargetResolutionMode"] == "fail"
        if state["status"] == "initiating" and must_choose and not all(self._chosen(experiment).values()):
            self.end(experiment, "failed", "Target resolution returned empty set.")
        elif state["status"] in _NEXT:
            self.end(experiment, _NEXT[state["status"]], state["reason"])

    def end(self, experiment: Body, status: str, reason: str = "Experiment completed.") -> None:
        """Set the status of an experiment and its actions.

        In this simulation, actions with ``startAfter`` start only when the experiment is set to ``completed``.
        """
        now = self.clock.now()
        change = {"state": {"status": status, "reason": reason}, **({"endTime": now} if status in _ENDED else {})}
        experiment |= change
        for action in experiment["actions"].values():
            if status == "completed" or (status == "running" and not action.get("startAfter")):
                action.setdefault("startTime", now)
            if "startTime" in action:
                action.update(change)
            elif status in _ENDED:
                action["state"] = {"status": "cancelled"}

    def start_experiment(self, request: AwsRequest) -> Body:
        """Start an experiment, or return the existing one if the request reuses a client token."""
        started = request.usual_answer()["experiment"]
        if started["id"] not in self.experiments:
            self.experiments[started["id"]] = started
            if self.lever != "disengaged":
                self.end(started, "cancelled", "The safety lever is engaged.")
        return {"experiment": self.experiments[started["id"]]}

    def get_experiment(self, request: AwsRequest) -> Body:
        """Return an experiment.

        Unless ``is_slow`` is set, the experiment first moves past any transient states, such as ``initiating``.
        """
        experiment = self._named(request.params["id"])
        while not self.is_slow and experiment["state"]["status"] in _NEXT:
            self.advance(experiment)
        return {"experiment": experiment}

    def stop_experiment(self, request: AwsRequest) -> Body:
        """Begin stopping an experiment."""
        experiment = self._named(request.params["id"])
        if experiment["state"]["status"] in _ENDED:
            raise AwsError("ValidationException", "The experiment has ended.")
        self.end(experiment, "stopping", STOPPED_BY_USER)
        return {"experiment": experiment}

    def list_experiments(self, request: AwsRequest) -> Body:
        """List the experiments in the region, or only those started from one template."""
        wanted = request.params.get("experimentTemplateId")
        found = [each for each in self.experiments.values() if each["arn"].split(":")[3] == request.region]
        listed = [each for each in found if wanted in (None, each["experimentTemplateId"])]
        return {"experiments": [{key: each[key] for key in _SUMMARY} for each in listed]}

    def list_experiment_resolved_targets(self, request: AwsRequest) -> Body:
        """List an experiment's resolved targets, in pages."""
        experiment = self._named(request.params["id"])
        if experiment["state"]["status"] == "pending":
            raise AwsError("ValidationException", "Target resolution is ongoing.")
        rows = [
            {"resourceType": target["resourceType"], "targetName": name, "targetInformation": {"arn": arn}}
            for name, target in experiment["targets"].items()
            for arn in self._chosen(experiment)[name]
        ]
        first = int(request.params.get("nextToken", 0))
        last = first + int(request.params.get("maxResults", 100))
        return {"resolvedTargets": rows[first:last], **({"nextToken": str(last)} if rows[last:] else {})}

    def get_safety_lever(self, request: AwsRequest) -> Body:
        """Return the FIS safety lever. The simulation has only one."""
        return {
            "safetyLever": {
                "id": request.params["id"],
                "state": {"status": self.lever, "reason": "state set by the test suite"},
            }
        }

    def _chosen(self, experiment: Body) -> dict[str, list[str]]:
        targets = experiment["targets"].items()
        return {name: self.choices.get(name, target.get("resourceArns", [])) for name, target in targets}

    def _named(self, experiment_id: str) -> Body:
        if experiment_id not in self.experiments:
            raise AwsError("ResourceNotFoundException", f"Experiment not found: {experiment_id}", 404)
        return self.experiments[experiment_id]
