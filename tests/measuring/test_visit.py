"""A visit behaves like a new user's browser, and its result reveals no secret and nothing from a response."""

from urllib.parse import parse_qs

import pytest
import yaml

from simian_army.config.load import load, load_for_reading, load_for_revert
from simian_army.core.util.clock import SystemClock
from simian_army.measuring.visit import visit_once
from tests.stub_server import Reply, hang, reset, serving

CARD = 'a&b/c "{{uuid}}"'
HTML = {"Content-Type": "text/html"}
JSON = {"Content-Type": "application/json"}


@pytest.fixture
def configure(tmp_path, monkeypatch):
    monkeypatch.setenv("CARD", CARD)

    def configure(*steps):
        journey = {"url": "http://shop.invalid", "required": ["web"], "steps": list(steps)}
        settings = {"fleet": "a", "key": "k" * 16, "platforms": {"kubernetes": {"embedded": True}}}
        file = tmp_path / "simian.yaml"
        file.write_text(yaml.safe_dump({**settings, "journeys": {"order": journey}}))
        return file

    return configure


@pytest.fixture
def visit(configure):
    """Visit a server that gives these replies in turn. Return the last visit's result, and all requests."""

    def visit(steps, replies, times=1):
        (journey,) = load(configure(*steps)).settings.all_journeys()
        remaining = iter(replies * times)
        with serving(lambda _: next(remaining)) as server:
            results = [visit_once("order", server.url, journey.steps, SystemClock()) for _ in range(times)]
        return results[-1], server.requests

    return visit


def test_each_visit_has_its_own_cookies_and_uuid(visit):
    replies = [Reply(200, headers={"Set-Cookie": "session=1; Secure"}), Reply(200)]
    result, requests = visit(["GET /{{uuid}}", "GET /{{ uuid }}"], replies, times=2)
    assert result.fine
    assert [request.headers.get("cookie") for request in requests] == [None, "session=1", None, "session=1"]
    assert requests[0].path == requests[1].path != requests[2].path


def test_values_are_escaped_for_where_they_are_used(visit):
    steps = [
        {"request": "GET /", "capture": {"token": {"regex": 'value="(.+?)"'}}},
        {"request": "POST /{{token}}?card=${env:CARD}", "form": {"csrf": "{{token}}", "product": 42}},
        {"request": "PUT /", "json": {"cards": ["${env:CARD}"], "gift": True}, "headers": {"X-Token": "{{token}}"}},
    ]
    result, (_, form, body) = visit(steps, [Reply(200, '<input value="a&#43;b/=">', HTML), Reply(200), Reply(204)])
    assert result.fine
    assert form.path == "/a%2Bb%2F%3D"
    assert form.query == {"card": CARD}
    assert parse_qs(form.content.decode()) == {"csrf": ["a+b/="], "product": ["42"]}
    assert body.body == {"cards": [CARD], "gift": True}
    assert body.headers["x-token"] == "a+b/="


def test_a_value_from_json_keeps_its_type(visit):
    steps = [
        {"request": "GET /", "capture": {"id": {"json": "items[0].id"}}},
        {"request": "POST /", "json": {"id": "{{id}}", "note": "item {{id}}"}},
    ]
    _, (_, order) = visit(steps, [Reply(200, {"items": [{"id": 0}]}, JSON), Reply(200)])
    assert order.body == {"id": 0, "note": "item 0"}


@pytest.mark.parametrize(("status", "method", "content"), [(302, "GET", b""), (303, "GET", b""), (307, "POST", b"a=1")])
def test_a_redirect_within_the_origin_is_followed(visit, status, method, content):
    step = {"request": "POST /cart", "form": {"a": 1}, "headers": {"Host": "shop.example"}, "contains": "Thanks"}
    redirect = Reply(
        status, headers={"Location": "http://shop.example:80/done", "Set-Cookie": "a=1; Domain=shop.example"}
    )
    result, (posted, followed) = visit([step], [redirect, Reply(200, "Thanks")])
    assert result.fine
    assert (followed.method, followed.path, followed.content) == (method, "/done", content)
    assert posted.headers["origin"] == "http://shop.example"
    assert followed.headers["host"] == "shop.example"
    assert followed.headers["cookie"] == "a=1"


