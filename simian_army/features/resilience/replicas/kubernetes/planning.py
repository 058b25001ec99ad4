"""Read a workload and its surroundings, and decide what to test and what its test pods look like."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from simian_army.core.model.entities import Json, Target
from simian_army.core.model.resilience.model import Detail, OpeningNote, ResilienceReport
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, TEST_ENV, TEST_POD
from simian_army.core.model.tested_workloads import REVISION
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import Refused
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.package_manifests import find_libraries
from simian_army.features.resilience.planning.plan import Plan
from simian_army.features.resilience.replica import Setup
from simian_army.features.resilience.replicas.kubernetes.annotations import matching_annotations
from simian_army.features.resilience.replicas.kubernetes.dependencies import Redirect, check_mesh, find_dependencies
from simian_army.features.resilience.replicas.kubernetes.endpoint import find_target, serving_language
from simian_army.features.resilience.replicas.kubernetes.environment import annotated_variables
from simian_army.features.resilience.replicas.kubernetes.isolation import Isolation, isolate
from simian_army.features.resilience.replicas.kubernetes.likeness import likeness_to
from simian_army.features.resilience.replicas.kubernetes.manifest import PodDesign
from simian_army.features.resilience.replicas.kubernetes.mesh import describe_interception
from simian_army.features.resilience.replicas.kubernetes.patches import apply_fixes, shorten_sleeps
from simian_army.features.resilience.replicas.kubernetes.quota import expect_headroom
from simian_army.features.resilience.replicas.kubernetes.resources import sidecar_resources
from simian_army.features.resilience.replicas.kubernetes.scheduling import (
    UNCHECKED_PRIORITY,
    choose_priority_class,
    may_list_priority_classes,
)
from simian_army.features.resilience.replicas.kubernetes.surroundings import Surroundings, read_surroundings
from simian_army.features.resilience.replicas.kubernetes.telemetry import telemetry_warnings
from simian_army.features.resilience.replicas.kubernetes.workload import Workload, read_references, read_workload
from simian_army.features.resilience.replicas.kubernetes.write_consent import expect_permitted
from simian_army.features.resilience.selection import select_experiments
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.services.references import References

ACCEPT_ERRORS = "simian-army/accept-test-errors"
"""The annotation with which an owner accepts that the errors of scheduled tests may appear in the service's metrics."""


class Lookups(Value):
    """The lookups that the planning shares with the faults and conformity rules, which are in higher layers.

    - ``user``: returns the Linux user ID for a sidecar in a namespace.
    - ``is_balanced``: returns whether a load balancer may target a Service's pods directly.
    - ``exemptions``: describes the exemptions that apply to a workload with these annotations, by weakness ID.
    - ``mesh_proxies``: the names of the containers that service meshes inject.
    """

    user: Callable[[str], int]
    is_balanced: Callable[[Json], bool]
    exemptions: Callable[[Json], Mapping[str, str]]
    mesh_proxies: Collection[str]


class PodPlan(Value):
    """The tests of one workload, and how to build their pods.

    ``report`` has no results yet. ``shares_quota`` is False if the namespace is known to have no ResourceQuota.
    ``priority_model`` is set if no PriorityClass could be chosen: it is the replica to compare the default with.
    ``services`` are those in the workload's namespace. ``mesh_proxy`` is the real replicas' mesh proxy, if any.
    """

    plan: Plan
    workload: Workload
    design: PodDesign
    redirects: Mapping[str, Redirect]
    mesh_proxies: Collection[str]
    report: ResilienceReport
    shares_quota: bool
    priority_model: Json | None = None
    services: Sequence[Json] = ()
    mesh_proxy: str = ""

    def manifest(self, setup: Setup, metadata: Json, seconds: int) -> dict[str, Any]:
        """Return the manifest of a test pod that Kubernetes stops after ``seconds``, or at the time limit."""
        tested = list(self.redirects.values()) if DEPENDENCY in self.plan.names else []
        limit = replace(self.plan, dependencies=tested).time_limit
        seconds = min(seconds, int(limit))
        template = apply_fixes(self.workload.template, setup.fixes, self.plan.endpoint.port)
        if setup.is_disposable:
            shorten_sleeps(template)
        return self.design.build(template, metadata, seconds, setup.step, self.redirects.get(setup.dependency))


