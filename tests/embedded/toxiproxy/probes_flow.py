"""Parity probes for the effect of toxics on a proxy's data and connections."""

from tests.embedded.parity import Json, Probes
from tests.embedded.toxiproxy.toxiproxy_api import PATIENCE, Client, ProbedApi, rounded
from tests.refusing import refusing_port

probe = Probes()
ENDED = ("closed", "reset")


def quickest(client: Client, data: bytes = b"x") -> float:
    """Return the seconds there and back, without what a busy machine adds now and then."""
    return min(client.round_trip(data) for _ in range(3))


@probe([0.0, 0.2, 0.2, 0.3, 0.0])
def latency_delays_open_connections_and_adds_up_until_it_is_removed(api: ProbedApi) -> Json:
    api.proxy()
    with api.client() as client:
        before = quickest(client)
        api.toxic("latency", latency=200)
        one = quickest(client)
        much_data = quickest(client, b"z" * 300_000)
        api.toxic("latency", name="up", stream="upstream", latency=50)
        api.toxic("latency", name="down", latency=50)
        three = quickest(client)
        api.ask("POST", "/reset")
        after = quickest(client)
    delayed = [rounded(one, 0.2), rounded(much_data, 0.2), rounded(three, 0.3)]
    return [rounded(before, 0.0, 0.15), *delayed, rounded(after, 0.0, 0.15)]


