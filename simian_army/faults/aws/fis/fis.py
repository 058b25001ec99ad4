"""The ``fis`` fault: start an AWS Fault Injection Service experiment from a template, monitor it and stop it."""

import hashlib
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import ClassVar

from msgspec import Struct, field

from simian_army.core.fault_options import BLAST_RADIUS
from simian_army.core.model.entities import ABORTED, COMPLETED, STEPS, Evidence, Fault, Json, Mark, Selector, Target
from simian_army.core.model.params import Params, read_params
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import STAYS_UP
from simian_army.core.plugins.ports.aws import AwsRegion
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import NOTHING_CHANGED, Forbidden, Gone, PlatformError, Refused, SimianError, Unknown
from simian_army.core.util.text import join_first, maybe_quoted, one_line
from simian_army.faults.aws.common import (
    GROUP_PERMISSIONS,
    READ_PERMISSIONS,
    AwsFault,
    expect_free,
    last_check,
    under_mark,
)
from simian_army.faults.aws.container_hosts import ECS_HOST_PERMISSIONS, never_on_nodes
from simian_army.faults.aws.fis import refusals
from simian_army.faults.aws.fis.databases import plan_failovers, unconfirmed_failovers
from simian_army.faults.aws.fis.experiment import ENDED, STARTING, Experiment, list_experiments, tags_for
from simian_army.faults.aws.scale_in import ACCEPT, expect_unprotected, protection_warnings
from simian_army.faults.aws.scaling_groups import expect_in_service, expect_no_refresh, expect_replacement, read_groups
from simian_army.platforms.aws import marks
from simian_army.platforms.aws.fis import template as fis
from simian_army.platforms.aws.fis.actions import REBOOT
from simian_army.platforms.aws.fis.template import Template

LATE_START = 30.0
"""Seconds to wait for an experiment to appear if its start request got no response.

If the revert gave up too early, the experiment could start after its fault had been reported as reverted. If the
request never reached AWS, the revert stays pending for this long.
"""

_START_TAKES = 60.0  # seconds; FIS resolves its targets before the first action
_NAMED = 5  # how many reasons or resources a message lists; the rest are counted


class _Start(Struct):
    """The in-memory state of a request to start an FIS experiment.

    The state includes the time of the request, the experiment's ID and the selected resources.
    """

    sent: float | None = None
    id: str = ""
    chosen: Mapping[str, Sequence[str]] | None = None
    reach: Selector | None = None


