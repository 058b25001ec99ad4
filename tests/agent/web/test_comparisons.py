"""A rollout tool requests a verdict over HTTP on whether the new release is worse than the old one."""

import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from simian_army.agent.web import server
from simian_army.config.load import load_for_serving
from simian_army.judge.model import Metric
from simian_army.judge.repeated_looks import judge_so_far
from simian_army.testing import FakeClock
from tests.agent.web.asking import Releases, ask
from tests.agent.web.judge_server import CONFIG, MINUTE, OTHER_SECRET, SECRET, TOKEN, Judge, judging, write_config
from tests.stub_server import Answer, Reply, hang
from tools.cluster.waiting import until
from tools.command import run_simian
from tools.simulations.rollouts import Case, simulate


@pytest.fixture
def judge(tmp_path: Path) -> Iterator[Judge]:
    releases = Releases({"web-primary": lambda _: 0.1})
    with judging(tmp_path, releases, FakeClock(), releases) as running:
        yield running


def test_a_harmless_release_passes_once_enough_of_it_was_seen(judge: Judge) -> None:
    assert judge.after(0)["verdict"] == "inconclusive"
    judge.release("web", 0.1)
    assert judge.after(45)["samples"] == 0
    assert judge.after(3 * MINUTE)["verdict"] == "inconclusive"
    answer = judge.after(2 * MINUTE)
    assert (answer["verdict"], answer["score"], answer["samples"]) == ("pass", 100, 18)
    assert answer["summary"] == "pass: 2 of 2 metrics are within their thresholds, based on 18 samples"
    assert {metric["name"]: metric["status"] for metric in answer["metrics"]} == {"latency": "ok", "errors": "ok"}


@pytest.mark.slow
def test_a_slow_release_fails_and_the_worst_metric_comes_first(judge: Judge) -> None:
    judge.release("web", 0.2)
    answer = judge.after(4 * MINUTE)
    assert (answer["verdict"], answer["reason"][:9]) == ("fail", "latency: ")
    assert answer["metrics"][0]["difference"] == pytest.approx(2, rel=0.1)


@pytest.mark.parametrize("after", [0, 60], ids=["in the first samples", "between two questions"])
def test_a_limit_counts_whenever_it_was_broken(after: int) -> None:
    new = [0.1, 0.6, 0.7, *[0.1] * after]
    judged = judge_so_far([Metric("latency", role="guard", limit=0.5)], [new], [[0.1] * len(new)])
    assert judged.verdict == "fail"
    assert "the affected group breached the limit of 0.5 in two consecutive samples" in judged.reason


@pytest.mark.slow
def test_a_cold_start_does_not_count(judge: Judge) -> None:
    judge.release("web", 5)
    judge.after(MINUTE)
    judge.release("web", 0.1)
    assert judge.after(5 * MINUTE)["verdict"] == "pass"


@pytest.mark.slow
def test_an_earlier_release_of_the_same_name_does_not_count(judge: Judge) -> None:
    judge.release("web", 0.1)
    assert judge.after(40 * MINUTE)["verdict"] == "pass"
    judge.release("web", None)
    assert judge.after(2 * MINUTE)["verdict"] == "inconclusive"
    judge.release("web", 0.2)
    assert judge.after(4 * MINUTE)["verdict"] == "fail"


@pytest.mark.slow
def test_a_new_process_gives_the_same_answer(judge: Judge, tmp_path: Path) -> None:
    judge.release("web", 0.2)
    before = judge.after(4 * MINUTE)
    with judging(tmp_path, judge.releases, judge.clock, judge.releases) as restarted:
        assert restarted.after(0) == before


@pytest.mark.slow
@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (hang, "no response within 0.2 s"),
        (Reply(400, {"status": "error", "error": "parse error"}), "invalid query: parse error"),
        (Reply(200, "<html>Log in</html>"), "not a Prometheus response"),
        (Reply(200, {"status": "success", "data": {"result": [{"values": [[1, "n/a"]]}]}}), "non-numeric sample value"),
    ],
)
def test_without_numbers_it_is_inconclusive(tmp_path: Path, answer: Answer, reason: str) -> None:
    with judging(tmp_path, Releases(), FakeClock(), lambda _: answer) as judge:
        said = judge.after(0, f"new=a&old=b&timeout={0.2 if answer is hang else 8}")
    assert (said["verdict"], reason in said["reason"]) == ("inconclusive", True), said


