"""The ``test-pod`` fault: run an extra pod of a workload to test startup, shutdown and dependency failures."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.kubernetes.containers import MESH_PROXIES
from simian_army.core.model.params import read_params
from simian_army.core.model.resilience.masking import masked_errors
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.names import DEPENDENCY, TEST_POD
from simian_army.core.model.resilience.overlaps import FleetProgress
from simian_army.core.model.resilience.routes import is_route_name
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import Refused
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import quoted
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.pods import pod_user
from simian_army.faults.kubernetes.latency.endpoint_users import is_balanced_directly
from simian_army.faults.kubernetes.resilience_pod import PodForTests, ResiliencePod
from simian_army.features.resilience.harness.harness import Harness
from simian_army.features.resilience.harness.messages import Spec, decode_spec
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.parameters import PARAMS, decode_options
from simian_army.features.resilience.procedures.context import first_setup
from simian_army.features.resilience.replica import Setup
from simian_army.features.resilience.replicas.kubernetes.admission import (
    WEBHOOKS,
    expect_admission,
    expect_memory,
    is_admitted,
    lowers_limits_to_requests,
)
from simian_army.features.resilience.replicas.kubernetes.dependencies import ENDPOINT_SLICES
from simian_army.features.resilience.replicas.kubernetes.discovery import PodDiscovery
from simian_army.features.resilience.replicas.kubernetes.endpoint import HEADER, given_requests
from simian_army.features.resilience.replicas.kubernetes.fault_watch import FaultWatch
from simian_army.features.resilience.replicas.kubernetes.mesh import (
    AUTHORIZATION,
    MESH_POLICIES,
    describe_interception,
    proxy_of,
)
from simian_army.features.resilience.replicas.kubernetes.planning import Lookups, PodPlan, plan_tests
from simian_army.features.resilience.replicas.kubernetes.pods import Pods
from simian_army.features.resilience.replicas.kubernetes.scheduling import PRIORITY_CLASSES, expect_harmless_default
from simian_army.features.resilience.replicas.kubernetes.secret_headers import parse_headers
from simian_army.features.resilience.replicas.kubernetes.surroundings import PRECAUTIONS
from simian_army.features.resilience.replicas.kubernetes.write_consent import expect_permitted
from simian_army.features.resilience.replicas.kubernetes.yielding import Lookout, YieldingPod
from simian_army.features.resilience.runner import Runner
from simian_army.features.resilience.running.overlaps import ATTENDED_PATIENCE, SCHEDULED_PATIENCE, Overlaps
from simian_army.features.resilience.selection import check_events
from simian_army.monkeys.resilience.exemptions import exempt_weaknesses
from simian_army.platforms.kubernetes.services.declared_dependencies import HOST_AND_PORT


class ResilienceTests(ResiliencePod):
    """Test how a workload starts, stops and handles failing dependencies, on one extra pod that gets no traffic.

    - `simian test` and the `resilience` monkey use this fault; see [Test a service](../guides/test-a-service.md).
    """

    params = PARAMS
    cluster_permissions = (*allow("list", PRIORITY_CLASSES), *allow("list", AUTHORIZATION))
    optional_permissions = tuple(
        each
        for resource in (*PRECAUTIONS, WEBHOOKS, ENDPOINT_SLICES, *MESH_POLICIES)
        for each in allow("list", resource)
    )
    permissions = (
        *allow("get,create,patch,delete,watch", "pods"),
        *allow("get", "pods/log"),
        *allow("list", "events"),
        *allow("get", "deployments.apps"),
        *allow("list", "replicasets.apps"),
        *allow("get,list", "services"),
        *allow("get", "persistentvolumeclaims"),
        *allow("list", "poddisruptionbudgets.policy"),
        *allow("list", "networkpolicies.networking.k8s.io"),
        *allow("list", PRIORITY_CLASSES),
        *optional_permissions,
    )

    def __init__(self, port: KubernetesResiliencePort) -> None:
        super().__init__(port)
        self._injected: dict[tuple[str, str], tuple[PodPlan, Lookout, Json]] = {}

    @staticmethod
    def check_params(fault: Fault) -> None:
        """Validate the paths, port, headers and dependency addresses."""
        options = decode_options(fault.params)
        given_requests(options)
        port = options.port
        if port.isdigit() and not (port.isascii() and 0 < int(port[:6]) < 65536):
            raise Refused(f"the port {quoted(port)} is not valid; use a number from 1 to 65535")
        for name, value in options.header.items():
            if not HEADER.fullmatch(f"{name}: {value}"):
                # An invalid name may contain the start of the value.
                header = f"the header {quoted(name)}" if HEADER.fullmatch(f"{name}: ") else "the name of a header"
                raise Refused(f"{header} is invalid; expected 'Name: value' (printable ASCII only)")
        parse_headers(options.secret_header, "--secret-header")
        check_events(options.experiment)
        _check_dependencies(options)
        _check_successors(options)

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        self.check_params(fault)
        is_attended = decode_options(fault.params).attended
        optional = (*self.optional_permissions, *(self.cluster_permissions if is_attended else ()))
        required = [each for each in self.permissions if each not in optional]
        if missing := self.port.missing_permissions(fault.target.scope, required, self.cluster_permissions):
            raise Refused(
                f"missing permissions: {', '.join(missing)}; "
                f"run `{simian('rbac --fault {}', TEST_POD)}` to print the required RBAC rules"
            )
        undo = PodForTests(self.port, "pod", fault).undo()
        self._admitted_plan(fault)
        return undo

    def plan_tests(self, fault: Fault) -> ResilienceReport:
        """Return the tests that would run."""
        return self._plan(fault).report

    def inject(self, fault: Fault, mark: Mark) -> None:
        planned = self._admitted_plan(fault)
        lookout = Lookout.start(self.port, planned.workload, shares_quota=planned.shares_quota)
        pod = self._create(fault, mark, planned, first_setup(planned.plan))
        self._injected[mark.run, fault.target.id] = planned, lookout, pod

    def run_tests(self, fault: Fault, mark: Mark, progress: FleetProgress) -> None:
        """Run the tests, starting on the pod that ``inject`` created.

        A test may replace that pod. The last test pod is deleted when the fault is reverted.

        Raises:
            Yielded: a test pod may be in the way of a real replica or a drain.
        """
        if injected := self._injected.pop((mark.run, fault.target.id), None):
            planned, lookout, first = injected
            discovery = PodDiscovery(self.port, planned)
            pod = YieldingPod(lookout, progress, first)

            def create(setup: Setup) -> Json:
                if planned.plan.has_writes and (workload := self.port.get(fault.target)):
                    expect_permitted(workload, fault.target.kind, planned.plan.endpoint.requests)
                return self._create(fault, mark, discovery.planned, setup)

            pods = Pods(progress, planned, create, lookout, pod, first_setup(planned.plan))
            is_attended = planned.plan.options.attended
            watch = FaultWatch(self.port, fault.target, progress, discovery, reads_marks=is_attended)
            lookout.on_check = watch.poll_marks
            patience = ATTENDED_PATIENCE if is_attended else SCHEDULED_PATIENCE
            overlaps = Overlaps(watch.find_overlap, pods.remove, patience, progress.was_overlapped)
            Runner(planned.plan, pods, progress, self.port.clock, planned.report, discovery, overlaps).run()

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        self._injected.pop((mark.run, fault.target.id), None)
        return super().revert(fault, mark)

    @staticmethod
    def simulated_sidecar(spec: str, port: int, read_step: Callable[[], str], log: Callable[[str], None]) -> Harness:
        """Return the sidecar of a test pod in the embedded cluster, which sends its requests to this loopback port."""
        requests = Spec(0)
        with suppress(KeyError, TypeError, ValueError):
            given = decode_spec(spec)
            requests = Spec(0, [str(each) for each in given.requests], bodies=given.bodies, writes=given.writes)
        # Anyone on this machine can create a pod there, so its spec never chooses where connections go.
        return Harness("127.0.0.1", requests._replace(port=port, timeout=5), read_step, log)

    def _create(self, fault: Fault, mark: Mark, planned: PodPlan, setup: Setup) -> Json:
        pod = PodForTests(self.port, "pod", fault)
        seconds = (mark.deadline - self.port.clock.now()).total_seconds()
        with masked_errors(planned.design.target.headers, planned.plan.options.routes.payloads):
            usual = planned.manifest(replace(setup, is_disposable=False), pod.metadata(mark), int(seconds))
            wanted = planned.manifest(setup, pod.metadata(mark), int(seconds))
            return pod.create(wanted if wanted == usual or is_admitted(self.port, wanted) else usual)

    def _admitted_plan(self, fault: Fault, *, reserves_limits: bool = False) -> PodPlan:
        """Return a plan whose first pod has passed a server-side dry run."""
        planned = self._plan(fault, reserves_limits=reserves_limits)
        setup = replace(first_setup(planned.plan), is_disposable=False)
        manifest = planned.manifest(
            setup, PodForTests(self.port, "pod", fault).metadata(), int(planned.plan.time_limit)
        )
        with masked_errors(planned.design.target.headers, planned.plan.options.routes.payloads):
            admitted = expect_admission(self.port, manifest, planned.design)
        if planned.priority_model:
            expect_harmless_default(admitted, planned.priority_model)
        if admitted is None:
            return planned
        if not reserves_limits and lowers_limits_to_requests(admitted, planned.design):
            return self._admitted_plan(fault, reserves_limits=True)
        expect_memory(admitted, planned.design)
        only_dependencies = {*planned.plan.names} == {DEPENDENCY}
        if only_dependencies and (proxy := proxy_of(admitted, MESH_PROXIES)):
            raise Refused(describe_interception(proxy))
        return planned

    def _plan(self, fault: Fault, *, reserves_limits: bool = False) -> PodPlan:
        port = self.port
        configured = self.port.resilience_settings().exemptions
        exemptions = partial(exempt_weaknesses, fault.target, configured=configured, today=port.clock.now().date())
        lookups = Lookups(partial(pod_user, port), partial(is_balanced_directly, port), exemptions, MESH_PROXIES)
        return plan_tests(port, fault.target, decode_options(fault.params), lookups, reserves_limits=reserves_limits)


def _check_dependencies(options: TestOptions) -> None:
    for address in options.addresses:
        if not (match := HOST_AND_PORT.fullmatch(address)) or int(match[2] or 1) > 65535:
            raise Refused(f"the dependency {quoted(address)} must have the form HOST:PORT, such as cache:6379")
    optional = {address.partition(":")[0] for address in options.optional}
    required = {address.partition(":")[0] for address in options.required}
    for host in sorted(optional & required):
        raise Refused(f"the dependency {host} cannot be both optional and required; choose one")


def _check_successors(options: TestOptions) -> None:
    routes = options.routes
    if routes.successors and not options.attended:
        raise Refused("only an attended test can name the successor of a route; use `simian test --successor`")
    for old in routes.successors:
        if not is_route_name(old):
            raise Refused(f"the replaced path {quoted(old)} is not valid; use a path such as /products")
        if old in routes.names:
            raise Refused(f"the path {quoted(old)} cannot be both replaced and tested; choose one")
