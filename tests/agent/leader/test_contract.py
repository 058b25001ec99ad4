"""There is never more than one leader, whichever backend stores the lease."""

import signal
import uuid
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import pytest

from simian_army.agent.leader.lease import RenewedLease
from simian_army.core.util.errors import NotLeader
from simian_army.embedded.kube.server import KubeServer
from tests.agent.leader.contender import CLOCK, DURATION, RENEW, Contender, Place, contender
from tools.cluster.plane import Cluster
from tools.cluster.postgres import Postgres
from tools.cluster.waiting import BUSY, pause, until


class Contract:
    """What every kind of lease promises; each subclass has a ``place`` of its own."""

    def test_it_is_held_from_when_it_is_taken_until_it_is_given_back(self, place: Place) -> None:
        release_first_lease(place)
        with place.lease("me@here", BUSY) as lease, place.lease(duration=BUSY) as other:
            assert lease.seconds_left() == 0.0
            assert not lease.is_held()
            lease.acquire()
            assert 0 < lease.seconds_left() <= BUSY
            assert other.is_held()
            assert lease.holder()["actor"] == "me@here"
            lease.stop_injections()
            assert lease.seconds_left() == 0.0, "whoever refuses to lead holds it all the same"
            for _ in range(2):  # the first renewal may have begun before the injections stopped
                wait_for_renewal(other)
            assert not other.try_acquire()
            lease.release()
            assert lease.seconds_left() == 0.0
            assert not other.is_held()

    def test_another_is_refused_by_name_and_gets_it_once_it_is_given_back(self, place: Place) -> None:
        release_first_lease(place)
        with place.lease("me@here", BUSY) as mine, place.lease("you@there", BUSY) as yours:
            mine.acquire()
            with pytest.raises(NotLeader, match="me@here holds"):
                yours.acquire()
            mine.release()
            until("the next to have it", yours.try_acquire, BUSY - 0.5, 0.05)  # before it would run out
            assert not mine.try_acquire()

    def test_it_is_renewed_by_itself(self, place: Place) -> None:
        release_first_lease(place)
        with place.lease(duration=BUSY) as lease:
            lease.acquire()
            since = CLOCK.monotonic()
            left = [lease.seconds_left()]

            def renewed() -> bool:
                left.append(lease.seconds_left())
                return left[-1] > left[-2]

            for _ in range(2):
                until("it to be renewed", renewed, BUSY, 0.01)
            assert CLOCK.monotonic() - since > RENEW / 2, "not at each question"


class Processes:
    """What holds when the leader is a process that ends, dies or stops."""

    @pytest.mark.real
    @pytest.mark.slow
    def test_one_process_leads_at_a_time_however_the_last_one_ended(self, place: Place) -> None:
        release_first_lease(place)
        with contender(place, "a") as a, contender(place, "b") as b, contender(place, "c") as c:
            first = leader(a, b, c)
            first.release()
            second = leader(*({a, b, c} - {first}))
            second.send(signal.SIGKILL)
            (third,) = {a, b, c} - {first, second}
            assert leader(third) is third

            third.send(signal.SIGSTOP)
            pause(DURATION + 1)
            resumed = CLOCK.monotonic()
            third.send(signal.SIGCONT)
            answers = until("an answer", lambda: [left for time, left in third.answers if time > resumed])
            # If SIGSTOP interrupted a check, that check reports the expiry, and the free lease is then acquired again.
            interrupted = [left for time, left in third.answers if time <= resumed][-1]
            assert 0.0 in (interrupted, answers[0]), "the expiry must be reported before the process leads again"
        terms = sorted((min(one.times()), max(one.times())) for one in (first, second))
        terms.append((min(third.times()), max(third.times())))
        assert all(end < start for (_, end), (start, _) in pairwise(terms)), terms


def leader(*contenders: Contender) -> Contender:
    """Wait until one of them leads."""
    return until("a leader", lambda: next((one for one in contenders if one.leads()), None))


def release_first_lease(place: Place) -> None:
    """Hold the lease once for a short time: the very first holder waits for a whole duration."""
    with place.lease(duration=1.0) as lease:
        assert not lease.is_held()
        until("the first lease", lease.try_acquire)


def wait_for_renewal(lease: RenewedLease) -> None:
    before = until("a holder", lease.holder)
    until("a renewal", lambda: lease.holder() not in ({}, before))


class TestFile(Contract, Processes):
    @pytest.fixture
    def place(self, tmp_path: Path) -> Place:
        return Place({"file": str(tmp_path / "simian.db.lock")})


class TestEmbeddedKubernetes(Contract):
    @pytest.fixture
    def place(self) -> Iterator[Place]:
        with KubeServer() as server:
            yield Place({"url": server.url, "namespace": "default"})


class TestKubernetes(Contract, Processes):
    @pytest.fixture
    def place(self, real_cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Place]:
        monkeypatch.setenv("KUBECONFIG", str(real_cluster.kubeconfig_of("admin")))
        namespace = f"lead-{uuid.uuid4().hex[:8]}"
        real_cluster.namespace(namespace)
        yield Place({"context": real_cluster.context, "namespace": namespace})
        real_cluster.remove_namespace(namespace)


class TestPostgres(Contract, Processes):
    @pytest.fixture
    def place(self, postgres: Postgres, monkeypatch: pytest.MonkeyPatch) -> Place:
        monkeypatch.setattr("simian_army.agent.leader.postgres._CONNECT_TIMEOUT", int(BUSY))
        return Place({"database": postgres.database()})