@pytest.mark.slow
def test_the_same_question_is_read_once_and_too_many_others_are_refused(tmp_path: Path) -> None:
    go_on = threading.Event()
    releases = Releases()
    with judging(tmp_path, releases, FakeClock(), lambda request: go_on.wait(60) and releases(request)) as judge:
        for name in "aaaaabcd":
            judge.after(0, f"new={name}&old=z&timeout=0.01")
        assert ask(f"{judge.url}/v1/comparisons/web?new=e&old=z", TOKEN)[0] == 429
        assert ask(f"{judge.url}/v1/comparisons/cart?new=e&old=z&timeout=0.01", TOKEN)[0] == 200
        go_on.set()
        until("an answer again", lambda: ask(f"{judge.url}/v1/comparisons/web?new=e&old=z", TOKEN)[0] == 200)
        assert sum(b"%28a%29" in request.content for request in judge.prometheus.requests) == 2, "one a metric"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "token", "status", "error"),
    [
        ("web?new=a&old=b", "", 401, "the bearer token is missing or invalid"),
        ("web?new=a&old=b", OTHER_SECRET, 401, "the bearer token is missing or invalid"),
        ("wep?new=a&old=b", SECRET, 401, "the bearer token is missing or invalid"),
        ("wep?new=a&old=b", TOKEN, 404, "comparison 'wep' not found; did you mean web?"),
        ("web?new=a", SECRET, 400, "'old' is missing"),
        ("web?new=a&old=a", SECRET, 400, "'new' and 'old' must differ, but both are a"),
        ("web?new=a%22%7D+or+up%7Bx%3D%22&old=b", SECRET, 400, "use only letters, digits and"),
        ("web?new=a&old=b&query=up", SECRET, 400, "unknown parameter 'query'"),
        ("web?new=a&old=b&timeout=soon", SECRET, 400, "timeout must be a positive number of seconds, got 'soon'"),
    ],
)
def test_a_wrong_request_reaches_no_server(judge: Judge, path: str, token: str, status: int, error: str) -> None:
    got, answer = ask(f"{judge.url}/v1/comparisons/{path}", token)
    assert (got, error in answer["error"], judge.prometheus.requests) == (status, True, []), answer


@pytest.mark.slow
@pytest.mark.parametrize(("latency", "increase", "rollback"), [(0.1, 200, 409), (0.2, 409, 200), (None, 409, 409)])
def test_flagger_gets_200_only_for_its_verdict(judge: Judge, latency: float, increase: int, rollback: int) -> None:
    judge.release("web", latency)
    assert judge.hook("rollback") == 409
    judge.clock.advance(6 * MINUTE)
    hooks = ("confirm-traffic-increase", "confirm-promotion", "rollback")
    assert [judge.hook(hook) for hook in hooks] == [increase, increase, rollback]


@pytest.mark.slow
def test_the_next_revision_of_flagger_does_not_pass_by_the_samples_of_the_last(judge: Judge) -> None:
    judge.release("web", 0.1)
    judge.hook("rollback")
    judge.clock.advance(30 * MINUTE)
    assert judge.hook("confirm-traffic-increase") == 200
    judge.release("web", 0.2)
    assert judge.hook("confirm-traffic-increase", checksum="2") == 409
    judge.clock.advance(4 * MINUTE)
    assert judge.hook("rollback", checksum="2") == 200


@pytest.mark.slow
@pytest.mark.parametrize(
    ("earlier", "latency", "hook"), [(0.1, 0.2, "rollback"), (0.2, 0.1, "confirm-traffic-increase")]
)
def test_after_a_restart_a_revision_of_flagger_is_not_judged_by_the_last(
    judge: Judge, tmp_path: Path, earlier: float, latency: float, hook: str
) -> None:
    judge.release("web", earlier)
    judge.clock.advance(50 * MINUTE)
    judge.release("web", latency)
    judge.clock.advance(30)
    with judging(tmp_path, judge.releases, judge.clock, judge.releases) as restarted:
        assert [restarted.hook(each, checksum="2") for each in ("rollback", "confirm-traffic-increase")] == [409, 409]
        judge.clock.advance(6 * MINUTE)
        assert restarted.hook(hook, checksum="2") == 200


@pytest.mark.slow
def test_flagger_needs_the_secret_of_this_comparison_and_may_name_other_releases(judge: Judge) -> None:
    judge.release("canary", 0.2)
    judge.hook("rollback")
    judge.clock.advance(4 * MINUTE)
    named = {"new": "canary"}
    assert [judge.hook("rollback", each, metadata=named) for each in (SECRET, OTHER_SECRET, TOKEN)] == [200, 401, 401]
    assert judge.hook("rollout") == 404
    assert judge.hook("rollback", name=7) == 400
    assert judge.hook("rollback", metadata={"more": "x" * server.MAX_REQUEST}) == 413


@pytest.mark.slow
@pytest.mark.parametrize(("size", "status"), [(15_000, 200), (17_000, 431), (60_000, 431), (5_000_000, 431)])
def test_oversized_head_gets_431(judge: Judge, size: int, status: int) -> None:
    assert ask(f"{judge.url}/v1/comparisons/web?new=a&old=b", TOKEN, headers={"X-More": "x" * size})[0] == status