def plan_tests(
    port: KubernetesResiliencePort,
    target: Target,
    options: TestOptions,
    lookups: Lookups,
    *,
    reserves_limits: bool = False,
) -> PodPlan:
    """Plan the tests of a workload, without changing anything.

    With ``reserves_limits``, the sidecar requests as much as its limits allow.

    Raises:
        Refused: a test pod would be unsafe, or there is nothing to test.
    """
    workload = read_workload(port, target)
    services = port.list_namespace("service", target.scope)
    requests = find_target(workload, services, options)
    expect_permitted(workload.obj, target.kind, requests.endpoint.requests)
    around = read_surroundings(port, workload, lookups.mesh_proxies)
    isolation = isolate(port, workload, services, around, lookups.is_balanced)
    settings = options.override(port.resilience_settings())
    if isolation.keeps_identity and not options.attended:
        _expect_consent(workload, isolation, around)
    replica = around.replica or workload.template
    resources = sidecar_resources(settings, around.limit_ranges, replica)
    if reserves_limits:
        resources = {**resources, "requests": {**resources["requests"], **resources["limits"]}}
    model = replica if options.attended and not may_list_priority_classes(port) else None
    priority_class = "" if model else choose_priority_class(port, replica)
    likeness = likeness_to(around.replica, workload.template)
    unchecked = [UNCHECKED_PRIORITY] if model else []
    names = options.tests
    user = lookups.user(target.scope)
    searches = options.attended and DEPENDENCY in names
    variables = annotated_variables(workload, settings.allow_env)
    design = PodDesign(requests, isolation, settings, user, resources, priority_class, likeness, variables)
    expect_headroom(around.quotas, replica, workload.surge, resources, priority_class)
    uses_proxy = DEPENDENCY in names or SHUTDOWN in names
    references = read_references(port, workload) if uses_proxy and options.attended else References()
    found = find_dependencies(port, workload, services, options, references) if uses_proxy else []
    found = [design.check_ports(workload.template, check_mesh(each, around.mesh_proxy)) for each in found]
    dependencies = found if DEPENDENCY in names else []
    delayable = [] if DEPENDENCY in names else [each for each in found if not each.problem]
    exempt = lookups.exemptions(at(workload.obj, "metadata.annotations") or {})
    plan = Plan(
        requests.endpoint,
        names,
        dependencies,
        design.settings,
        exempt,
        watches_connections=searches,
        delayable=delayable,
        language=serving_language(workload.template, requests.endpoint),
        libraries=find_libraries(Path()) if options.attended else frozenset(),
        options=options,
    )
    if plan.is_empty and around.mesh_proxy:
        raise Refused(describe_interception(around.mesh_proxy))
    if plan.is_empty and (not searches or any(each.source.is_named for each in dependencies)):
        problems = "; ".join(f"{each.name}: {each.problem}" for each in dependencies)
        raise Refused(problems or "the workload has no known dependencies; add --dependency HOST:PORT")
    notes = (*_notes(workload.template, design, around), *unchecked, *references.notes())
    report = ResilienceReport(
        workload=target.group,
        revision=str(target.facts.get(REVISION) or ""),
        tests=plan.tests,
        selected=options.selected,
        expected=plan.expected,
        time_limit=plan.time_limit,
        longest_time_limit=plan.longest_time_limit,
        paths=plan.endpoint.given,
        successors=options.routes.successors,
        is_attended=options.attended,
    )
    report = report.with_notes(*notes, *plan.notes())
    redirects = {each.name: each for each in (*dependencies, *delayable)}
    report = replace(report, annotations=matching_annotations(workload, redirects, report))
    plan, report = select_experiments(plan, report, options.experiment)
    return PodPlan(
        plan,
        workload,
        design,
        redirects,
        lookups.mesh_proxies,
        report,
        around.may_have_quota,
        model,
        services,
        around.mesh_proxy,
    )


def _expect_consent(workload: Workload, isolation: Isolation, around: Surroundings) -> None:
    """Refuse a scheduled test whose pod looks like a real replica, unless the owner accepts that and it is safe."""
    if workload.listed(ACCEPT_ERRORS) != ["true"]:
        raise Refused(
            f"{isolation.gated_because}, so the test pod must keep that label. As a result, errors caused by the test "
            "could appear in the service's metrics. To accept this risk, annotate the workload with "
            f"{ACCEPT_ERRORS}=true, or run `simian test` manually"
        )
    if around.unchecked:
        raise Refused(
            f"{isolation.gated_because}, so a scheduled test needs permission to list {', '.join(around.unchecked)}; "
            f"run `{simian('rbac --fault {}', TEST_POD)}` to print the RBAC rules"
        )


def _notes(template: Json, design: PodDesign, around: Surroundings) -> Iterator[str]:
    reason = design.isolation.gated_because
    if design.isolation.keeps_identity:
        yield Detail(f"The test pod uses a readiness gate to avoid receiving traffic, because {reason}.")
        yield OpeningNote("Errors from the test pod may appear in the service's metrics.")
    else:
        yield Detail("No Service sends traffic to the test pod.")
    for budget in design.isolation.budgets[:1]:
        yield Detail(
            f"PodDisruptionBudget {budget} selects the test pod, so a drain of its node fails at first. "
            "That ends the test, and a second drain succeeds if you wait about 15 s."
        )
    if names := [each["name"] for each in items_at(template, "spec.initContainers")]:
        yield OpeningNote(f"Each test pod runs the workload's init containers ({', '.join(names)}).")
    if design.variables:
        yield Detail(f"The annotation {TEST_ENV} sets {', '.join(design.variables)} in the test pod.")
    if name := around.mesh_proxy:
        yield f"The test's requests bypass {name}, so the shutdown test does not show whether that proxy drains."
    for header in design.target.secret_headers:
        yield Detail(f"The header {header.name} comes from the key {header.key} of Secret {header.secret}.")
    yield from design.likeness.notes()
    yield from map(OpeningNote, telemetry_warnings(template))
    yield from around.notes()