@probe([True, True, True])
def jitter_goes_up_and_down_around_the_latency(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("latency", latency=60, jitter=40)
    with api.client() as client:
        times = [client.round_trip() for _ in range(30)]
        # Chance, or a busy machine, can hide one end of the 20 to 100 ms range for a while.
        while len(times) < 300 and (min(times) >= 0.045 or max(times) <= 0.075):
            times.append(client.round_trip())
    return [min(times) >= 0.019, min(times) < 0.045, max(times) > 0.075]


@probe([0.0, 0.1, 0.0])
def delayed_data_is_sent_when_latency_is_changed_or_removed(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("latency", latency=30_000)
    with api.client() as client:
        client.send()
        assert client.end(0.2)[0] == "open"
        api.ask("PATCH", "/proxies/p/toxics/t", {"attributes": {"latency": 100}})
        times = [rounded(client.receive(), 0.0), rounded(client.round_trip(), 0.1)]
        api.ask("PATCH", "/proxies/p/toxics/t", {"attributes": {"latency": 30_000}})
        client.send()
        assert client.end(0.2)[0] == "open"
        api.remove_toxic()
        return [*times, rounded(client.receive(), 0.0)]


@probe([True, True])
def toxicity_is_drawn_for_each_connection(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("latency", toxicity=0.5, latency=100)
    late = []
    same = []
    for _ in range(16):
        with api.client() as client:
            client.round_trip()
            first = client.round_trip() > 0.09
            second = client.round_trip() > 0.09
        late.append(first)
        same.append(first == second)
    return [0 < sum(late) < 16, sum(same) > 13]


@probe([0.5, True])
def bandwidth_lets_a_part_through_at_a_time(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("bandwidth", rate=100)
    with api.client() as client:
        whole = rounded(client.round_trip(b"b" * 50_000), 0.5)
        client.send(b"b" * 400_000)
        return [whole, client.receive(20_000) < 3.0]


@probe([0.0, 0.0])
def data_that_waits_for_bandwidth_is_sent_when_it_is_removed(api: ProbedApi) -> Json:
    api.proxy()
    times = []
    with api.client() as client:
        for rate in (0, 1):
            api.toxic("bandwidth", rate=rate)
            client.send(b"b" * 20_000)
            assert client.end(0.3)[0] == ("data" if rate else "open")
            api.remove_toxic()
            times.append(rounded(client.receive(19_000), 0.0))
    return times


@probe([["closed", 0.3], ["closed", 1.0], "open"])
def a_timeout_drops_data_and_ends_the_connection(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("timeout", timeout=300)
    with api.client() as client:
        how, after = client.end(since=client.opened_at)
    silent = [how, rounded(after, 0.3)]
    api.ask("PATCH", "/proxies/p/toxics/t", {"attributes": {"timeout": 1000}})
    with api.client() as client:
        for _ in range(3):
            assert client.end(0.4)[0] == "open"
            client.send()  # starts the time anew
        how, after = client.end(since=client.sent_at)
    busy = [how, rounded(after, 1.0)]
    api.ask("PATCH", "/proxies/p/toxics/t", {"attributes": {"timeout": 0}})
    with api.client() as client:
        client.send()
        return [silent, busy, client.end(0.6)[0]]


@probe([True, 0.0, 0.0])
def removing_a_timeout_ends_the_connections_that_it_held(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("timeout", timeout=0)
    with api.client() as client:
        client.send()
        assert client.end(0.2)[0] == "open"
        api.remove_toxic()
        how, after = client.end()
    with api.client() as client:
        return [how in ENDED, rounded(after, 0.0), rounded(client.round_trip(), 0.0)]


@probe([["reset", 0.0], ["reset", 0.3]])
def a_reset_peer_resets_the_connection_after_its_time(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("reset_peer")
    ends = []
    for timeout in (0, 300):
        api.ask("PATCH", "/proxies/p/toxics/t", {"attributes": {"timeout": timeout}})
        with api.client() as client:
            client.send()
            how, after = client.end(since=client.sent_at)
        ends.append([how, rounded(after, timeout / 1000)])
    return ends


@probe([["closed", 0.5], 0.0])
def a_slow_close_keeps_the_connection_open_for_a_time(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("slow_close", delay=500)
    with api.client() as client:
        client.round_trip()
        client.end_sending()
        how, after = client.end()
    api.ask("PATCH", "/proxies/p/toxics/t", {"attributes": {"delay": 30_000}})
    with api.client() as client:
        client.end_sending()
        assert client.end(0.2)[0] == "open"
        api.remove_toxic()
        return [[how, rounded(after, 0.5)], rounded(client.end()[1], 0.0)]


@probe([0.3, 0.0])
def a_slicer_sends_small_pieces_with_delays_between(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("slicer", average_size=10, delay=100_000)  # microseconds
    with api.client() as client:
        whole = rounded(client.round_trip(b"s" * 40), 0.3)
        client.send(b"s" * 4000)
        api.remove_toxic()
        return [whole, rounded(client.receive(4000), 0.0)]


@probe("closed")
def a_data_limit_ends_the_connection_after_so_many_bytes(api: ProbedApi) -> Json:
    api.proxy()
    api.toxic("limit_data", bytes=100)
    with api.client() as client:
        for length in (60, 40):
            client.send(b"l" * 60)
            client.receive(length)
        end = client.end()[0]
    api.remove_toxic()
    with api.client() as client:
        client.round_trip(b"l" * 200)
    return end


@probe(["closed", "open"])
def removing_a_timeout_ends_also_the_connections_that_it_spared(api: ProbedApi) -> Json:
    ends = []
    for kind in ("timeout", "latency"):
        api.clear()
        api.proxy()
        api.toxic(kind, toxicity=0.000001, **{kind: 0})
        with api.client() as client:
            client.round_trip()
            api.remove_toxic()
            ends.append(client.end(0.3)[0])
    return ends


@probe([True, "refused", 0.0, True])
def disabling_or_deleting_a_proxy_cuts_its_connections(api: ProbedApi) -> Json:
    api.proxy()
    with api.client() as client:
        client.round_trip()
        api.ask("PATCH", "/proxies/p", {"enabled": False})
        disabled = client.end()[0] in ENDED
    try:
        api.client()
        new = "accepted"
    except ConnectionRefusedError:
        new = "refused"
    api.ask("PATCH", "/proxies/p", {"enabled": True})
    with api.client() as client:
        time = rounded(client.round_trip(), 0.0)
        api.ask("DELETE", "/proxies/p")
        return [disabled, new, time, client.end()[0] in ENDED]


@probe([True, True, True])
def a_side_that_ends_closes_the_other(api: ProbedApi) -> Json:
    with refusing_port() as port:
        api.proxy("away", upstream=f"127.0.0.1:{port}")
        with api.client("away") as client:
            ends = [client.end()]
    api.proxy()
    for toxics in (0, 1):
        if toxics:
            api.toxic("timeout", timeout=20_000)
        with api.client() as client:
            client.end_sending()
            ends.append(client.end())
    return [how in ENDED and after < PATIENCE / 3 for how, after in ends]