@pytest.mark.slow
@pytest.mark.parametrize(("size", "status"), [(server.MAX_REQUEST, 200), (17_000, 413), (5_000_000, 413)])
def test_oversized_body_gets_413_on_any_route(judge: Judge, size: int, status: int) -> None:
    assert ask(f"{judge.url}/v1/comparisons/web?new=a&old=b", TOKEN, b"x" * size, method="GET")[0] == status


@pytest.mark.slow
def test_deeply_nested_body_gets_400(judge: Judge) -> None:
    body = b'{"name": "web", "more": ' + b"[" * 7000  # unclosed, since Python 3.14 can parse this depth
    assert ask(f"{judge.url}/v1/flagger/web/{SECRET}/rollback", body=body)[0] == 400


@pytest.mark.slow
def test_evicted_request_gets_429(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "MAX_CONNECTIONS", 1)
    with ThreadPoolExecutor(1) as pool, judging(tmp_path, Releases(), FakeClock(), lambda _: hang) as judge:
        waiting = pool.submit(ask, f"{judge.url}/v1/comparisons/web?new=a&old=b", TOKEN)
        until("the request to arrive", lambda: judge.prometheus.requests)
        assert ask(f"{judge.url}/v1/other")[0] == 404
        assert waiting.result()[0] == 429


@pytest.mark.slow
def test_idle_connections_keep_nobody_out_and_are_closed(judge: Judge, monkeypatch: pytest.MonkeyPatch) -> None:
    address = "127.0.0.1", urlsplit(judge.url).port
    with ExitStack() as closing:
        idle = [closing.enter_context(socket.create_connection(address, 60)) for _ in range(server.MAX_CONNECTIONS + 1)]
        assert judge.after(0)["verdict"] == "inconclusive"
        assert idle[0].recv(1) == b"", "the oldest made room"
        monkeypatch.setattr(server, "SEND_WITHIN", 0.1)
        slow = closing.enter_context(socket.create_connection(address, 60))
        slow.sendall(b"GET /v1/comp")
        assert slow.recv(1) == b""


@pytest.mark.slow
def test_the_server_ends_without_waiting_for_an_answer(tmp_path: Path) -> None:
    with ThreadPoolExecutor(1) as pool:
        with judging(tmp_path, Releases(), FakeClock(), lambda _: hang) as judge:
            asking = pool.submit(judge.after, 0)
            until("the question to arrive", lambda: judge.prometheus.requests)
        assert isinstance(asking.exception(), ConnectionError)


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (('127.0.0.1:0", token: TOKEN', '0.0.0.0:0"'), "simian.yaml:1 serve.listen: '0.0.0.0:0' is reachable from"),
        (("comparisons:", "comparison:"), "simian.yaml:2 comparison: unknown key; did you mean comparisons?"),
        (("secret: SECRET", "secret: a/b"), "simian.yaml:5 comparisons.web.secret: must consist of 16 to 200 letters"),
        (
            ("secret: SECRET", "last: 2m"),
            "comparisons.web.last: 2 min does not leave enough time to collect samples after `warm_up`; use 5 min or more",
        ),
        (("secret: SECRET", "control: [a]"), "comparisons.web.control: `control` cannot be used with `prometheus`"),
        (("cart:", "My Cart:"), "simian.yaml:9 comparisons.My Cart: this name cannot be used in a URL"),
    ],
)
def test_a_mistake_is_named_with_its_line(tmp_path: Path, change: tuple[str, str], error: str) -> None:
    write_config(tmp_path, text=CONFIG.replace(*change))
    done = run_simian("serve", cwd=tmp_path)
    assert (done.returncode, error in done.stderr) == (2, True), done.stderr


def test_it_needs_no_secret_of_the_rest_of_the_file(tmp_path: Path) -> None:
    rest = "fleet: shop\nkey: ${env:NOT_SET}\nplatforms: {kubernetes: {context: shop}}\n"
    assert list(load_for_serving(write_config(tmp_path, text=CONFIG + rest)).settings.comparisons) == ["web", "cart"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("case", "verdict", "least"),
    [
        (Case("no harm"), "pass", 95),
        (Case("no harm, each sample overlaps three others", overlap=4), "pass", 95),
        (Case("twice as slow", slower=2), "fail", 95),
        (Case("5 % errors", errors=0.05), "fail", 95),
    ],
    ids=lambda value: getattr(value, "name", ""),
)
def test_of_100_releases_nearly_all_end_rightly_and_none_wrongly(case: Case, verdict: str, least: int) -> None:
    verdicts, _ = simulate(case, 100)
    assert verdicts[verdict] >= least
    assert set(verdicts) <= {verdict, "inconclusive"}
