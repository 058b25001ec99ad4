"""Decide what to test on a local process, and what only a cluster can show."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from pathlib import Path

from simian_army.core.model.resilience.discovery import Need, RequestPath, Source
from simian_army.core.model.resilience.model import Detail, ResilienceReport
from simian_army.core.model.resilience.names import DEPENDENCY, KIND, SCOPE, SHUTDOWN
from simian_army.core.model.resilience.nouns import PROCESS
from simian_army.core.model.resilience.routes import HttpRequest, names_of
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.errors import Refused
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.planning.languages import infer_language
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.package_manifests import find_libraries
from simian_army.features.resilience.planning.plan import (
    CLUSTER_ONLY,
    UNKNOWN_PORT,
    Dependency,
    Endpoint,
    Plan,
    Remedies,
    candidate_paths,
)
from simian_army.features.resilience.replicas.local.addresses import (
    LOOPBACK,
    Address,
    LocalRedirect,
    addresses_in,
    redirect,
)
from simian_army.features.resilience.replicas.local.env_files import VariableDefinition
from simian_army.features.resilience.replicas.local.proxy_ports import reserve_proxy_address
from simian_army.features.resilience.replicas.local.service import LocalService

DRAIN = timedelta(seconds=0.1)
"""In a cluster, a preStop hook can cover the drain. Here only requests from before the signal are judged."""

REMEDIES = Remedies(
    cannot_start="check the command, --port and --readiness",
    not_connected="check that nothing overrides the replaced address, such as load_dotenv(override=True)",
    unreachable="check that the dependency is running",
    fails_when_proxied=(
        "check that the dependency is running. If it is a remote host whose certificate or virtual host needs its "
        "name, test with --compose or in a cluster"
    ),
)

_NOT_FOUND = (
    "this address is not in the command's environment, arguments, .env or .env.local, so it cannot be replaced with "
    "the proxy's; pass it to the service in a variable or an argument, including the port, or add --env-file FILE"
)
_MOST_MENTIONED = 5


class LocalChoices(Value):
    """The ``options``, and what follows from them. ``exempt`` describes the exemptions, keyed by weakness ID."""

    options: TestOptions
    dependencies: Mapping[Address, Need]
    settings: ResilienceSettings
    exempt: Mapping[str, str]


class LocalPlan(Value):
    """The tests of a local service, and its command for each proxied dependency. ``report`` has no results yet."""

    service: LocalService
    plan: Plan
    redirects: Mapping[str, LocalRedirect]
    report: ResilienceReport
    unconfirmed: Mapping[str, Sequence[VariableDefinition]] = {}
    """The variables to export from ``.env`` files that the service must first be seen to read."""


@contextmanager
def plan_tests(service: LocalService, choices: LocalChoices) -> Iterator[LocalPlan]:
    """Plan the tests without starting anything, and reserve a port for each dependency's proxy meanwhile.

    Raises:
        Refused: there is nothing to test.
    """
    options = choices.options
    is_tested = DEPENDENCY in options.tests
    needs = choices.dependencies if is_tested or SHUTDOWN in options.tests else {}
    with ExitStack() as ports:
        redirects = {
            str(each): redirect(service.command, each, ports.enter_context(reserve_proxy_address())) for each in needs
        }
        dependencies = [
            Dependency(
                name,
                needs[each.dependency],
                (each.dependency.port,),
                "" if each.places else _NOT_FOUND,
                scheme=each.scheme or options.schemes.get(name, ""),
            )
            for name, each in redirects.items()
        ]
        liveness, readiness = (probe.path if probe else "" for probe in (service.liveness, service.readiness))
        plan = Plan(
            plan_endpoint(service.port, service.requests, liveness, readiness),
            options.tests,
            dependencies if is_tested else (),
            replace(choices.settings, drain=DRAIN),
            choices.exempt,
            unobservable=dict(unobservable_checks(liveness, readiness)),
            has_manifest=False,
            remedies=REMEDIES,
            nouns=PROCESS,
            language=infer_language(service.command.words),
            libraries=find_libraries(Path()),
            delayable=() if is_tested else dependencies,
            options=options,
        )
        if not plan.tests:
            raise Refused("there is no dependency to test; add --dependency HOST:PORT")
        notes = [*_replacements(redirects.values(), service), *_others(service, choices.dependencies)]
        changes_data = plan.has_writes or service.is_worker
        unconfirmed = _assumed_variables(service, redirects.values()) if changes_data else {}
        if unconfirmed:
            notes.append(
                Detail(f"The command first starts unchanged, to show that it loads {', '.join(unconfirmed)} itself.")
            )
        yield LocalPlan(service, plan, redirects, empty_report(KIND, service.name, plan, notes), unconfirmed)


def empty_report(kind: str, name: str, plan: Plan, notes: Sequence[str]) -> ResilienceReport:
    """Return the report of a process or a container before its tests. The ``notes`` precede the plan's own."""
    report = ResilienceReport(
        f"{SCOPE}/{kind}/{name}",
        tests=plan.tests,
        expected=plan.expected,
        time_limit=plan.time_limit,
        paths=plan.endpoint.given,
        nouns=plan.nouns,
    )
    return report.with_notes(*notes, *plan.notes())


