"""Check the databases and caches that an FIS experiment targets, in the same way as the ``db-failover`` fault does.

FIS reports an RDS action as complete as soon as RDS accepts the request, but the failover starts later, or may never
start. This module therefore records which instance is the writer before the experiment starts, and checks afterwards
that the writer has changed.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime

from simian_army.core.model.entities import Evidence, Json, Target
from simian_army.core.plugins.ports.aws import AwsPort
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.values import replace
from simian_army.faults.aws.db_failover.elasticache import CacheInterruption
from simian_army.faults.aws.db_failover.failover import Failover
from simian_army.faults.aws.db_failover.fault import CACHE, DATABASE
from simian_army.faults.aws.db_failover.rds import failover_type
from simian_army.faults.aws.fis.refusals import candidates

MOST_DATABASES = 10
"""The maximum number of databases and caches that an FIS experiment template may target.

There is a limit because checking each one takes several API requests, and because the state of all the databases must
fit in the tags that mark the fault.
"""

_NO_PARAMS: Json = {"to": None, "shard": None}


def plan_failovers(port: AwsPort, others: Sequence[Target], now: datetime) -> dict[str, Json]:
    """Check that it is safe to fail over each database and cache that FIS may select.

    Return the state of each database, keyed by ``TYPE:NAME``.

    Raises:
        Refused: a database or cache fails the ``db-failover`` fault's safety checks, or the template matches more than
            ``MOST_DATABASES`` databases and caches.
    """
    targets = [other for other in candidates(others) if other.kind in (DATABASE, CACHE)]
    if len(targets) > MOST_DATABASES:
        raise Refused(
            f"the template matches {len(targets)} databases and caches, but the limit is {MOST_DATABASES}: "
            "narrow the template's targets"
        )
    states = [(target, _plan(port, target, now)) for target in targets]
    # A cache action has a duration, so FIS itself waits for it.
    return {_key(target.id): state for target, state in states if target.kind == DATABASE}


def unconfirmed_failovers(
    port: AwsPort, template: Target, before: Mapping[str, Json], chosen: Iterable[str]
) -> Iterator[Evidence]:
    """Report each database in an FIS experiment that has not failed over, or whose status cannot be read.

    ``chosen`` lists the ARNs that FIS selected. ``before`` holds each database's state from before the experiment.
    """
    for arn in sorted(chosen):
        if state := before.get(_key(arn)):
            target = replace(template, kind=DATABASE, id=arn, name=arn.rpartition(":")[2])
            try:
                seen = _failover(port, target).progress(state)
            except PlatformError as error:  # must not delay a revert
                seen = Evidence(holds=False, detail=str(error), under_way=True)
            if not seen.holds:
                yield replace(seen, detail=f"no failover of {target.name} was observed ({seen.detail})")


def _plan(port: AwsPort, target: Target, now: datetime) -> Json:
    failover = _failover(port, target)
    obj = port.get(target)
    if obj is None:
        raise failover.refusal("not found; remove it from the template")
    plan = failover.plan(obj, now)
    if plan.risks:
        risks = "; ".join(plan.risks.values())
        advice = "to accept this risk, use the db-failover fault instead, and set its `accept` parameter"
        raise failover.refusal(f"{risks}; {advice}")
    return plan.before


def _failover(port: AwsPort, target: Target) -> Failover:
    return (CacheInterruption if target.kind == CACHE else failover_type(target))(port, target, _NO_PARAMS)


def _key(arn: str) -> str:
    """Shorten a database's ARN to its type and name, such as ``cluster:orders``.

    The result is stored in AWS tags as part of the fault's undo data, where space is limited.
    """
    return arn.split(":", 5)[-1]
