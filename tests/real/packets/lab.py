"""Run the real injector against stock clients and servers, and print what the clients saw as JSON.

This must run in network, mount and PID namespaces of its own. Each pod is a further network namespace, and the servers
listen on every address of the outer one. A server goes silent by losing its address, which involves no packet filter.
"""

import json
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import msgspec

from simian_army.injector.messages import InjectorSpec
from tools.cluster.postgres import PASSWORD, Postgres, find_binaries
from tools.cluster.waiting import BUSY, CLOCK, until

PORTS = {"redis": 6379, "http": 80, "postgres": 5432, "dns": 53}
NAME = "db.example."
OTHER_SERVER = "198.51.100.200"
DNS_CACHE = "169.254.20.10"
"""The address of NodeLocal DNSCache, in the lab's own namespace."""

INJECTOR = """import sys, simian_army.injector.__main__ as injector
injector.NAMESPACES = "/run/netns"
injector.main(sys.argv[1], injector.SystemClock())"""


class Pod:
    """A network namespace with one client, and a server address that no other pod uses."""

    def __init__(self, number: int, kind: str, server: str = "") -> None:
        self.name = f"pod{number}"
        self.address = f"10.244.{number}.2"
        self.server = server or f"198.51.100.{number}"
        self.kind = kind
        shell(f"""
            mkdir -p /etc/netns/{self.name}
            printf 'nameserver {self.server}\\noptions timeout:1\\n' > /etc/netns/{self.name}/resolv.conf
            ip address add {self.server}/32 dev lo
            ip netns add {self.name}
            ip link add veth{number} up type veth peer name eth0 netns {self.name}
            ip address add 10.244.{number}.1/24 dev veth{number}
            ip -n {self.name} link set eth0 up
            ip -n {self.name} address add {self.address}/24 dev eth0
            ip -n {self.name} route add default via 10.244.{number}.1""")
        self._client = self.start_client(kind)

    def start_client(self, kind: str) -> subprocess.Popen[str]:
        program = Path(__file__).with_name("stock_client.py")
        command = ["ip", "netns", "exec", self.name, "/usr/bin/python3", "-I", str(program), kind, PASSWORD]
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def call(self, server: str = "", client: subprocess.Popen[str] | None = None) -> str:
        client = client or self._client
        print(server or (NAME if self.kind == "dns" else self.server), file=client.stdin, flush=True)
        return client.stdout.readline().strip()

    def recover(self) -> None:
        until(f"{self.kind} to work in {self.name}", lambda: self.call() == "ok", BUSY, 0.1)

    @contextmanager
    def injector(self, **fault: object) -> Iterator[subprocess.Popen[bytes]]:
        end = CLOCK.now().timestamp() + 600
        spec = msgspec.structs.replace(InjectorSpec(self.address, (), start_by=end, until=end, seconds=600), **fault)
        command = [sys.executable, "-c", INJECTOR, msgspec.json.encode(spec)]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as injector:
            status = json.loads(injector.stdout.readline())
            assert status["state"] == "active", status
            yield injector
            injector.terminate()
            injector.send_signal(signal.SIGCONT)
            injector.communicate()

    @contextmanager
    def silent_server(self) -> Iterator[None]:
        shell(f"ip address delete {self.server}/32 dev lo")
        yield
        shell(f"ip address add {self.server}/32 dev lo")


class Page(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.send_response_only(204)
        self.end_headers()


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True)


def observe_outage(pod: Pod, *, is_injected: bool) -> dict[str, object]:
    """Return the outcomes of two calls during an outage, and that of a call to another port."""
    pod.recover()
    other_client = pod.start_client("http" if pod.kind == "redis" else "redis")
    with pod.injector(to_port=PORTS[pod.kind]) if is_injected else pod.silent_server():
        seen = {"calls": [pod.call(), pod.call()], "other port": pod.call(OTHER_SERVER, other_client)}
    pod.recover()
    return seen


def observe_exemptions(pod: Pod) -> dict[str, str]:
    pod.recover()
    with pod.injector(to_port=PORTS["redis"], networks=(f"{pod.server}/32", "fd00::/64")):
        seen = {"in networks": pod.call(), "outside networks": pod.call(OTHER_SERVER)}
    with pod.injector(to_port=PORTS["redis"], exempt=(OTHER_SERVER,)):
        seen["exempt"] = pod.call(OTHER_SERVER)
    subprocess.Popen(["ip", "netns", "exec", pod.name, "busybox", "httpd", "-f", "-p", "8080"])
    until("the pod's server", lambda: can_connect(pod, 0), BUSY, 0.1)
    with pod.injector(to_port=40000):  # the pod's replies go to this port, because the client connects from it
        seen["inbound"] = "ok" if can_connect(pod, 40000) else "dropped"
    return seen


