"""The measurements that the controller reports."""

from pathlib import Path

import pytest

from simian_army.sidecar.proxy_pod.connections import accepted_connections, find_hanging
from simian_army.sidecar.proxy_pod.messages import Measurement, ProxiedPort
from simian_army.sidecar.proxy_pod.request_timer import measured
from simian_army.testing.fakes import FakeClock
from tests.capabilities import needs_proc

TCP = """\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 00000000:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1
   1: 0100007F:1F90 0100007F:D431 {client} 0 0 2
   2: 0100007F:D432 0100007F:2328 {upstream} 0 0 3
   3: 0100007F:1F90 0100007F:D433 06 00000000:00000000 03:000003E8 00000000     0        0 0
"""
WAITS = "01 00000000:00000000 00:00000000 00000000"
DOWNLOADS = "01 00300000:00000000 01:00000014 00000000"
DOES_NOT_READ = "01 00300000:00000000 04:00000014 00000000"
IS_GONE = "01 00300000:00000000 01:00000014 00000003"
HAS_LITTLE_LEFT = "01 00000200:00000000 04:00000014 00000000"
HAS_GIVEN_UP = "08 00000000:00000000 00:00000000 00000000"


def test_percentiles_are_of_the_answered_requests_by_nearest_rank() -> None:
    assert measured([*range(1, 101), None]) == Measurement(101, 1, 50, 99)
    assert measured([7.0]) == Measurement(1, 0, 7, 7)
    assert measured([None, None]) == Measurement(2, 2)


@pytest.mark.parametrize(
    ("client", "upstream", "hangs"),
    [
        (WAITS, WAITS, False),
        (DOWNLOADS, HAS_LITTLE_LEFT, False),
        (DOES_NOT_READ, WAITS, True),
        (IS_GONE, WAITS, True),
        (HAS_GIVEN_UP, WAITS, True),
        (WAITS, DOES_NOT_READ, True),
        (WAITS, HAS_GIVEN_UP, False),  # a server closes a connection after its answer
    ],
)
def test_toxiproxy_hangs_on_clients_that_do_not_take_their_answer(
    tmp_path: Path, client: str, upstream: str, hangs: bool
) -> None:
    (tmp_path / "tcp").write_text(TCP.format(client=client, upstream=upstream))
    ports = ProxiedPort("http", 8080, "10.96.0.7:9000"), ProxiedPort("other", 8081, "10.96.0.7:9001")
    assert find_hanging(tmp_path, ports, FakeClock()) == ({"http"} if hangs else set())


@needs_proc
def test_linux_counts_accepted_connections() -> None:
    assert accepted_connections(Path("/proc/net")) >= 0
