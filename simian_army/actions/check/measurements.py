"""Report how each opted-in workload can be measured, or what it lacks, and which of its annotations are invalid."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from msgspec import Struct, field

from simian_army.actions.check.counters import check_sources
from simian_army.app.fleet import Fleet
from simian_army.app.real_work import KnownSeries
from simian_army.core.model.entities import ASKED, NOTE, Evidence, Fault, Json, Selector
from simian_army.core.model.journeys import JourneyReach
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.plugins.discovery import runs_tests
from simian_army.core.util.errors import SimianError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first
from simian_army.engine.check import allows_fault
from simian_army.measuring.annotation_problems import find_ignored_keys, find_invalid_dependencies
from simian_army.measuring.owner_limits import DEFAULT_TIMEOUT, TIMEOUT, TOLERANCE, limits_of_workload
from simian_army.platforms.kubernetes.api.listing import run_in_parallel
from simian_army.platforms.kubernetes.counted_workloads import (
    PROGRESS,
    CountedWorkload,
    progress_metric,
    read_counted_workloads,
)
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.service_address import (
    INVALID_REQUEST,
    REQUEST,
    address_of,
    annotated_path,
    is_path,
)
from simian_army.results.base.phrases import short_names
from simian_army.results.verdict.real_work_notes import NO_INGRESSES
from simian_army.safety.probes.callers import routes_of
from simian_army.safety.probes.traffic import not_http, reachable
from simian_army.safety.protected import protection

MOST_LINES = 20
"""With more opted-in workloads, those that are measured alike share a line."""

NAMED = 3

UNLISTED = {
    "ingress": NO_INGRESSES,
    "route": "requests that are counted by route may be missing; grant permission to list httproutes and grpcroutes",
}


class WorkloadMeasurement(Struct):
    """How one workload can be measured.

    - ``methods``: what each kind of measurement covers, such as ``{"test requests": "to /products"}``.
    - ``gaps``: why the other kinds are missing. They name no object, so that workloads can share them.
    - ``limits``: the timeout and tolerance that apply.
    - ``questions``: the annotations that do not do what their author probably intended.
    """

    name: str
    methods: dict[str, str] = field(default_factory=dict)
    gaps: list[str] = field(default_factory=list)
    limits: list[str] = field(default_factory=list)
    questions: list[str] = field(default_factory=list)


def check_measurements(fleet: Fleet, cluster: Kubernetes, *, lists_all: bool) -> Iterator[Evidence]:
    """Yield a line for each opted-in workload, or a summary if there are many. No test requests are sent."""
    try:
        options = _find_opted_in(fleet, cluster)
        by_name = read_counted_workloads(cluster, options)
        workloads = [workload for _, workload in sorted(by_name.items())]
        namespaces = sorted({workload.namespace for workload in workloads})
        listed = run_in_parallel(partial(cluster.list_namespace, "service"), namespaces)
        services = dict(zip(namespaces, listed, strict=True))
        objects = run_in_parallel(lambda name: cluster.find_by_name("namespace", "", name) or {}, namespaces)
        scopes = dict(zip(namespaces, objects, strict=True))
    except SimianError as error:  # the platform check reports the permissions that faults need
        yield Evidence(holds=True, detail=f"cannot determine how workloads are measured: {error}", facts={NOTE: True})
        workloads = []

    series: Mapping[str, KnownSeries] = {}
    if section := fleet.context.loaded.settings.counters:
        try:
            counters = fleet.counters()
            counters.check_server()
            series = counters.find_series(workloads)
            yield Evidence(holds=True, detail=f"counters: Prometheus at {counters.server.host} responds")
            yield from check_sources(workloads, series, counts_requests=section.counts_requests, lists_all=lists_all)
        except SimianError as error:
            yield Evidence(holds=False, detail=f"counters: cannot query Prometheus: {error}")

    reaches = fleet.engine_context.find_journeys()
    measurements = list[WorkloadMeasurement]()
    for workload in workloads:
        own = [each for each in services[workload.namespace] if at(each, "metadata.name") in workload.services]
        measurement = WorkloadMeasurement(short_names(workload.name))
        _add_test_requests(measurement, cluster, workload.manifest, own, options[workload.name])
        _add_journeys(measurement, reaches, workload.name)
        if workload.services:
            _add_real_requests(measurement, fleet, series.get(workload.name))
        _add_progress(measurement, fleet, workload, series.get(workload.name))
        _add_limits(measurement, fleet, workload.manifest)
        measurement.questions += find_ignored_keys(workload.manifest, own, scopes[workload.namespace])
        measurement.questions += find_invalid_dependencies(workload.manifest)
        measurements.append(measurement)

    yield from _report(measurements, lists_all=lists_all)


def _report(measurements: Sequence[WorkloadMeasurement], *, lists_all: bool) -> Iterator[Evidence]:
    if lists_all or len(measurements) <= MOST_LINES:
        yield from map(_describe, measurements)
        for each in measurements:
            yield from (_question([each.name], question) for question in each.questions)
    else:
        yield from _summarise(measurements)
    if any(each.methods for each in measurements):
        detail = f"a workload counts as measured only after a run; `{simian('coverage')}` has the count"
        yield Evidence(holds=True, detail=detail, facts={NOTE: True})


def _find_opted_in(fleet: Fleet, cluster: Kubernetes) -> dict[str, MeasureOptions]:
    """Return each workload that has opted in to a monkey's fault, with what those monkeys measure."""
    monkeys = [
        monkey
        for monkey in fleet.monkeys_by_name.values()
        if monkey.platform is cluster and monkey.plugin.needs.faults and not runs_tests(monkey.use)
    ]
    protected = tuple(fleet.context.loaded.settings.safety.protected)
    pods = cluster.find(Selector("pod")) if monkeys else []
    examples = {pod.group: pod for pod in pods if pod.group and not pod.facts.get("made")}

    options = defaultdict[str, MeasureOptions](MeasureOptions)
    for group, pod in examples.items():
        if not protection(protected, pod.scope).allowed:
            continue
        for monkey in monkeys:
            faults = (Fault(kind, pod) for kind in monkey.plugin.needs.faults)
            if any(allows_fault(fleet.engine_context, monkey, fault, pod) for fault in faults):
                options[group] |= monkey.measures
    return options