class Fis(AwsFault):
    """Run an AWS Fault Injection Service (FIS) experiment template. The revert stops the experiment.

    - The template needs a stop condition, and must not run longer than the fault's duration (`hold`).
    - See [FIS experiments](../guides/aws.md#fis-experiments).
    """

    clock: Clock = field(default_factory=SystemClock)
    _starts: dict[str, _Start] = field(default_factory=dict)  # by client token
    name: ClassVar[str] = "fis"
    target_kind: ClassVar[str] = fis.KIND
    unavailable: ClassVar[str] = BLAST_RADIUS
    without_agent: ClassVar[str] = "FIS ends the experiment when its actions finish or a stop condition is triggered"
    params: ClassVar[Params] = {"accept": ACCEPT}
    undo: ClassVar[Mapping[str, str]] = {
        "template": "a hash of the template at the time of the safety checks",
        "checked": "the concatenated short hashes of the resources that FIS is allowed to select",
        "databases": "the pre-fault primary of each database that the experiment may target; omitted if there are none",
    }
    permissions: ClassVar[tuple[tuple[str], ...]] = (
        *READ_PERMISSIONS,
        *GROUP_PERMISSIONS,
        *ECS_HOST_PERMISSIONS,
        ("fis:ListExperimentTemplates",),
        ("fis:GetExperimentTemplate",),
        ("fis:GetSafetyLever",),
        ("fis:TagResource",),
        ("fis:UntagResource",),
        ("fis:StartExperiment",),
        ("fis:StopExperiment",),
        ("fis:ListExperiments",),
        ("fis:GetExperiment",),
        ("fis:ListExperimentResolvedTargets",),
        ("cloudwatch:DescribeAlarms",),
        ("ec2:DescribeInstanceTypes",),
        ("ec2:DescribeNetworkInterfaces",),
        ("ec2:DescribeSubnets",),
        ("ec2:DescribeVolumes",),
        ("iam:ListRoleTags",),
        ("rds:DescribeDBClusters",),
        ("rds:DescribeDBInstances",),
        ("tag:GetResources",),
        *((action,) for action in fis.DATABASE_READS),
    )
    optional_permissions: ClassVar[tuple[tuple[str], ...]] = GROUP_PERMISSIONS

    # Before the start

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return selectors for the resources that FIS could select or has selected, and anything running on them."""
        mark = _mark_among(fault.target.labels, fault)
        if mark is None:
            return _checked_template(fault).reach(fault.target.scope)
        start = self._start(fault, mark)
        if start.reach is None and (experiment := self._find(fault, mark)):
            with suppress(Forbidden):  # `observe` ends the fault
                self._wrong_choice(fault, start, experiment)
        return start.reach

    def most_unavailable(self, fault: Fault) -> int:
        """Return the worst-case number of instances that FIS could take down in one group."""
        template = _checked_template(fault)
        groups = {other.id: "" if other.facts.get(STAYS_UP) else other.group for other in fault.others}
        going = Counter[str]()
        for name, target in template.targets.items():
            found = refusals.candidates(fault.others, name) if template.stops(name) else []
            members = [Counter(groups[id_] for id_ in {each.id, *each.facts[fis.CARRIES]}) for each in found]
            for group in {*groups.values()} - {""}:
                worst = sorted((each[group] for each in members), reverse=True)
                going[group] += sum(worst[: target.most_chosen(len(found))])
        return max(going.values(), default=0)

    def irreversible_because(self, fault: Fault) -> str:
        """Describe the experiment's permanent effects, or return an empty string if it has none.

        The result is also empty if only the template's summary has been read, because the summary omits the actions.
        This method is called again once the full template has been read.
        """
        if fis.DEFINITION not in fault.target.facts:
            return ""
        return join_first(list(refusals.remains(_checked_template(fault), fault.others)), _NAMED, "; ")

    def always_denied_because(self, fault: Fault) -> str:
        """Return why the fault would harm a Kubernetes node, if it would."""
        return never_on_nodes(self.port, fault)

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        template = _checked_template(fault)
        region = self.port.region(fault.target)
        expect_free(self.port, fault)
        running = [each for each in list_experiments(region, fault.target.name) if each.status not in ENDED]
        _refuse(
            *refusals.of_length(template, fault.hold),
            *refusals.of_resources(template, fault.others),
            *refusals.of_hosts(self.port, fault.others),
            *refusals.of_account(template, region),
            *(f"{each}: wait until that experiment ends" for each in running),
        )
        expect_unprotected(self.port, fault, _instances_at_risk(fault))
        expect_no_refresh(self.port, fault)
        for group in read_groups(self.port, fault, fault.others):
            expect_in_service(group, refusals.candidates(fault.others))
            expect_replacement(self.port, group, _instances_at_risk(fault))
        checked = sorted(_short_hash(other.id) for other in refusals.candidates(fault.others))
        databases = plan_failovers(self.port, fault.others, self.clock.now())
        return {"template": template.digest, "checked": "".join(checked)} | (
            {"databases": databases} if databases else {}
        )

    def warnings(self, fault: Fault) -> Iterator[str]:
        """Yield warnings about effects that cannot be undone or checked."""
        template = _checked_template(fault)
        yield from filter(None, [self.irreversible_because(fault)])
        yield from protection_warnings(self.port, fault, _instances_at_risk(fault))
        yield from refusals.of_skipped_actions(template, fault.others)
        if any(other.kind == "network-interface" and other.facts.get(fis.IS_DATABASE) for other in fault.others):
            yield (
                "a target subnet contains a database or cache; Simian Army will not check whether that resource has "
                "a standby, or whether it recovers from the fault"
            )
        types = {target.resource_type for target in template.targets.values()}
        if fis.ROLE in types:
            yield "the injected API errors affect every workload that uses the IAM role, whether or not it opted in"
        if fis.FUNCTION in types:
            yield "the experiment affects a Lambda function only if the function has the FIS Lambda extension"

    def inject(self, fault: Fault, mark: Mark) -> None:
        under_mark(self.port, fault, mark, lambda: self._begin(fault, mark))

    def _begin(self, fault: Fault, mark: Mark) -> None:
        with last_check("no experiment was started"):
            obj = self.port.get(fault.target)
        if obj is None:
            raise Gone(f"{fault.target}: not found")
        if _read(obj).digest != _undo(fault, "template"):
            raise Refused("the template was modified after the safety checks")
        start = self._start(fault, mark)
        token = _token(fault, mark)
        # Recorded before the request: if its response is lost, the revert waits for a late start.
        start.sent = self.clock.monotonic()
        request = {"clientToken": token, "experimentTemplateId": fault.target.name, "tags": tags_for(mark)}
        try:
            answer = self.port.region(fault.target).act("fis", "StartExperiment", **request)
        except NOTHING_CHANGED:
            del self._starts[token]
            raise
        start.id = Experiment(answer.get("experiment", {})).id
        if not start.id:
            raise Unknown(f"{fault.target}: fis:StartExperiment returned no ID, but an experiment may be running")

    # While it runs

    def effect_delay(self, fault: Fault) -> float:
        """Return how long FIS may take to start an experiment, in seconds."""
        del fault
        return _START_TAKES

    def observe(self, fault: Fault) -> Evidence:
        """Check that FIS has selected its resources and started the experiment."""
        obj = self.port.get(fault.target)
        mark = _mark_among(obj["Tags"], fault) if obj else None
        if mark is None:
            detail = "the fault's tags are missing from the experiment template" if obj else "the template was deleted"
            return Evidence(holds=False, detail=detail, code=Code.LOST_MARK if obj else Code.OTHER)
        experiment = self._find(fault, mark)
        start = self._start(fault, mark)
        if experiment is None:
            return Evidence(holds=False, detail="this run's experiment has not appeared in FIS yet", under_way=True)
        ending, more = experiment.ending()
        if ending not in ("", COMPLETED):
            return Evidence(holds=False, detail=f"{experiment}{more}", ending=ending)
        try:
            wrong = self._wrong_choice(fault, start, experiment)
        except Forbidden as error:
            wrong = f"cannot check which resources FIS selected: {error}"
        if wrong:
            return Evidence(holds=False, detail=f"experiment {experiment.id}: {wrong}", ending=ABORTED)
        if start.chosen is None:
            return Evidence(holds=False, detail=str(experiment), under_way=True)
        arns = sorted({arn for arns in start.chosen.values() for arn in arns})
        detail = f"{experiment} on {join_first([one_line(arn.split(':', 5)[-1], 200) for arn in arns], _NAMED)}"
        is_over = ending and not self._is_effect_pending(fault, start, experiment)
        return Evidence(holds=True, detail=detail, ending=ending if is_over else "")

    def _is_effect_pending(self, fault: Fault, start: _Start, experiment: Experiment) -> bool:
        """Return True if it is too early to check for recovery, even though the FIS experiment has completed.

        For example, a reboot or a database failover may still be in progress.
        """
        if _reboots_instances(experiment) or self._is_loss_unnoticed(fault, experiment, start.chosen or {}):
            return True
        # If RDS has abandoned a failover, there is nothing to wait for, and the revert reports it.
        return any(each.under_way for each in self._unconfirmed_failovers(fault, start, experiment))

    def _unconfirmed_failovers(self, fault: Fault, start: _Start, experiment: Experiment) -> list[Evidence]:
        """Check that the databases selected by FIS have failed over. Return only the checks that did not pass."""
        before = (fault.undo or {}).get("databases")
        if not before:
            return []
        try:  # ``start.chosen`` is unset if another process started the experiment
            chosen = start.chosen or experiment.chosen(self.port.region(fault.target)) or {}
        except PlatformError as error:
            return [Evidence(holds=False, detail=f"the failover could not be verified: {error}")]
        arns = {arn for each in chosen.values() for arn in each}
        return list(unconfirmed_failovers(self.port, fault.target, before, arns))

    def _wrong_choice(self, fault: Fault, start: _Start, experiment: Experiment) -> str:
        """Verify that FIS is using the same template and resources that passed the safety checks.

        Return a description of any mismatch, or an empty string if none is found. Once the resources have been
        verified, they are saved in ``start.chosen`` and are not checked again.
        """
        if start.chosen is not None:
            return ""
        template = experiment.template
        if template is None or template.digest != _undo(fault, "template"):
            return "the template was modified after the safety checks"
        chosen = experiment.chosen(self.port.region(fault.target)) or {}
        checked = _undo(fault, "checked")
        known = {checked[at : at + _HASH] for at in range(0, len(checked), _HASH)}
        arns = [arn for each in chosen.values() for arn in each]
        wrong = [one_line(arn, 200) or "a resource without an ARN" for arn in arns if _short_hash(arn) not in known]
        if wrong:
            return f"FIS selected {join_first(wrong, _NAMED)}, which the safety checks did not cover"
        if experiment.status in STARTING:
            return ""
        unnamed = sorted({name for each in template.actions.values() for name in each.targets.values()} - {*chosen})
        if unnamed and not (template.may_skip and chosen):
            return (
                f"FIS has not reported any resources for target {maybe_quoted(unnamed[0])} in the experiment template"
            )
        start.reach = template.with_chosen(chosen).reach(fault.target.scope)
        start.chosen = chosen
        return ""

    def _is_loss_unnoticed(self, fault: Fault, experiment: Experiment, chosen: Mapping[str, Sequence[str]]) -> bool:
        """Return whether an Auto Scaling group still reports an instance as healthy after the experiment took it down.

        Until Auto Scaling detects the loss, the group would wrongly appear to have recovered.
        """
        actions = experiment.template.actions.values() if experiment.template else ()
        names = {name for action in actions if action.ends_instances for name in action.targets.values()}
        ended = {arn.rpartition("/")[2] for name in names for arn in chosen.get(name, ())}
        groups = [group.partition("/AutoScalingGroup/")[2] for group in fault.groups] if ended else []
        members = _members(self.port.region(fault.target), filter(None, groups))
        lost = (each for each in members if each["InstanceId"] in ended)
        return any(each["LifecycleState"] == "InService" and each["HealthStatus"].lower() == "healthy" for each in lost)

    # Reverting

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        start = self._start(fault, mark)
        try:
            experiment = self._find(fault, mark)
        except PlatformError:
            if start.id:  # stopping is harmless in any state; only the verification has to wait
                with suppress(SimianError):
                    self.port.region(fault.target).act("fis", "StopExperiment", id=start.id)
            raise
        if experiment is None and start.sent is not None and self.clock.monotonic() < start.sent + LATE_START:
            return Evidence(
                holds=False, detail="the experiment has not appeared in FIS yet, but may still start", under_way=True
            )
        if experiment and experiment.status not in (*ENDED, "stopping"):
            experiment = self._stop(fault, experiment)
        if experiment and experiment.status not in ENDED:
            return Evidence(holds=False, detail=f"{experiment}; waiting for it to end", under_way=True)
        self.port.unmark(fault.target, mark)
        if (obj := self.port.get(fault.target)) and self.port.has_mark(obj, mark):
            return Evidence(holds=False, detail="the experiment template still has this fault's tags", under_way=True)
        self._starts.pop(_token(fault, mark), None)
        if experiment is None:
            return Evidence(holds=True, detail="no FIS experiment was found for this run")
        return self._final_evidence(fault, mark, start, experiment)

    def _final_evidence(self, fault: Fault, mark: Mark, start: _Start, experiment: Experiment) -> Evidence:
        """Describe how a stopped or completed experiment ended."""
        ending, more = experiment.ending(mark.deadline)
        if ending in ("", COMPLETED) and (unconfirmed := self._unconfirmed_failovers(fault, start, experiment)):
            ending = ABORTED
            more = f", but {join_first([each.detail for each in unconfirmed], _NAMED, '; ')}"
        detail = f"{experiment}{more}; {experiment.summary}"
        return Evidence(holds=True, detail=detail, facts={STEPS: list(experiment.steps())}, ending=ending)

    def _stop(self, fault: Fault, experiment: Experiment) -> Experiment:
        """Stop an experiment, and return its new state."""
        region = self.port.region(fault.target)
        try:
            region.act("fis", "StopExperiment", id=experiment.id)
        except Refused:  # it may have ended just now, or not be ready for a stop yet
            experiment = Experiment.read(region, experiment.id)
            if experiment.status == "running":
                raise
            return experiment
        return Experiment.read(region, experiment.id)

    def _start(self, fault: Fault, mark: Mark) -> _Start:
        return self._starts.setdefault(_token(fault, mark), _Start())

    def _find(self, fault: Fault, mark: Mark) -> Experiment | None:
        """Return the fault's experiment. If another process started it, look it up by its tags."""
        start = self._start(fault, mark)
        region = self.port.region(fault.target)
        template_id = fault.target.name
        if not start.id:
            ours: list[Experiment] = []
            with suppress(PlatformError):  # the result for a deleted template is undocumented
                ours = [each for each in list_experiments(region, template_id) if each.is_of(mark, template_id)]
            ours = ours or [each for each in list_experiments(region) if each.is_of(mark, template_id)]
            start.id = ours[0].id if ours else ""
        return Experiment.read(region, start.id) if start.id else None


