"""The ``db-failover`` fault: fail a database or cache over to its standby."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from msgspec import field

from simian_army.core.evidence.pass_criteria import UNDECLARED, PassCriteria
from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.params import Param, Params, read_params
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.values import replace
from simian_army.faults.aws.common import READ_PERMISSIONS, MomentaryFault, last_check
from simian_army.faults.aws.db_failover import elasticache, rds
from simian_army.faults.aws.db_failover.failover import RISKS, UNTOUCHED, Failover

DATABASE = "database"
CACHE = "cache"

TAKES = {DATABASE: 600.0, CACHE: 1800.0}
"""The time limit for a failover, in seconds, by kind of target.

RDS typically takes up to 2 minutes, and reports the new zone a few minutes later. ElastiCache needs longer, because it
provisions a new node.
"""

_LOSES_WRITES = "cache replication is asynchronous, so the last writes before the failover may be lost"


class DbFailover(MomentaryFault):
    """Fail a database or cache over to its standby, without failing back.

    - Supports Aurora, DocumentDB, Neptune and Multi-AZ databases, and ElastiCache with `select.kinds: [cache]`.
    - See [the risks](../guides/aws.md#database-and-cache-failovers).
    """

    clock: Clock = field(default_factory=SystemClock)
    name: ClassVar[str] = "db-failover"
    target_kind: ClassVar[str] = DATABASE
    optional_target_kinds: ClassVar[tuple[str, ...]] = (CACHE,)
    own_opt_in: ClassVar[bool] = True
    target_replaces: ClassVar[bool] = True
    without_agent: ClassVar[str] = "nothing to revert, because AWS completes the failover automatically"
    afterwards: ClassVar[str] = "the new primary is kept, because failing back would cause a second outage"
    params: ClassVar[Params] = {
        "to": Param(str, "the reader instance to promote; by default, AWS chooses one", example="orders-2"),
        "shard": Param(
            str,
            "ID of the cache shard to fail over, as a quoted string; by default, a shard is chosen at random each day",
            example="0001",
        ),
        "accept": Param(
            list[str],
            "risks that you accept; the failover is refused if any other risk is detected",
            default=[],
            choices=RISKS,
            admin_only=True,
        ),
    }
    undo: ClassVar[Mapping[str, str]] = {
        "writer": "the name of the original writer (for a Multi-AZ instance, the writer's zone); empty for caches in "
        "cluster mode",
        "shard": "the ID of the cache shard to fail over",
        "since": "the failover's start time, used to ignore earlier AWS events",
        "accepted": "descriptions of the failover risks that the user accepted",
    }
    permissions: ClassVar[tuple[tuple[str], ...]] = (*READ_PERMISSIONS, *rds.PERMISSIONS, *elasticache.PERMISSIONS)
    permissions_by_kind: ClassVar[Mapping[str, Sequence[tuple[str]]]] = {
        DATABASE: rds.PERMISSIONS,
        CACHE: elasticache.PERMISSIONS,
    }

    def effect_takes(self, fault: Fault) -> float:
        """Return the time limit for the failover, in seconds."""
        return TAKES[fault.target.kind]

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        """Return criteria that let callers fail during the failover, because they have no writer until it ends."""
        del fault
        return replace(UNDECLARED, is_failover=True)

    def prepare(self, fault: Fault) -> Json | None:
        failover = self._failover(fault)
        obj = self.port.get(fault.target)
        if obj is None:
            raise failover.refusal("not found")
        plan = failover.plan(obj, self.clock.now())
        if refused := sorted(plan.risks.keys() - failover.params["accept"]):
            reasons = "; ".join(plan.risks[risk] for risk in refused)
            accept = ", ".join(sorted(plan.risks))
            raise failover.refusal(f"{reasons}; to allow this, set `accept: [{accept}]` in the fault's `params`")
        return {**plan.before, "accepted": list(plan.risks.values())}

    def warnings(self, fault: Fault) -> Sequence[str]:
        """Return a warning for each detected failover risk that the user allowed with the ``accept`` parameter.

        For an ElastiCache target, also warn that writes may be lost.
        """
        return [*(fault.undo or {}).get("accepted", ()), *([_LOSES_WRITES] if fault.target.kind == CACHE else [])]

    def inject(self, fault: Fault, mark: Mark) -> None:
        del mark  # a momentary fault leaves no mark
        failover = self._failover(fault)
        with last_check("the failover was not started"):
            seen = self.observe(fault)
        if not seen.facts.get(UNTOUCHED):  # the API has no idempotency token, and a repeat would fail back
            raise failover.refusal(f"the target's state changed after the safety checks: {seen.detail}")
        failover.request(fault.undo or {})

    def observe(self, fault: Fault) -> Evidence:
        if not fault.undo:
            return Evidence(holds=False, detail="cannot verify the failover, because the previous writer is unknown")
        return self._failover(fault).progress(fault.undo)

    def _failover(self, fault: Fault) -> Failover:
        target = fault.target
        params = read_params(fault, self.params)
        if target.kind == CACHE:
            return elasticache.CacheFailover(self.port, target, params)
        return rds.failover_type(target)(self.port, target, params)
