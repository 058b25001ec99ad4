"""An example of the evidence for each rule in ``results/verdict/rules.py``. The target is a pod of ``web``."""

from simian_army.core.evidence.fault_evidence import (
    FaultEvidence,
    ProbeEvidence,
    Release,
    SharedFailure,
    UnschedulablePod,
    VisitEvidence,
    WorkloadEvidence,
)
from simian_army.core.evidence.packets import PacketEvidence
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.evidence.real_work import UserRequests, WorkerProgress
from simian_army.core.evidence.restart_problems import LastChange, RestartProblem, Symptom
from simian_army.core.evidence.service_outages import ServiceOutage
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.values import replace
from simian_army.faults.pass_criteria import NODE_LOSS, POD_LOSS, pressure

WEB = "shop/Deployment/web"
CART = "shop/Deployment/cart"
DETAIL = Reason(Code.OTHER, "as observed")
FAILING = RestartProblem(WEB, Symptom.FAILING, LastChange.FIRST_RESTART, "503")


def route(workload=WEB, **facts):
    return ProbeEvidence(f"route of {workload}", workload, **{"requests": 300, "before_ms": 5, "during_ms": 5} | facts)


def workload(name=WEB, role="target", **facts):
    return WorkloadEvidence(name, role, **{"recovery": "in time"} | facts)


def evidence(*workloads, **facts):
    details = dict.fromkeys(("ending_detail", "recovery_detail", "crash_detail"), DETAIL)
    defaults = {"criteria": POD_LOSS, "probes": (route(),), "recovery_limit": 300, **details}
    return FaultEvidence(workloads or (workload(),), **defaults | facts)


def counted(workload=WEB, counted_by="proxy", **facts):
    usual = {"requests": 1200, "seconds": 60, "usual_requests": 1200, "expected_errors": 1, "usual_errors": (0, 3)}
    return UserRequests(workload, workload.replace("/Deployment", ""), counted_by, **usual | facts)


def worker(workload=WEB, **facts):
    return WorkerProgress(workload, **{"metric": "jobs_done_total", "busy": 2} | facts)


def pending(seconds, **facts):
    return (UnschedulablePod("shop/web-2", seconds, "0/3 nodes are available", **facts),)


EXAMPLES = {
    "later_harm": (evidence(later_harm="errors rose"), "failed"),
    "crash": (evidence(workload(crashed=True)), "failed"),
    "outage": (evidence(probes=(route(state="broken"),)), "failed"),
    "empty_service": (evidence(workload(outage=ServiceOutage("shop/web", 100, 20)), probes=()), "failed"),
    "not_reverted": (evidence(ending="not reverted"), "failed"),
    "late_recovery": (evidence(workload(recovery="late")), "failed"),
    "long_unschedulable": (evidence(workload(unschedulable=pending(270))), "failed"),
    "ended_for_harm": (evidence(ending="for harm"), "failed"),
    "restart_harm": (evidence(restart_problems=(FAILING,)), "failed"),
    "user_errors": (evidence(user_requests=(counted(errors=200),)), "failed"),
    "stalled_worker": (evidence(progress=(worker(stalled=("web-2",)),)), "failed"),
    "optional_dependency": (
        evidence(
            workload(pod_signs=("pod unready",)),
            criteria=PassCriteria(target=("effect",), cut_port=6379),
            packets=PacketEvidence(packets=5, is_optional=True),
        ),
        "failed",
    ),
    "optional_service": (
        evidence(
            criteria=PassCriteria(target=("effect",), removes_service=True),
            probes=(route(failing_seconds=4, visits=VisitEvidence("order", is_optional=True)),),
        ),
        "failed",
    ),
    "maybe_not_injected": (evidence(ending="maybe not injected"), "inconclusive"),
    "release": (evidence(workload(release=Release(100), crashed=True, crashed_at=101)), "inconclusive"),
    "shared_failure": (
        evidence(probes=(route(state="broken"),), shared_failures=(SharedFailure(WEB, "another"),)),
        "inconclusive",
    ),
    "proxy_suspected": (evidence(restart_problems=(replace(FAILING, is_cured=True),)), "inconclusive"),
    "preemption": (evidence(preemption="shop/web-2 preempted shop/report-1"), "inconclusive"),
    "not_as_planned": (evidence(ending="not as planned"), "inconclusive"),
    "unconfirmed_recovery": (evidence(workload(recovery="unconfirmed")), "inconclusive"),
    "missing_measurements": (evidence(probes=(route(state="inconclusive"),)), "inconclusive"),
    "unsettled_errors": (evidence(user_requests=(counted(errors=200, was_failing=True),)), "inconclusive"),
    "crash_at_start": (evidence(workload(crashed_at_start="shop/web-2")), "inconclusive"),
    "unschedulable": (evidence(workload(unschedulable=pending(269))), "inconclusive"),
    "unexplained_restart": (evidence(workload(unexplained_restart="shop/web-2")), "inconclusive"),
    "scale_in": (evidence(workload(has_shrunk=True)), "inconclusive"),
    "unwatched_replacements": (evidence(criteria=NODE_LOSS, pods_unwatched=True), "inconclusive"),
    "unfinished_restarts": (
        evidence(restart_problems=(replace(FAILING, symptom=Symptom.UNCONFIRMED),)),
        "inconclusive",
    ),
    "not_felt": (evidence(criteria=PassCriteria(("route",), if_unfelt="inconclusive if measured")), "inconclusive"),
    "pass": (evidence(), "passed"),
    "unmeasured pass": (evidence(probes=()), "passed (unmeasured)"),
    "unfelt pass": (evidence(criteria=pressure("raise the load")), "passed (not felt)"),
    "lossy pass": (
        evidence(workload(shutdowns=((100, 101),)), probes=(route(failed_at=(100,)),)),
        "passed (lost requests)",
    ),
}
