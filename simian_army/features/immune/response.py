"""Respond to a rollout that made a workload unhealthy, by rolling it back or calling a webhook.

The response is recorded in the ledger first, so that the same rollout is not handled twice.
"""

import hashlib
from functools import partial
from itertools import chain

from simian_army.agent.revisions import ARGO
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.results import CaseRow, ReleaseRow
from simian_army.core.model.entities import Json
from simian_army.core.util.errors import AlreadyThere, Refused, SimianError
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.text import one_line
from simian_army.core.util.values import Value, replace
from simian_army.engine.context import EngineContext
from simian_army.faults.kubernetes.common.gitops import deployer_of
from simian_army.features.immune import argo
from simian_army.features.immune.hook import Hook
from simian_army.features.immune.rollback import OPT_IN, RollbackAction, check_is_newest, has_opted_in, prepare_rollback
from simian_army.features.immune.rollouts import Rollout
from simian_army.features.immune.watch import Watch
from simian_army.platforms.kubernetes.api.kinds import find_kind
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.results.base.run_record import FAULT_PHASES
from simian_army.safety.opt_in import find_opt_out

LONGEST_REASON = 500
"""The maximum number of characters in the failure reason that is sent to the rollback webhook."""


class RollbackPlan(Value):
    """The actions that undo a rollout. ``left`` describes any remaining manual work.

    ``aborts`` is True if the first action aborts an Argo Rollout.
    """

    actions: tuple[RollbackAction, ...]
    left: str = ""
    aborts: bool = False

    def __str__(self) -> str:
        return ", and ".join(action.what for action in self.actions)


class Response(Value):
    """The outcome of handling a failed rollout.

    ``has_restored`` is True if the previous release's pods are being restored.
    """

    case: CaseRow
    text: str
    has_restored: bool = False


class _ActionResult(Value):
    text: str
    warnings: tuple[str, ...] = ()
    has_restored: bool = False