def plan_endpoint(port: int, requests: tuple[HttpRequest, ...], liveness: str, readiness: str) -> Endpoint:
    """Return what to request, given the paths of the probes. A worker's ``port`` is 0."""
    if not port:
        return Endpoint(0, protocol="other")
    given = {"readiness probe": readiness, "liveness probe": liveness}
    probes = [RequestPath(path, Source("probe", name)) for name, path in given.items() if path]
    candidates = () if requests else candidate_paths(probes)
    return Endpoint(port, names_of(requests), "http" if probes else "unknown", candidates=candidates, requests=requests)


def unobservable_checks(liveness: str, readiness: str) -> Iterator[tuple[str, str]]:
    """Yield each check that needs a cluster, or a probe whose path is missing, with the reason."""
    yield "drops-requests-on-shutdown", CLUSTER_ONLY
    yield "prestop-hook-fails", CLUSTER_ONLY
    lacking = [probe for probe, path in (("liveness", liveness), ("readiness", readiness)) if not path]
    options = " and ".join(f"--{probe} PATH" for probe in lacking)
    reason = f"no {' or '.join(lacking)} probe was given; add {options}"
    if not liveness:
        for name in ("killed-while-starting", "liveness-follows-dependency", "liveness-starved"):
            yield name, reason
    if not readiness:
        for name in ("ready-too-early", "readiness-follows-dependency"):
            yield name, reason


def _assumed_variables(
    service: LocalService, redirects: Collection[LocalRedirect]
) -> dict[str, Sequence[VariableDefinition]]:
    """Return the variables that a redirect exports from a file that the user has not chosen."""
    exported = {name for redirected in redirects for name in redirected.command.environment}
    return {name: definitions for name, definitions in service.command.loaded.assumed.items() if name in exported}


def _replacements(redirects: Collection[LocalRedirect], service: LocalService) -> Iterator[str]:
    for each in (each for each in redirects if each.places):
        yield Detail(f"For its test, {each.dependency} is replaced with a proxy's address in {', '.join(each.places)}.")
        if each.loses_tls_name:
            yield (
                f"The TLS certificate of {each.dependency} will not match the proxy's address. If the service verifies "
                "it, test with --compose or in a cluster, where the name stays the same."
            )
    if service.port and any(each.places for each in redirects):
        yield Detail("The number of refused connections is not tested here.")


def _others(service: LocalService, named: Collection[Address]) -> Iterator[str]:
    """Mention the addresses that the user has not named. A loopback port may be a tunnel to production."""
    known = {each.canonical for each in named}
    others = [
        f"{address} in {place}"
        for address, place in addresses_in(service.command).items()
        if address.canonical not in known and not _is_own(address, service)
    ]
    if others:
        yield f"Also found, but tested only if named with --dependency: {join_first(others, _MOST_MENTIONED)}."


def _is_own(address: Address, service: LocalService) -> bool:
    # Without --port, a bare address among the arguments is most likely the one to listen on.
    is_argument = any(word.removeprefix("--bind=") == str(address) for word in service.command.words)
    has_own_port = is_argument if service.port == UNKNOWN_PORT else address.port == service.port
    return has_own_port and address.canonical.host in (LOOPBACK, "0.0.0.0")  # noqa: S104
