"""Run the controller of a proxy pod: ``python -m simian_army.sidecar``."""

import signal
import threading

import msgspec

from simian_army.core.util.clock import SystemClock
from simian_army.sidecar.proxy_pod.controller import ProxyController
from simian_army.sidecar.proxy_pod.messages import ProxyStatus, read_spec


def main() -> None:
    """Read the controller's configuration from the environment, and run until the pod is deleted."""
    deleted = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: deleted.set())
    ProxyController(read_spec(), SystemClock(), report).run(deleted)


def report(status: ProxyStatus) -> None:
    """Print the controller's status to the container log as one line of JSON."""
    print(msgspec.json.encode(status).decode(), flush=True)


if __name__ == "__main__":
    main()
