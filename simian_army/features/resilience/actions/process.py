"""Plan the tests of ``simian test -- COMMAND``."""

import os
import signal
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from random import SystemRandom
from shutil import which

from simian_army.core.model.resilience.discovery import Need
from simian_army.core.model.resilience.names import KIND, TEST_VARIABLE
from simian_army.core.util.environment import users_environment
from simian_army.core.util.errors import ConfigError, UsageError
from simian_army.core.util.printed_commands import as_called
from simian_army.core.util.text import join_first, quoted, whole_number
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions.options import check_options, check_probes
from simian_army.features.resilience.actions.repeats import typed_variables
from simian_army.features.resilience.actions.settings import read_exemptions, read_settings
from simian_army.features.resilience.harness.prober import Probe
from simian_army.features.resilience.planning.command_line import format_command
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.plan import MAX_DEPENDENCIES, UNKNOWN_PORT, Dependency
from simian_army.features.resilience.replicas.local import ports
from simian_army.features.resilience.replicas.local.addresses import LOOPBACK, Address, Command, addresses_in, redirect
from simian_army.features.resilience.replicas.local.env_files import read_env_files
from simian_army.features.resilience.replicas.local.launchers import DOCKER_WARNING, is_docker
from simian_army.features.resilience.replicas.local.mistakes import peers_of
from simian_army.features.resilience.replicas.local.planning import LocalChoices, plan_tests
from simian_army.features.resilience.replicas.local.process import raise_file_limit
from simian_army.features.resilience.replicas.local.processes import ProcessFactory
from simian_army.features.resilience.replicas.local.replica import Host
from simian_army.features.resilience.replicas.local.service import LocalService
from simian_army.features.resilience.subject import Subject


@contextmanager
def prepare_process(options: TestOptions, host: Host) -> Iterator[Subject]:
    """Yield the command as the subject of a test.

    Raises:
        UsageError: an option is invalid, or the port is in use.
    """
    service = _service(options)
    settings = read_settings(options)
    exempt = read_exemptions(options, settings, KIND, service.name, host.clock.now().date())
    choices = LocalChoices(options, _needs(options, service), settings, exempt)
    listeners = ports.find_listeners()
    if service.port in listeners or ports.is_in_use(service.port):  # a port that the firewall forwards has no listener
        raise UsageError(f"{ports.describe_conflict(service.port, listeners)}; stop it, or change --port")
    raise_file_limit()
    factory = ProcessFactory(service, choices, host, SystemRandom())
    if is_docker(options.command):
        if service.port == UNKNOWN_PORT and not ports.takes_port(service.command):
            raise UsageError(
                "a container's port cannot be detected; use `simian test --compose SERVICE`, or add --port"
            )
        factory.warn(DOCKER_WARNING)
    with plan_tests(service, choices) as planned:
        yield Subject(planned.plan, planned.report, factory.open, factory.parallel_problem)
    for message in describe_connections(factory.contacted, choices.dependencies, service.command, options):
        host.notify(message)


def describe_connections(
    peers: Iterable[Peer], named: Collection[Address], command: Command, options: TestOptions
) -> Iterator[str]:
    """Yield the messages about the servers that the user has not ``named``. They repeat the command's arguments."""
    known = [*named, *addresses_in(command)]
    addresses = dict.fromkeys(_address_of(peer, known) for peer in sorted(peers))
    others = [each for each in addresses if each not in named]
    testable = [each for each in others if _is_replaceable(each, command)]
    if testable:
        added = [str(each) for each in testable[: MAX_DEPENDENCIES - len(named)]]
        suggestion = replace(options, dependency=(*options.dependency, *added), only=(), experiment=())
        line = typed_variables(options, command.environment) + as_called(format_command(suggestion))
        yield f"Not tested: the connections to {_labels(testable)}. To test them, run `{line}`"
    if fixed := [each for each in others if each not in testable]:
        yield (
            f"Not tested: the connections to {_labels(fixed)}. To test a server, pass its address to the service in a "
            f"variable or an argument, and name it, as in --dependency {fixed[0]}"
        )


def _service(options: TestOptions) -> LocalService:
    """Return the service to test.

    Raises:
        UsageError: an option is invalid, or the program does not exist.
    """
    port = _port(options)
    check_probes(options)
    if not which(options.command[0]):
        raise UsageError(f"the command {quoted(options.command[0])} was not found, or is not executable")
    liveness, readiness = (Probe(path) if path else None for path in (options.liveness, options.readiness))
    loaded = read_env_files(Path(), options.env_file, options.command, os.environ)
    marker = {} if options.job else {TEST_VARIABLE: "1"}  # a worker would switch its consumer off
    command = Command(options.command, users_environment() | marker, loaded)
    stop_signal = _signal(options.stop_signal)
    return LocalService(command, port, options.routes.requests, options.header, liveness, readiness, stop_signal)


def _port(options: TestOptions) -> int:
    if options.job:
        return 0
    if not options.port:
        return UNKNOWN_PORT
    if not 0 < (port := whole_number(options.port) or 0) < 65536:
        raise UsageError(
            f"--port {quoted(options.port)} is not a number from 1 to 65535; specify the port on which the command "
            "listens, or omit the option"
        )
    return port


def _needs(options: TestOptions, service: LocalService) -> Mapping[Address, Need]:
    """Return each dependency with what the user has declared. A host alone refers to an earlier dependency."""
    needs: dict[Address, Need] = {}
    for need, text in ((need, text) for need, texts in options.dependencies.items() for text in texts or ()):
        check_options(TestOptions(dependency=[text]))
        host, _, port = text.partition(":")
        addresses = [Address(host, int(port))] if port else [each for each in needs if need and each.host == host]
        if not addresses:
            raise UsageError(f"the dependency {quoted(text)} needs a port, as in localhost:6379")
        for address in addresses:
            if address.canonical == (LOOPBACK, service.port):
                raise UsageError(f"the dependency {address} is the command's own port; check --port")
            known = next((each for each in needs if each.canonical == address.canonical), address)
            if needs.get(known, "") not in ("", need):
                raise UsageError(f"the dependency {known} cannot be both optional and required; choose one")
            needs[known] = need
    return needs


def _signal(name: str) -> signal.Signals:
    found = signal.Signals.__members__.get(f"SIG{name.upper().removeprefix('SIG')}")
    if found is None or found in (signal.SIGKILL, signal.SIGSTOP):
        raise UsageError(f"--stop-signal {quoted(name)} is not a signal that a process can handle, such as SIGQUIT")
    return found


def _address_of(peer: Peer, known: Sequence[Address]) -> Address:
    """Return a server's address as the options or the service's settings spell it."""
    for each in known:
        if each.port == peer.port and peer in peers_of(each):
            return each
    host = "localhost" if peer.address == LOOPBACK else str(peer).rpartition(":")[0]
    return Address(host, peer.port)


def _is_replaceable(address: Address, command: Command) -> bool:
    try:
        return bool(redirect(command, address, address).places)
    except ConfigError:  # the .env files are ambiguous
        return False


def _labels(addresses: Sequence[Address]) -> str:
    return join_first([Dependency(str(each), ports=(each.port,)).label for each in addresses], MAX_DEPENDENCIES)
