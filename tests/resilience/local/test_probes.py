"""Probing a local process, over real sockets in virtual time."""

import asyncio
from contextlib import closing
from unittest.mock import patch

from simian_army.resilience.harness import clock
from simian_army.resilience.local.probes import Probe, Prober
from tests.resilience.virtual_time import VirtualLoop


def probe(statuses, watch):
    """Answer probes with these statuses. Return when each was sent, and the prober's state after each."""
    times, states, left = [], [], list(statuses)

    async def answer(reader, writer):
        with closing(writer):
            await reader.readuntil(b"\r\n\r\n")
            times.append(round(loop.unix_time() - began))
            writer.write(b"HTTP/1.0 %d X\r\n\r\n" % left.pop(0))

    with closing(VirtualLoop()) as loop, patch.object(clock, "now", loop.unix_time):
        with closing(loop.run_until_complete(asyncio.start_server(answer, "127.0.0.1", 0))) as server:
            prober = Prober(server.sockets[0].getsockname()[1], lambda path: f"GET {path} HTTP/1.1\r\n\r\n")
            began, _task = loop.unix_time(), loop.create_task(watch(prober))
            loop.sleep(5)
            for _ in statuses:
                loop.sleep(10)
                states.append((prober.is_ready, prober.is_dead))
        loop.cancel_all()
    return times, states


def test_readiness_needs_one_success_and_is_lost_after_three_failures():
    times, states = probe([503, 200, 503, 503, 503, 302], lambda prober: prober.watch_readiness(Probe("/ready")))
    assert times == [10, 20, 30, 40, 50, 60]
    assert [is_ready for is_ready, _ in states] == [False, True, True, True, False, True]


def test_liveness_fails_after_three_failures_in_a_row():
    _, states = probe(
        [500, 500, 200, 500, 500, 500], lambda prober: prober.watch_liveness(Probe("/"), has_startup_probe=False)
    )
    assert [is_dead for _, is_dead in states] == [False] * 5 + [True]


def test_a_startup_probe_holds_back_liveness():
    _, states = probe([500] * 4, lambda prober: prober.watch_liveness(Probe("/"), has_startup_probe=True))
    assert not any(is_dead for _, is_dead in states)