_HASH = 8  # characters


def _reboots_instances(experiment: Experiment) -> bool:
    """Return whether the experiment reboots instances, in which case the fault must stay active until its deadline.

    FIS merely requests the reboot, and EC2 reports the instance as running throughout, so there is no way to see when
    the reboot ends. Its effect shows only in the steady-state checks.
    """
    template = experiment.template
    return template is not None and any(action.action_id == REBOOT for action in template.actions.values())


def _short_hash(arn: str) -> str:
    return hashlib.sha256(arn.encode()).hexdigest()[:_HASH]


def _token(fault: Fault, mark: Mark) -> str:
    """Return the idempotency token, which prevents a duplicate request from starting a second experiment."""
    return f"simian-{mark.fleet}-{mark.run}-{fault.target.name}"


def _undo(fault: Fault, key: str) -> str:
    return str((fault.undo or {}).get(key, ""))


def _mark_among(tags: Mapping[str, str], fault: Fault) -> Mark | None:
    """Return the mark that this fault stored in the experiment template's tags, or None. The mark holds the run ID."""
    found = (marks.read_mark(tags, fleet) for fleet in sorted(marks.fleets(tags)))
    return next((mark for mark in found if mark and (mark.kind, mark.undo) == (fault.kind, fault.undo)), None)


