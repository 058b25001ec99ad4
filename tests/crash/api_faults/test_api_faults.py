"""If any one API request fails, the fault is still injected at most once, ends, and is recorded in the ledger."""

import os
import sqlite3
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest

from simian_army.core.events.event import ENDS, Phase
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.engine import revert
from tests.crash.api_faults.faulty_proxy import FaultyProxy, Trouble
from tests.crash.fleet import FIRE_TIME, MONKEY, Fleet, records
from tests.crash.points import ALL, CASES, FIRST
from tests.crash.sites import open_site
from tests.stub_server import Reply, serving
from tools.cluster.waiting import until

pytestmark = [pytest.mark.crash, pytest.mark.slow]
READS = ("GET ", "Describe", "Get", "List", "DryRun ")
READ_TRIES = 3
EFFECTS = {"node-cordon": "patch", "instance-stop": "StopInstances", "proxy-latency": "POST"}
"""How the write begins that injects each held fault."""

REFUSALS = ("409", "410", "429")
FAILURES = ("500", "503", "half-open", "reset", *(["hang"] if ALL else []))  # a hang waits for its time limit
HANG_TIMEOUT = 2
"""The time limit in seconds of an agent whose request hangs. A read waits for it three times."""
ERRORS = {
    "kubernetes": '{"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": "no", "code": STATUS}',
    "toxiproxy": '{"error": "no", "status": STATUS}',
    "aws": "<Response><Errors><Error><Code>ErrorSTATUS</Code><Message>no</Message></Error></Errors></Response>",
}


@dataclass
class Lab:
    """A fleet whose agents reach their platform only through ``proxy``. ``requests`` are those of a run without trouble,
    in order."""

    fleet: Fleet
    proxy: FaultyProxy
    numbers: Iterator[int]
    requests: Sequence[str] = ()

    def run(self, troubles: Mapping[tuple[str, int], Trouble]) -> None:
        """Inject a fault and end it, and check what must be so whatever happens to the requests."""
        site = self.fleet.site
        ledger = f"{next(self.numbers)}.db"
        self.fleet.write_config(ledger=ledger)
        state = site.state()
        writes = len(site.writes())
        unrecorded = list[str]()

        def check_intent(request: str) -> None:
            if not request.startswith(READS) and not self.intents(ledger):
                unrecorded.append(request)

        self.proxy.begin(check_intent, dict(troubles))
        with self.fleet.agent() as app:
            app.engine.fire(app.monkeys_by_name[MONKEY], FIRE_TIME)
            site.settle()
            app.fault_holder.end("", "the test ends it")
            until(
                "the fault to end", lambda: (app.fault_holder.tick(), not app.fault_holder.active.open())[1], every=0.02
            )
            self.proxy.troubles = {}
            phases = [event.phase for event in app.context.ledger.query() if event.target]
            assert app.context.ledger.verify() == []
            assert records(app) == []
        assert unrecorded == [], "the ledger has the intent before anything is changed"
        assert Phase.STUCK not in phases
        self.check_ends(phases, site.writes()[writes:])
        if self.fleet.case.fault_kind.reversible:
            assert site.state() == state
        with self.fleet.agent() as app:
            assert app.recovery.recover() == 0
            assert [target for platform in app.platforms.values() for target, _ in platform.marked()] == []

    def check_ends(self, phases: Sequence[Phase], writes: Sequence[str]) -> None:
        """Check that every intent has one end, and that the ledger knows of what was done."""
        intents = phases.count(Phase.INTENDED)
        ends = [phase for phase in phases[phases.index(Phase.INTENDED) :] if phase in ENDS] if intents else []
        assert len(ends) == intents, phases
        if not self.fleet.case.fault_kind.reversible:
            assert len(writes) <= len([end for end in ends if end in (Phase.CLOSED, Phase.UNKNOWN)]), (writes, phases)
        elif any(write.startswith(EFFECTS[self.fleet.case.kind]) for write in writes):
            assert ends[-1] is Phase.REVERTED, phases

    def intents(self, ledger: str) -> int:
        """Count the intents in the ledger."""
        with closing(sqlite3.connect(f"file:{self.fleet.folder / ledger}?mode=ro", uri=True)) as connection:
            found = connection.execute("SELECT count(*) FROM events WHERE phase = 'intended'").fetchone()
        return int(found[0])


# Not the test pod: the proxy cannot tell its access reviews and its dry run from writes.
@pytest.fixture(params=[kind for kind in FIRST if kind != TEST_POD])
def lab(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Lab]:
    case = next(case for case in CASES if case.kind == request.param)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", os.devnull)  # the site sets it to its own
        patch.setattr(revert, "BACKOFF", (0.05, 0.5))
        patch.setattr("botocore.endpoint.time", SimpleNamespace(sleep=lambda _: None))  # between its tries
        with open_site(case.fault_kind.platform, tmp_path) as site:
            proxy = FaultyProxy(site.url)
            with serving(proxy) as server:
                lab = Lab(Fleet(site, case, tmp_path, count=1, url=server.url, timeout=5), proxy, count())
                lab.fleet.write_config()
                with lab.fleet.watchdog():
                    lab.run({})
                    lab.requests = tuple(proxy.names)
                    yield lab


def selected(requests: Sequence[str]) -> Iterator[tuple[int, str, bool]]:
    """Return which request meets which trouble, and whether it is carried out before.

    `make crash` tries everything. Other runs refuse each write once, lose the answer of each once, and have every sixth
    read fail, each in another way.
    """
    refused = [(trouble, False) for trouble in (*FAILURES, *REFUSALS)]
    carried_out = [(trouble, True) for trouble in FAILURES]
    for number, name in enumerate(requests):
        if name.startswith(READS):
            chosen = refused if ALL else [refused[number // 6 % len(refused)]] if number % 6 == 0 else []
        else:
            chosen = [*refused, *carried_out] if ALL else [("429", False), ("reset", True)]
        yield from ((number, trouble, done) for trouble, done in chosen)


@pytest.mark.timeout(1800 if ALL else 900)
@pytest.mark.parametrize("only", [*FAILURES, *REFUSALS] if ALL else ["any"])  # so that workers can share the runs
def test_a_fault_happens_once_at_most_and_ends_whatever_one_request_meets(lab: Lab, only: str) -> None:
    if only == "hang":
        lab.fleet = replace(lab.fleet, timeout=HANG_TIMEOUT)
    for number, kind, carried_out in selected(lab.requests):
        if only not in ("any", kind):
            continue
        name = lab.requests[number]
        error = ERRORS[lab.fleet.case.fault_kind.platform].replace("STATUS", kind)
        trouble = Trouble(Reply(int(kind), error) if kind.isdigit() else kind, carried_out)
        first = lab.requests[: number + 1].count(name)
        tries = READ_TRIES if name.startswith(READS) else 1
        try:
            lab.run({(name, first + attempt): trouble for attempt in range(tries)})
        except BaseException as error:
            error.add_note(f"request {number} ({name}) met {kind}{' after it was carried out' if carried_out else ''}")
            raise