def can_connect(pod: Pod, source_port: int) -> bool:
    try:
        socket.create_connection((pod.address, 8080), 10, ("", source_port)).close()
    except OSError:
        return False
    return True


def observe_lock(pod: Pod, postgres: Postgres) -> dict[str, bool]:
    """Return whether a lock is still held once the client has given up, and after each fault has ended."""

    def is_locked() -> bool:
        return postgres.run("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'") != [(0,)]

    seen = {}
    for name, fault in {"pod-blackhole": {}, "outbound-blackhole": {"to_port": PORTS["postgres"]}}.items():
        client = pod.start_client("transaction")
        assert pod.call(client=client) == "ok"
        with pod.injector(**fault):
            assert pod.call(client=client) != "ok"
            seen[f"during {name}"] = is_locked()
        deadline = CLOCK.monotonic() + 20
        until("the lock to be released", lambda end=deadline: not is_locked() or CLOCK.monotonic() > end, BUSY, 0.1)
        seen[f"after {name}"] = is_locked()
        if is_locked():
            break
    return seen


def time_interruption(pod: Pod, number: signal.Signals) -> float:
    """Return the seconds until a new connection succeeds, once the injector has received this signal."""
    connect = ["ip", "netns", "exec", pod.name, "timeout", "0.2", "bash", "-c", f"exec 3<>/dev/tcp/{pod.server}/6379"]
    with pod.injector(to_port=PORTS["redis"]) as injector:
        assert subprocess.call(connect)
        injector.stdout.readline()  # just after a renewal, when the lease has longest to run
        injector.send_signal(number)
        start = CLOCK.monotonic()
        until("the fault to end", lambda: not subprocess.call(connect), BUSY, 0.05)
        return round(CLOCK.monotonic() - start, 1)


@contextmanager
def servers(coredns: str) -> Iterator[Postgres]:
    shell(f"""
        mount -t tmpfs none /run; mkdir /run/etc /run/work
        mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work none /etc
        ip link set lo up; ip address add {OTHER_SERVER}/32 dev lo; echo 0 > /proc/sys/net/ipv4/ip_forward""")
    Path("/run/Corefile").write_text(f". {{\n hosts {{\n 192.0.2.10 {NAME}\n }}\n}}\n")
    subprocess.Popen([coredns, "-quiet", "-conf", "/run/Corefile"], stdout=subprocess.DEVNULL)
    subprocess.Popen(["redis-server", "--save", "", "--protected-mode", "no"], stdout=subprocess.DEVNULL, cwd="/run")
    threading.Thread(target=ThreadingHTTPServer(("", 80), Page).serve_forever, daemon=True).start()
    Path("/run/pg_hba.conf").write_text("host all all all scram-sha-256\n")
    postgres = Postgres(find_binaries(), listen_addresses="0.0.0.0", hba_file="/run/pg_hba.conf")
    postgres.port = PORTS["postgres"]
    with postgres:
        yield postgres


def main(coredns: str) -> None:
    numbers = iter(range(1, 100))
    trials = {}
    with servers(coredns) as postgres, ThreadPoolExecutor(20) as pool:
        for kind in PORTS:
            cut = Pod(next(numbers), kind, DNS_CACHE if kind == "dns" else "")
            trials[f"{kind} injected"] = pool.submit(observe_outage, cut, is_injected=True)
            trials[f"{kind} silent"] = pool.submit(observe_outage, Pod(next(numbers), kind), is_injected=False)
        trials["exemptions"] = pool.submit(observe_exemptions, Pod(next(numbers), "redis"))
        trials["lock"] = pool.submit(observe_lock, Pod(next(numbers), "postgres"), postgres)
        for number in (signal.SIGKILL, signal.SIGSTOP):
            trials[number.name] = pool.submit(time_interruption, Pod(next(numbers), "redis"), number)
        print(json.dumps({name: trial.result() for name, trial in trials.items()}))


if __name__ == "__main__":
    if os.getpid() != 1:
        sys.exit("this changes the network and /etc; run tests/real/packets/test_stock_clients.py instead")
    main(sys.argv[1])
