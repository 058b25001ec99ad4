"""Run the sidecar of a proxy pod: ``python -m simian_army.sidecar``."""

from __future__ import annotations

import signal
import threading

import msgspec

from simian_army.core.clock import SystemClock
from simian_army.sidecar.messages import SidecarStatus, read_spec
from simian_army.sidecar.sidecar import Sidecar


def main() -> None:
    """Read the sidecar's configuration from the environment, and run until the pod is deleted."""
    deleted = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: deleted.set())
    Sidecar(read_spec(), SystemClock(), report).run(deleted)


def report(status: SidecarStatus) -> None:
    """Print the sidecar's status to the container log as one line of JSON."""
    print(msgspec.json.encode(status).decode(), flush=True)


if __name__ == "__main__":
    main()