class Responder(Value):
    """Rolls back failed rollouts, either directly or by calling a webhook.

    - ``rollback``: True if the agent may roll back workloads itself.
    - ``hook``: the webhook to call if ``rollback`` is off, or if a GitOps tool manages the workload.
    - ``cluster_uid``: the UID of the only cluster in which rollbacks are allowed.
    """

    context: EngineContext
    cluster: Kubernetes
    cluster_uid: str = ""
    rollback: bool = False
    hook: Hook | None = None

    def respond(self, watch: Watch, rollout: Rollout, reason: str) -> Response:
        """Undo a failed rollout if rollbacks are allowed. Return the action taken, or the reason for taking none."""
        case = self._case(watch, rollout, reason)
        is_dry_run = watch.record.run.dry_run
        try:
            plan = self._plan(rollout, case.data)
            self._check(watch, rollout)
            if not is_dry_run:
                plan = self._record(watch, rollout, plan, case)
        except AlreadyThere:
            return Response(case, "rollback skipped: this revision has already been rolled back once")
        except SimianError as error:
            return Response(case, f"{'would not be' if is_dry_run else 'not'} rolled back: {error}")
        if is_dry_run:
            done = [_ActionResult(f"dry run: would {plan}", plan.actions[0].warnings)]
        else:
            done = [_carry_out(action) for action in plan.actions]
        texts = (*(each.text for each in done), plan.left, *(text for each in done for text in each.warnings))
        return Response(case, "; ".join(filter(None, texts)), any(each.has_restored for each in done))

    def _record(self, watch: Watch, rollout: Rollout, plan: RollbackPlan, case: CaseRow) -> RollbackPlan:
        """Record the rollback in the ledger before it starts, and return the plan to carry out.

        Each rollout is normally rolled back only once. The exception is an aborted Argo Rollout that is retried and
        fails again: the returned plan aborts it again, but does not call the configured webhook (``immune.hook``) a
        second time.

        Raises:
            AlreadyThere: the plan has run before and must not be repeated.
            LedgerError: the rollback could not be written to the ledger.
        """

        def append(plan: RollbackPlan, key: str) -> RollbackPlan:
            found = watch.found("rollback", f"{rollout}: about to {plan}", key, FindingData(case=case))
            self.context.ledger.append(found)
            return plan

        try:
            return append(plan, _key(rollout))
        except AlreadyThere:
            if not plan.aborts:
                raise
        # A retried Argo Rollout keeps its revision. Another abort is harmless, but the hook is called only once.
        return append(replace(plan, actions=plan.actions[:1]), f"{_key(rollout)}/{watch.record.run.id}")

    def is_way_back(self, rollout: Rollout) -> bool:
        """Return True if this rollout returns the workload to the release that preceded a failed rollout.

        Such a rollout must not be rolled back, because that would restore the bad release.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        cases = [FindingData.of(event).case for event in self.context.ledger.with_key(_key_of(rollout))][-1:]
        return any(
            case and (case.new.revision, case.old.images) == (rollout.old.revision, rollout.new.images)
            for case in cases
        )

    def _case(self, watch: Watch, rollout: Rollout, reason: str) -> CaseRow:
        """Return the details of a failed rollout, for use as the webhook and notification payload.

        The payload's ID depends only on the rollout, so it stays the same across retries, regardless of which agent
        sends it.
        """
        workload = rollout.workload
        old = rollout.old
        new = rollout.new
        return CaseRow(
            id=hashlib.sha256(_key(rollout).encode()).hexdigest()[:20],
            fleet=self.context.fleet,
            run=watch.record.run.id,
            workload={"kind": find_kind(workload.kind).name, "namespace": workload.scope, "name": workload.name},
            old=ReleaseRow(revision=old.revision, images=old.images, commit=old.commit or None),
            new=ReleaseRow(revision=new.revision, images=new.images, commit=rollout.commit or None),
            reason=one_line(reason, LONGEST_REASON),
        )

    def _plan(self, rollout: Rollout, case: Json) -> RollbackPlan:
        """Read the workload and return the rollback plan, without changing anything.

        Raises:
            SimianError: the rollback is not allowed, or the workload cannot be read. The message gives the reason and
                the next step.
        """
        cluster = self.cluster
        is_argo = rollout.workload.kind == ARGO
        found = cluster.get(rollout.workload)
        if found is None:
            raise Refused(f"{rollout.workload} no longer exists")
        deployment = argo.referenced_deployment(cluster, rollout, found) if is_argo else None
        tool = deployer_of(found) or deployer_of(deployment or {})
        change = f"commit {rollout.commit}" if rollout.commit else "the change"
        in_git = (
            tool and f"this workload is deployed by {tool}, which would undo a rollback: revert {change} in Git instead"
        )
        can_abort = is_argo and self.rollback and argo.is_under_way(found)
        if tool and not (self.hook or can_abort):
            raise Refused(in_git)
        if not tool:
            _check_no_operator(found, deployment or {})
        self._check_consent(rollout, found, in_git)
        if is_argo:
            argo.check_is_newest(rollout, found, deployment)
        else:
            check_is_newest(cluster, rollout, found)
        abort = (argo.prepare_abort(cluster, rollout),) if can_abort else ()
        if self.hook and (tool or not self.rollback):
            hand_over = RollbackAction(f"call {self.hook}", partial(self.hook.hand_over, case), restores=False)
            return RollbackPlan((*abort, hand_over), aborts=can_abort)
        if abort:
            return RollbackPlan(
                abort,
                f"aborting the rollout does not restore the pod template, so you still need to revert {change}",
                aborts=True,
            )
        _check_no_flagger(cluster, rollout)
        undo = argo.prepare_undo(cluster, rollout, found, deployment) if is_argo else None
        doubt = (
            f"the rollout of revision {rollout.old.revision} may not have completed: check that its pods are running"
        )
        return RollbackPlan((undo or prepare_rollback(cluster, rollout, found),), doubt if rollout.overtook else "")

    def _check_consent(self, rollout: Rollout, found: Json, advice: str) -> None:
        """Raise ``Refused`` unless both the configuration and the workload's owner allow a rollback.

        The error normally suggests a command for rolling back manually. If a GitOps tool deploys the workload, pass
        ``advice`` to replace that suggestion.
        """
        is_on = self.rollback or self.hook
        if not (is_on and has_opted_in(at(found, "metadata.labels"))):
            missing = f"the workload lacks the label {OPT_IN}=enabled" if is_on else "immune.rollback is off"
            raise Refused(f"{missing}. {advice or _by_hand(rollout)}")
        if opt_out := find_opt_out(self.cluster.read(rollout.workload) or rollout.workload):
            raise Refused(opt_out.reason)
        if at(found, "spec.paused") is True:
            raise Refused("the workload's rollout is paused")

    def _check(self, watch: Watch, rollout: Rollout) -> None:
        """Verify that the rollout caused the failure, and that this agent may currently act in this cluster.

        Raises:
            SimianError: a condition is not met, or cannot be checked.
        """
        cluster = self.cluster
        scope = rollout.workload.scope
        if not watch.was_good:
            raise Refused("cannot confirm that the steady-state checks passed before the rollout")
        if self._had_fault(watch):
            raise Refused("the failure may have been caused by an injected fault, not by the rollout")
        # A kubeconfig can point anywhere, so verify the cluster before changing a workload.
        (identity,) = cluster.identities()
        if not (watch.record.run.dry_run or identity.embedded or identity.id == self.cluster_uid):
            raise Refused(f"the cluster UID {identity.id} does not match `platforms.kubernetes.cluster_uid`")
        if halt := self.context.halts.read_now(cluster.name, [scope]).halt_for(scope):
            raise Refused(str(halt))
        if reason := cluster.reason_to_stop():
            raise Refused(reason)

    def _had_fault(self, watch: Watch) -> bool:
        """Return True if any workload had an active fault shortly before the rollout began, or at any time since.

        A fault on another workload counts, because it can also harm the workload that was rolled out.
        """
        ledger = self.context.ledger
        since = watch.record.run.at - self.context.recovery_limit
        recent = (event for event in ledger.query(since=since) if event.target and event.phase in FAULT_PHASES)
        events = chain((intent for intent, _ in ledger.open_faults()), recent)
        return any(not event.dry_run and not AnyData.of(event).is_test for event in events)


def _key(rollout: Rollout) -> str:
    """Return the idempotency key for the ledger event that records the rollback of ``rollout``.

    The ledger accepts each key only once, which prevents a second rollback.
    """
    return f"{_key_of(rollout)}{rollout.new.revision}"


def _key_of(rollout: Rollout) -> str:
    return f"rollback/{rollout.workload.id}/"


def _carry_out(action: RollbackAction) -> _ActionResult:
    try:
        return _ActionResult(action.do(), action.warnings, action.restores)
    except SimianError as error:
        return _ActionResult(f"failed to {action.what}: {error}")


def _check_no_flagger(cluster: Kubernetes, rollout: Rollout) -> None:
    """Refuse to roll back a workload that Flagger manages.

    Flagger's primary copy of the workload serves the traffic, so a rollback would only start another canary run.
    """
    workload = rollout.workload
    primary = cluster.find_by_name(workload.kind, workload.scope, f"{workload.name}-primary") or {}
    for owner in items_at(primary, "metadata.ownerReferences"):
        if owner.get("kind") == "Canary":
            raise Refused(
                f"Flagger Canary {owner.get('name')} manages this workload: to roll back, redeploy the previous version"
            )


def _check_no_operator(*objects: Json) -> None:
    for owner in (owner for obj in objects for owner in items_at(obj, "metadata.ownerReferences")):
        if owner.get("controller"):
            raise Refused(
                f"{owner['kind']} {owner['name']} owns the workload and would undo a rollback: "
                "roll back the owner manually"
            )


def _by_hand(rollout: Rollout) -> str:
    target = rollout.workload
    revision = rollout.old.revision
    if target.kind == ARGO:  # kubectl needs a plug-in to undo an Argo Rollout
        return f"To roll back manually, use Argo Rollouts to restore revision {revision}"
    undo = kubectl("rollout undo {} --namespace {}", f"{target.kind}/{target.name}", target.scope)
    return f"To roll back manually: {undo}" + (f" --to-revision={revision}" if revision.isdecimal() else "")