def _add_test_requests(
    measurement: WorkloadMeasurement,
    cluster: Kubernetes,
    manifest: Json,
    services: Sequence[Json],
    options: MeasureOptions,
) -> None:
    paths = [annotated_path(manifest, service) for service in services or [{}]]
    if any(path and not is_path(path) for path in paths):
        measurement.questions.append(f"{INVALID_REQUEST}, so no requests are sent to it")
    if not options.sends_requests:
        measurement.gaps.append("its monkeys turn off `traffic` and `callers`")
        return

    address = reachable(address_of(manifest, services), cluster)
    if isinstance(address, Reason):
        measurement.gaps.append(address.text)
        return
    if address.other_protocol:  # an annotated path is tried, but will probably get no HTTP response
        measurement.gaps.append(not_http(address.other_protocol).text)
        return
    targets = [f"to {address.path}"] if options.includes_targets and address.path else []
    routes = routes_of(manifest, address) if options.includes_callers else []
    if isinstance(routes, Reason) and routes.code is Code.INVALID_PATH:
        measurement.questions.append(f"{routes}, so it gets no test requests as a caller")
    elif routes and not isinstance(routes, Reason):
        targets.append(f"to {', '.join(routes)} when it is a caller")

    if targets:
        measurement.methods["test requests"] = ", and ".join(targets)
    else:
        measurement.gaps.append(f"test requests need an annotation such as {REQUEST}=/products")


def _add_journeys(measurement: WorkloadMeasurement, reaches: Sequence[JourneyReach], workload: str) -> None:
    covering = [reach for reach in reaches if reach.url and workload in reach.covered]
    if known := [reach.journey.name for reach in covering if workload in reach.named]:
        measurement.methods["visits"] = f"of the journey {join_first(known, NAMED)}"
    elif covering:
        measurement.gaps.insert(0, "a journey covers it, but counts only if it lists it, or a fault there disturbs it")


