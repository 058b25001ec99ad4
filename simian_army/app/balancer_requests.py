"""Plan which load balancers' metrics are read for a fault on AWS, and read them from CloudWatch."""

from collections.abc import Collection, Iterator, Sequence
from functools import partial
from typing import cast

from simian_army.app.fleet import Fleet
from simian_army.core.events.event import Run
from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Fault
from simian_army.core.plugins.ports.aws import PERIOD
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value, replace
from simian_army.counters.balancer import BalancerReader, Minute, allowance_for_dead_target
from simian_army.counters.samples import Period
from simian_army.engine.evidence.real_work import Plan, Reading
from simian_army.judge.metrics.cloudwatch import read_cloudwatch
from simian_army.judge.metrics.series import Buckets
from simian_army.platforms.aws.balancer_routes import BalancerRoute, balanced_workloads, find_routes
from simian_army.platforms.aws.cloudwatch import Metric
from simian_army.platforms.aws.platform import Aws

_NAMESPACE = "AWS/ApplicationELB"
_PER_TARGET_GROUP = ("RequestCount", "HTTPCode_Target_5XX_Count", "TargetConnectionErrorCount")


class BalancerPlanner(Value):
    """Plans one reading for each load balancer of a fault's groups and services."""

    aws: Aws
    kinds: FaultKinds

    @classmethod
    def of(cls, fleet: Fleet) -> BalancerPlanner:
        """Return the planner of a fleet that has AWS."""
        return cls(cast(Aws, fleet.platforms["aws"]), fleet.kinds)

    def plan(
        self, run: Run, fault: Fault, bystanders: Collection[str], callers: Collection[str] | None, start: float
    ) -> Plan:
        """Return the readings for a fault. Callers on AWS are unknown, so they are not measured."""
        del run, bystanders, callers, start
        readings = list[Reading]()
        for workload in balanced_workloads(fault):
            readings += self._readings(fault, workload)
        return Plan(readings, frozenset())

    def _readings(self, fault: Fault, workload: str) -> Iterator[Reading]:
        try:
            routes = find_routes(self.aws.finder.lists, workload)
        except PlatformError as error:
            warn("cannot find the load balancer", workload=workload, why=str(error))
            unread = UserRequests(workload, "", "proxy", gap="prometheus down", is_from_balancer=True)
            yield Reading(unread, lambda *_: unread)
            return

        detection_takes = self.kinds.options[fault.kind].detection_takes
        is_abrupt = detection_takes is not None and detection_takes(fault) > 0
        for route in routes:
            subject = UserRequests(
                workload, route.balancer, "proxy", is_from_balancer=True, has_other_members=route.has_other_members
            )
            if is_abrupt:
                subject = replace(subject, allowance=allowance_for_dead_target(route.detection, route.size))
            reader = BalancerReader(subject, partial(_read_minutes, route), lambda: self.aws.clock.now().timestamp())
            yield Reading(subject, reader.measure, reader.find_outage)


def _read_minutes(route: BalancerRoute, period: Period) -> list[Minute]:
    balancer = {"LoadBalancer": route.balancer}
    metrics = [Metric(_NAMESPACE, "HTTPCode_ELB_5XX_Count", balancer, "Sum")]  # it has no other dimension
    for name in _PER_TARGET_GROUP:
        metrics += [Metric(_NAMESPACE, name, {**balancer, "TargetGroup": each}, "Sum") for each in route.target_groups]
    buckets = Buckets(period.start, PERIOD, round(period.seconds / PERIOD))

    minutes = list[Minute]()
    for number, values in enumerate(zip(*read_cloudwatch(route.region_client, metrics, buckets), strict=True)):
        if any(value is not None for value in values):
            minutes.append(_minute(route, period.start + (number + 1) * PERIOD, metrics, values))
    return minutes


def _minute(route: BalancerRoute, end: float, metrics: Sequence[Metric], values: Sequence[float | None]) -> Minute:
    totals = dict.fromkeys((metric.name for metric in metrics), 0.0)
    for metric, value in zip(metrics, values, strict=True):
        totals[metric.name] += value or 0.0
    balancer_errors, requests, target_errors, failed_connections = totals.values()

    all_errors = target_errors + balancer_errors
    own_errors = all_errors
    if route.has_other_members:
        own_errors = 0.0
    elif route.is_shared:  # a failed connection is also among the balancer's errors, and shows whose that one is
        own_errors = target_errors + min(balancer_errors, failed_connections)
    return Minute(end, requests, own_errors, all_errors - own_errors)
