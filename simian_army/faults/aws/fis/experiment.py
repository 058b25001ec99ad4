"""Inspect an FIS experiment: who started it, which resources it selected, its progress and its outcome."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta

from simian_army.core.model.entities import ABORTED, BROKEN, COMPLETED, Json, Mark
from simian_army.core.plugins.ports.aws import AwsRegion
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.text import join_first, maybe_quoted, one_line
from simian_army.core.util.values import Value
from simian_army.platforms.aws.fis.template import ON_EXPERIMENTS, Template, moment

STARTING = ("pending", "initiating")
ENDED = ("completed", "stopped", "failed", "cancelled")

_NOT_STARTED = (*STARTING, "cancelled", "skipped")
_LEEWAY = timedelta(seconds=5)  # the tolerated skew between our clock and AWS's
_MOST_TEXT = 512


def tags_for(mark: Mark) -> dict[str, str]:
    """Return the tags that identify a fault's experiment."""
    deadline = f"{mark.deadline.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"
    return dict(zip(ON_EXPERIMENTS, (mark.fleet, mark.run, deadline), strict=True))


def list_experiments(region: AwsRegion, template_id: str = "") -> list[Experiment]:
    """Return summaries (ID, state and tags) of one template's experiments, or of all experiments."""
    wanted = {"experimentTemplateId": template_id} if template_id else {}
    return [Experiment(each) for each in region.each("fis", "ListExperiments", "experiments", **wanted)]


class Experiment(Value):
    """Wraps an experiment as returned by the FIS API. Treat all strings in it as untrusted input."""

    described: Json

    @classmethod
    def read(cls, region: AwsRegion, experiment_id: str) -> Experiment:
        """Read the full description of an experiment."""
        return cls(region.read("fis", "GetExperiment", id=experiment_id).get("experiment", {}))

    def __str__(self) -> str:
        """Describe the state, such as ``experiment EXP1 is stopped (Experiment halted by stop condition)``."""
        verb = "has" if self.status in ("completed", "failed") else "is"
        reason = "" if self.status in (*STARTING, "running", "completed") else _reason(self.described)
        return f"experiment {self.id} {verb} {self.status}{reason}"

    @property
    def id(self) -> str:
        """The experiment ID."""
        return str(self.described.get("id", ""))

    @property
    def status(self) -> str:
        """The experiment's status in FIS, such as ``running`` or ``stopped``."""
        return _status(self.described)

    def is_of(self, mark: Mark, template_id: str) -> bool:
        """Return whether the experiment was started by the fault that ``mark`` identifies."""
        tags = self.described.get("tags") or {}
        return self.described.get("experimentTemplateId") == template_id and tags_for(mark).items() <= tags.items()

    def chosen(self, region: AwsRegion) -> dict[str, list[str]] | None:
        """Return the ARNs that FIS selected, keyed by target name, or None while it is still resolving targets.

        A resource that FIS reports without an ARN appears as an empty string.
        """
        try:
            resolved = region.each("fis", "ListExperimentResolvedTargets", "resolvedTargets", experimentId=self.id)
        except PlatformError as error:
            if isinstance(error, Forbidden) or self.status not in STARTING:
                raise
            return None  # FIS returns an error until it has resolved the targets
        chosen: dict[str, list[str]] = {}
        for each in resolved:
            about = each.get("targetInformation") or {}  # AWS does not document its keys
            arn = about.get("arn") or next((text for text in about.values() if text.startswith("arn:")), "")
            chosen.setdefault(each.get("targetName", ""), []).append(arn)
        return chosen

    def ending(self, deadline: datetime | None = None) -> tuple[str, str]:
        """Return how the experiment ended, as ``(ending, note)``. Both are empty while it is still running.

        ``ending`` is a value for ``Evidence.ending``, such as ``ABORTED``, and ``note`` is extra detail to append to
        the experiment's status message. An experiment that was stopped at the fault's ``deadline`` is not considered
        aborted, as long as all of its actions had started.
        """
        status = self.status
        ended = moment(self.described.get("endTime"))
        if status in (*STARTING, "running"):
            return "", ""
        if status != "completed" and not any(map(_has_started, self._actions.values())):
            return ABORTED, "; no action started"
        # FIS has no code for a triggered stop condition. The reason for a *failed* experiment contains the same words
        # if FIS could not evaluate the alarm, which says nothing about the system under test.
        if status in ("stopping", "stopped") and "stop condition" in _reason(self.described).lower():
            return BROKEN, ""
        if status == "failed":
            return ABORTED, "; FIS might not have rolled back the experiment, so check that the targets have recovered"
        is_on_time = status == "stopped" and deadline and ended and ended >= deadline - _LEEWAY
        if self._missed or not (status == "completed" or is_on_time):
            return ABORTED, self._missed
        return COMPLETED if status == "completed" else "", ""

    @property
    def _missed(self) -> str:
        """A clause that lists the actions that failed or never started; empty if there are none."""
        missed = [
            f"{maybe_quoted(name)} ({_status(action)})"
            for name, action in self._actions.items()
            if _status(action) == "failed" or not _has_started(action)
        ]
        return f"; actions not tested: {join_first(missed, 5)}" if missed else ""

    @property
    def _actions(self) -> Mapping[str, Json]:
        return self.described.get("actions") or {}

    @property
    def template(self) -> Template | None:
        """The template as it was when the experiment started, or None if it cannot be parsed."""
        try:
            return Template.read(self.described)
        except ValueError:
            return None

    @property
    def summary(self) -> str:
        """The result of each action, and the location of the FIS report if there is one."""
        actions = [f"{maybe_quoted(name)} {_status(each)}" for name, each in self._actions.items()]
        return f"actions: {', '.join(actions)}{self._report}"

    @property
    def _report(self) -> str:
        report = self.described.get("experimentReport") or {}
        place = (self.described.get("experimentReportConfiguration") or {}).get("outputs", {}).get("s3Configuration")
        if files := [one_line(each.get("arn", ""), _MOST_TEXT) for each in report.get("s3Reports") or ()]:
            return f"; FIS report: {', '.join(files)}"
        if _status(report) in ("failed", "cancelled"):
            return f"; FIS report: {_status(report)}{_reason(report)}"
        if not place:
            return ""
        folder = one_line(f"s3://{place.get('bucketName')}/{place.get('prefix', '')}", _MOST_TEXT)
        return f"; the FIS report is not available yet (check {folder} later)"

    def steps(self) -> Iterator[dict[str, str]]:
        """Yield a timeline entry for the start and the end of each action, as ``{"at": ISO time, "text": message}``.

        The entries are stored in ``Evidence.facts[STEPS]``.
        """
        for name, action in self._actions.items():
            about = f"FIS action {maybe_quoted(name)} ({one_line(action.get('actionId', ''), 128)})"
            end = _status(action) + ("" if _status(action) == "completed" else _reason(action))
            for key, text in (("startTime", "started"), ("endTime", end)):
                if at := moment(action.get(key)):
                    yield {"at": at.isoformat(), "text": f"{about} {text}"}


def _has_started(action: Json) -> bool:
    # An action that is still pending when the experiment stops may be reported as stopped, without a start time.
    return _status(action) == "completed" or (_status(action) not in _NOT_STARTED and "startTime" in action)


def _status(described: Json) -> str:
    return str((described.get("state") or {}).get("status", "unknown"))


def _reason(described: Json) -> str:
    reason = one_line((described.get("state") or {}).get("reason", ""), _MOST_TEXT).removesuffix(".")
    return f" ({reason})" if reason else ""