def _add_real_requests(measurement: WorkloadMeasurement, fleet: Fleet, series: KnownSeries | None) -> None:
    """Add the requests to a workload's Services. ``series`` is None if no server could be queried."""
    section = fleet.context.loaded.settings.counters
    if section is None or not section.counts_requests:
        measurement.gaps.append(
            "real requests need `counters.prometheus`" if section is None else "`counters.preset` is `none`"
        )
        return
    if series is None:
        measurement.gaps.append("Prometheus cannot be queried")
        return

    able = {name: [each.name for each in found if not each.can_only_fail] for name, found in series.services.items()}
    if services := [f"{name} ({', '.join(sources)})" for name, sources in able.items() if sources]:
        measurement.methods["real requests"] = f"to Service {', '.join(services)}"
    elif series.clusters:
        measurement.gaps.append("its series belong to several clusters")
    elif series.services:
        measurement.gaps.append("its counters can fail a run, but cannot earn a plain pass")
    else:
        measurement.gaps.append("Prometheus counts no requests to its Services")
    measurement.gaps += [UNLISTED[placeholder] for placeholder in series.unlisted]


def _add_progress(
    measurement: WorkloadMeasurement, fleet: Fleet, workload: CountedWorkload, series: KnownSeries | None
) -> None:
    metric = progress_metric(workload.manifest)
    if isinstance(metric, Reason):
        measurement.questions.append(f"{metric}, so it is ignored")
    elif not metric:
        if not workload.services:
            measurement.gaps.append(f"a worker needs an annotation such as {PROGRESS}=jobs_done_total")
    elif fleet.context.loaded.settings.counters is None:
        measurement.questions.append(f"progress in {metric} can be read only with a `counters` section")
    elif series is None or series.clusters:
        measurement.gaps.append("its progress cannot be read")
    elif series.has_progress:
        measurement.methods["progress"] = f"in {metric}"
    else:
        measurement.questions.append(f"Prometheus has no series of {metric} with its `namespace` and `pod` labels")


def _add_limits(measurement: WorkloadMeasurement, fleet: Fleet, manifest: Json) -> None:
    limits = limits_of_workload(manifest, fleet.context.loaded.settings.safety.max_tolerance)
    measurement.questions += [f"{problem}, so it is ignored" for problem in limits.invalid]
    for key, seconds in ((TIMEOUT, limits.timeout), (TOLERANCE, limits.tolerance)):
        if seconds is None:
            continue
        if key in limits.capped:
            measurement.questions.append(f"{key} exceeds safety.max_tolerance, so it counts as {seconds:g} s")
        if limits.may_relax or (key == TIMEOUT and seconds <= DEFAULT_TIMEOUT):
            measurement.limits.append(f"{key} is {seconds:g} s")
        else:
            measurement.questions.append(f"without safety.max_tolerance, {key} can only make a run stricter")


def _describe(measurement: WorkloadMeasurement) -> Evidence:
    methods = [f"{method} {detail}" for method, detail in measurement.methods.items()]
    return _evidence(measurement.name, methods, measurement.limits if methods else measurement.gaps)


def _summarise(measurements: Sequence[WorkloadMeasurement]) -> Iterator[Evidence]:
    alike = defaultdict[tuple[tuple[str, ...], tuple[str, ...]], list[str]](list)
    by_question = defaultdict[str, list[str]](list)
    for measurement in measurements:
        for question in measurement.questions:
            by_question[question].append(measurement.name)
        gaps = () if measurement.methods else tuple(measurement.gaps)
        alike[tuple(measurement.methods), gaps].append(measurement.name)
    for (methods, gaps), names in sorted(alike.items(), reverse=True):
        yield _evidence(f"{counted(len(names), 'workload')} ({join_first(names, NAMED)})", methods, gaps)
    yield from (_question(names, question) for question, names in by_question.items())
    yield Evidence(holds=True, detail="--all shows how each workload is measured", facts={NOTE: True})


def _question(workloads: Sequence[str], text: str) -> Evidence:
    return Evidence(holds=True, detail=f"{join_first(workloads, NAMED)}: {text}", facts={ASKED: True})


def _evidence(subject: str, methods: Sequence[str], notes: Sequence[str]) -> Evidence:
    state = f"can be measured by {', and by '.join(methods)}" if methods else "no requests or progress can be measured"
    detail = "; ".join([f"{subject}: {state}", *notes])
    return Evidence(holds=True, detail=detail, facts={} if methods else {NOTE: True})
