"""`make packets`: run the image's injector in a virtual machine whose kernel has netem, and measure what clients see.

Exit code 1 means that a criterion was missed.
"""

import json
import sys
from datetime import timedelta
from pathlib import Path

from simian_army.core.evidence.packets import InjectorSettings
from simian_army.faults.kubernetes.packets.manifest import blackhole_spec, delay_specs, injector_pod_spec
from tests.real.harness.report import Criterion, Report, none_of
from tests.real.packets import guest, machine
from tools.cluster.waiting import CLOCK


def main(*names: str) -> int:
    if unknown := set(names) - set(guest.TRIALS):
        sys.exit(f"unknown trials: {', '.join(unknown)}; choose from {', '.join(guest.TRIALS)}")
    if missing := machine.missing_packages():
        sys.exit(f"install these first: apt-get install --no-install-recommends {' '.join(missing)}")

    trials = [name for name in guest.TRIALS if name in names or not names]
    report = Report("packets", None)
    unfinished = set(trials)
    files = {"guest.py": Path(guest.__file__).read_text(), "plan.json": json.dumps(plan(trials))}
    with (report.folder / "console.log").open("w", buffering=1) as console:
        for line in machine.boot(files):
            console.write(line)
            word, _, rest = line.strip().partition(" ")
            if word == "criterion":
                report.add([Criterion(*json.loads(rest))])
            elif word == "finished":
                unfinished.remove(rest)
    report.add([none_of("every trial runs to its end", unfinished)])
    return report.finish()


def plan(trials: list[str]) -> dict[str, object]:
    """Return the containers that the agent would create now. The guest sets its clock back before it starts each."""
    now = CLOCK.now()
    deadline = now + timedelta(seconds=guest.HOLD)
    service = {"spec": {"ports": [{"port": 80, "targetPort": guest.PORT}]}}
    pods = [{"spec": {}, "status": {"podIP": address, "hostIP": guest.NODE}} for address in (guest.POD, guest.REPLICA)]
    specs = {
        "delay": delay_specs(service, pods, guest.DELAY_MS, now, deadline)[0],
        "next delay": delay_specs(service, pods, guest.DELAY_MS, now, deadline + timedelta(seconds=1))[0],
        "blackhole": blackhole_spec(pods[0], now, deadline),
    }
    containers = {
        name: injector_pod_spec(spec, "", "", InjectorSettings())["containers"][0] for name, spec in specs.items()
    }
    return {"now": now.timestamp(), "trials": trials, "containers": containers}


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
