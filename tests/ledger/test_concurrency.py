"""With eight concurrent writers, the ledger's hash chain stays intact and no budget limit is exceeded.

Each writer is a thread with its own connections, so the database treats it like a separate process.
"""

import random
import signal
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from zoneinfo import ZoneInfo

import pytest

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase
from simian_army.core.events.fault_events import fault_json
from simian_army.core.model.entities import Decision, Fault, Halt, Target
from simian_army.core.plugins.protocols import Scene
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.scheduler.working_days import WorkingWeek
from tests.ledger.places import NOW, Place, filled, note, opened
from tools.cluster.waiting import pause

WRITERS = 8


def at_once[T](work: Callable[[int], T]) -> list[T]:
    """Run the work of all writers at the same time."""
    start = threading.Barrier(WRITERS)

    def begin(number: int) -> T:
        start.wait()
        return work(number)

    with ThreadPoolExecutor(WRITERS) as pool:
        return list(pool.map(begin, range(WRITERS)))


def test_writers_may_all_be_the_first_and_the_chain_stays_whole(place: Place) -> None:
    def write(number: int) -> None:
        with opened(place) as ledger:
            for _ in range(5):
                ledger.append(note(run=f"writer-{number}"))

    at_once(write)
    with opened(place) as ledger:
        assert ledger.last_seq() == 5 * WRITERS
        assert ledger.verify() == []


def test_no_limit_of_the_budget_is_passed(place: Place) -> None:
    """Each writer asks for a fault on six pods: three of its own, and three that all others want too."""
    guard = BudgetGuard(Limits(concurrent=12, per_node=4), WorkingWeek(ZoneInfo("UTC")))

    def reserve(writer: int) -> int:
        return sum(reserve_one(writer, f"own-{writer}-{n}" if n % 2 else f"shared-{n}", n) for n in range(6))

    def reserve_one(writer: int, name: str, number: int) -> bool:
        facts = {"places": {"node": [f"node-{number}"]}}
        about = ("kubernetes", "pod", name, name, "shop", "shop/Deployment/web", None)
        fault = Fault("pod-evict", Target(*about, {}, (), facts))

        def recheck(recent: Sequence[Attempt], _halt: Halt | None) -> list[Decision]:
            return [guard(Scene(NOW, "test", "chaos", "pods", fault, recent=recent))]

        event = note(Phase.INTENDED, f"run-{writer}", name, data=fault_json(fault, NOW))
        with opened(place) as ledger:
            return ledger.reserve(event, recheck)[0] is not None

    reserved = sum(at_once(reserve))
    with opened(place) as ledger:
        faults = ledger.attempts(NOW)
        assert ledger.verify() == []
    assert len(faults) == reserved == 12
    assert len({fault.target for fault in faults}) == 12
    assert max(Counter(fault.places["node"] for fault in faults).values()) <= 4


APPEND = """
import sys
from pathlib import Path
from tests.ledger.places import KEY, note
from simian_army.ledger.ledger import SqlLedger
with SqlLedger.open(sys.argv[1], KEY, head=Path(sys.argv[2])) as ledger:
    ledger.append(note())
"""


@pytest.mark.slow
@pytest.mark.real_date
def test_what_other_processes_wrote_is_seen_after_a_new_connection_of_ours(place: Place) -> None:
    """To close a file of SQLite gives up all locks that a process has on it. The next one to end removes its log then."""
    command = [sys.executable, "-c", APPEND, place.url, str(place.head)]
    with opened(place) as ledger:
        ledger.append(note())
        with ledger.database.read():
            assert ledger.last_seq() == 1  # by a second connection, since the first is busy
        for written in (2, 3):
            subprocess.run(command, check=True, timeout=60)
            assert ledger.last_seq() == written
        ledger.append(note())
        assert ledger.verify() == []


WRITER = """
import sys
from pathlib import Path
from simian_army.ledger.ledger import SqlLedger
from tests.ledger.places import KEY, note
with SqlLedger.open(sys.argv[1], KEY, head=Path(sys.argv[2])) as ledger:
    while True:
        print(ledger.append(note())[0].seq, flush=True)
"""


@pytest.mark.real
@pytest.mark.real_date
def test_a_killed_writer_loses_nothing_that_was_written(place: Place) -> None:
    filled(place, 1)
    command = [sys.executable, "-c", WRITER, place.url, str(place.head)]
    # unbuffered: communicate() never sees what a buffer of ours holds after the first line
    with subprocess.Popen(command, stdout=subprocess.PIPE, bufsize=0) as process:
        assert process.stdout
        process.stdout.readline()
        pause(random.random() * 0.3)
        process.send_signal(signal.SIGKILL)
        written = [int(line) for line in process.communicate()[0].split()]
    with opened(place) as ledger:
        assert ledger.last_seq() >= max(written, default=0)
        assert ledger.verify() == []