def test_an_expected_redirect_is_not_followed(visit):
    result, requests = visit([{"request": "GET /", "status": 302}], [Reply(302, headers={"Location": "//a.invalid"})])
    assert result.fine
    assert len(requests) == 1


@pytest.mark.parametrize(
    ("keys", "reply", "problem", "error"),
    [
        ({}, Reply(500, "private"), "returned 500", "error status"),
        ({}, Reply(304), "returned 304", "error status"),
        ({}, Reply(302, headers={"Location": "http://private.invalid/"}), "a redirect to another origin", "other"),
        ({}, Reply(302, headers={"Location": "/private"}), "redirected more than 10 times", "other"),
        ({}, reset, "lost its connection", "cut"),
        ({"within": "1s"}, hang, "got no complete response within 1 s", "timed out"),
        ({"contains": "${env:CARD}"}, Reply(200, "private"), "without the expected text", "other"),
        ({"capture": {"id": {"regex": r"\d"}}}, Reply(200, "private"), "without a match for `id`", "other"),
        ({"capture": {"id": {"json": "id"}}}, Reply(200, "private"), "without a match for `id`", "other"),
    ],
)
@pytest.mark.slow
def test_a_failed_step_ends_the_visit_and_reveals_nothing(visit, keys, reply, problem, error):
    steps = ["GET /", {"request": "GET /pay/${env:CARD}", **keys}, "GET /never"]
    result, requests = visit(steps, [Reply(200), *[reply] * 11])
    assert (result.fine, result.error) == (False, error)
    assert result.detail.startswith("order: step 2 (GET /pay/${env:CARD}) ")
    assert result.detail.endswith(problem)
    assert "private" not in result.detail
    assert "/never" not in [request.path for request in requests]


@pytest.mark.slow
def test_a_pattern_that_backtracks_fails_its_step(visit, monkeypatch):
    monkeypatch.setattr("simian_army.measuring.visit.SEARCH_SECONDS", 0.05)
    step = {"request": "GET /", "capture": {"id": {"regex": r"(x|xx)+\d"}}}
    result, _ = visit([step], [Reply(200, "x" * 1000)])
    assert not result.fine
    assert result.detail.endswith("the search for `id` took too long")


@pytest.mark.parametrize(
    ("token", "step"),
    [
        ("a\r\nX-Admin: 1", {"request": "GET /", "headers": {"Authorization": "{{token}}"}}),
        ("\ud800", "GET /{{token}}"),
    ],
)
def test_a_value_that_cannot_be_sent_fails_the_step(visit, token, step):
    steps = [{"request": "GET /", "capture": {"token": {"json": "token"}}}, step]
    result, requests = visit(steps, [Reply(200, {"token": token}, JSON)])
    assert result.fine is False
    assert len(requests) == 1


def test_a_missing_secret_blocks_neither_a_revert_nor_a_report(configure):
    file = configure({"request": "POST /", "form": {"card": "${env:UNSET}"}})
    loaded, (mistake,) = load_for_revert(file)
    assert loaded.settings.journeys == {}
    assert mistake.path == "journeys.order.steps[0].form.card"
    assert list(load_for_reading(file).settings.journeys) == ["order"]


@pytest.mark.parametrize("line", ["form: {csrf: {{token}}}", "form: {card: ${env:CARD}}", 'contains: "\\d', "[["])
def test_invalid_yaml_in_a_journey_does_not_block_a_revert(tmp_path, line):
    journeys = f"journeys:\n  order:\n\n# a comment\n    steps:\n      - request: GET /\n        {line}\n"
    file = tmp_path / "simian.yaml"
    file.write_text(f"fleet: a\n{journeys}key: {'k' * 16}\nplatforms: {{kubernetes: {{embedded: true}}}}\n")
    loaded, (mistake,) = load_for_revert(file)
    assert loaded.settings.platforms.kubernetes.embedded
    assert mistake.line >= 8