def _read(described: Json) -> Template:
    try:
        template = Template.read(described)
        # Computing the length raises an error for an invalid template, so do it while the error is handled.
        _ = template.length
    except (ValueError, OverflowError) as error:
        raise Refused(f"cannot parse the template: {one_line(str(error), 200)}") from error
    return template


def _instances_at_risk(fault: Fault) -> list[Target]:
    """Return the instances that the experiment could take down, directly or through their volume or subnet."""
    return [other for other in fault.others if other.kind == "instance" and not other.facts.get(STAYS_UP)]


def _checked_template(fault: Fault) -> Template:
    """Parse and validate the fault's experiment template.

    The template is read from ``Target.facts`` rather than from AWS, to get the same version that the guards checked.

    Raises:
        Refused: the template itself is invalid or unsafe. The resources that it matches are not checked here.
    """
    template = _read(fault.target.facts.get(fis.DEFINITION) or {})
    _refuse(*refusals.of_template(template, fault.target))
    return template


def _refuse(*reasons: str) -> None:
    if reasons:
        raise Refused(join_first(reasons, _NAMED, "; "))


def _members(region: AwsRegion, groups: Iterable[str]) -> list[Json]:
    """Return the instances in the named Auto Scaling groups, as listed by ``DescribeAutoScalingGroups``."""
    answers = (region.read("autoscaling", "DescribeAutoScalingGroups", AutoScalingGroupNames=[name]) for name in groups)
    return [member for answer in answers for group in answer["AutoScalingGroups"] for member in group["Instances"]]
