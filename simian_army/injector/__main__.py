"""Apply the fault that the argument describes, and log its status every second until it ends."""

import signal
import sys
from contextlib import ExitStack
from pathlib import Path
from random import SystemRandom
from subprocess import TimeoutExpired

from msgspec import DecodeError, json

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.conversion import decode
from simian_army.injector.connections import closing_abandoned
from simian_army.injector.messages import LEASE, NAMESPACES, InjectorError, InjectorSpec, InjectorStatus, State
from simian_army.injector.network import (
    enter_namespace,
    find_gateways,
    find_interface,
    find_listening_ports,
    read_tcp_sockets,
    served_tcp_ports,
)
from simian_army.injector.qdisc import Qdisc
from simian_army.injector.rules import Rules

RENEW_EVERY = 1.0

LINK_LOCAL = ("169.254.0.0/16", "fe80::/10")
"""On some networks, such as GKE's Dataplane V2, the kubelet's probes come from one of these addresses."""

MAX_CLIENTS = 200
"""The addresses that fit into a log line. If there are more, each line has a new sample, and the agent adds them up."""


def main(argument: str, clock: Clock) -> None:
    """Run the injector. A failure is logged without an exit code, so that the kubelet restarts only a killed one."""
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    try:
        _inject(decode(argument, InjectorSpec), clock)
    except PermissionError as error:
        problem = f"{error}; the node may need the setting injector.selinux_type or injector.apparmor_unconfined"
        _log(InjectorStatus("failed", clock.now().timestamp(), problem=problem))
    except (InjectorError, DecodeError, OSError, TimeoutExpired) as error:
        _log(InjectorStatus("failed", clock.now().timestamp(), problem=str(error)))


def _inject(spec: InjectorSpec, clock: Clock) -> None:
    if spec.address in spec.exempt:
        raise InjectorError("the pod uses the host network")
    interface = enter_namespace(Path(NAMESPACES), spec.address)
    rules = Rules()
    rules.create()  # first, because it proves that no running injector uses the qdisc

    qdisc = Qdisc(interface, int(spec.until), clock)
    was_killed = qdisc.exists()
    qdisc.remove()
    if was_killed:
        raise InjectorError("it was killed, and has removed its qdisc after a restart")
    seconds_late = clock.now().timestamp() - spec.start_by
    if seconds_late > 0:  # the address may belong to another pod by now
        advice = "run the fault again, and raise the setting injector.cpu_millicores if the node's CPUs are busy"
        raise InjectorError(f"it started {seconds_late:.1f} s too late; {advice}")

    exempt = {*spec.exempt, *find_gateways(), *LINK_LOCAL}
    with ExitStack() as cleanup:
        if spec.delay_ms:
            cleanup.enter_context(qdisc.delaying(spec.delay_ms))
            rules.delay(set(spec.ports), exempt)
        elif spec.to_port:
            cleanup.enter_context(closing_abandoned(clock, spec.to_port))
            rules.cut(spec.to_port, spec.networks, served_tcp_ports(read_tcp_sockets()), spec.exempt)
        else:
            cleanup.enter_context(closing_abandoned(clock))
            rules.drop(find_listening_ports(), exempt)
        cleanup.callback(rules.suspend)
        since = clock.now().timestamp()
        try:
            _report(_hold(spec, rules, since, clock), rules, since, clock)
        except InjectorError as error:
            _log(InjectorStatus("failed", clock.now().timestamp(), problem=str(error), since=since))


def _hold(spec: InjectorSpec, rules: Rules, since: float, clock: Clock) -> State:
    """Renew the lease until the fault ends, and return why it did."""
    renewed = clock.monotonic()
    end = renewed + min(spec.seconds, spec.until - clock.now().timestamp())
    pause = 0.0
    # After SIGCONT, sigtimedwait may return without a signal.
    while (received := signal.sigtimedwait({signal.SIGTERM}, pause)) is None or received.si_signo != signal.SIGTERM:
        now = clock.monotonic()
        if now - renewed > LEASE:
            raise InjectorError(f"it was frozen for {now - renewed:.0f} s, so the kernel ended the fault")
        if now >= end:
            return "expired"
        if not find_interface(spec.address):
            return "pod gone"
        rules.renew(min(LEASE, end - now))
        renewed = now
        _report("active", rules, since, clock)
        pause = min(RENEW_EVERY, end - now)
    return "stopped"


def _report(state: State, rules: Rules, since: float, clock: Clock) -> None:
    clients = rules.clients()
    sample = SystemRandom().sample(clients, min(len(clients), MAX_CLIENTS))
    _log(InjectorStatus(state, clock.now().timestamp(), rules.packets(), tuple(sample), since=since))


def _log(status: InjectorStatus) -> None:
    sys.stdout.buffer.write(json.encode(status) + b"\n")
    sys.stdout.flush()


if __name__ == "__main__":
    main(" ".join(sys.argv[1:]), SystemClock())
