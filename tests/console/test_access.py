"""The console's access control and its handling of user names. Each test starts its own console."""

import pytest

from simian_army.app.actors import ANONYMOUS
from simian_army.app.context import read_config
from simian_army.console.secret import LIFETIME, add_secret, issue_secret
from simian_army.core.util.errors import ConfigError
from tests.console.faults import cordon, halt_of
from tests.console.visitor import Visitor, visiting
from tests.stories.shop import CORDON_NODES, EVICT_PODS, KEY, Shop, running_agent
from tools.command import run_simian


@pytest.mark.parametrize("listen", ["0.0.0.0:9107", "[::]:9107", "192.0.2.1:9107"])
def test_any_address_but_loopback_is_a_mistake_in_the_configuration(shop: Shop, listen: str) -> None:
    shop.configure(EVICT_PODS, more=f'console: {{listen: "{listen}"}}')
    with pytest.raises(ConfigError, match=r"simian.yaml:9 console.listen: .* is reachable from other machines"):
        read_config(shop.config)


@pytest.mark.slow
def test_it_answers_at_loopback_names_with_any_port_and_at_no_other(visitor: Visitor) -> None:
    for host in ("localhost:8080", "127.0.0.1", "[::1]:1"):  # as through a forwarded port
        assert visitor.send("GET", "/", {"Host": host}).status == 200
    for host in ("other.example", "localhost.other.example", "127.0.0.1.other.example:80", "a@localhost", "[", ""):
        for path in ("/", "/live/", "/report?run=a", "/static/console.js"):
            reply = visitor.send("GET", path, {"Host": host})
            assert (reply.status, reply.html) == (
                403,
                "the console can be accessed only at localhost, 127.0.0.1 or [::1]\n",
            )


@pytest.mark.slow
def test_a_change_needs_a_post_with_the_origin_and_the_token_of_the_page(shop: Shop, visitor: Visitor) -> None:
    form = {"name": "Ada", "token": visitor.token}
    own = {"Origin": visitor.url}
    for origin in ({}, {"Origin": "null"}, {"Origin": "http://other.example"}, {"Origin": "http://127.0.0.1:1"}):
        assert visitor.send("POST", "/halt", origin, form).status == 403
    for token in ("", "guessed", "ü"):
        assert visitor.send("POST", "/halt", own, {**form, "token": token}).status == 403
    assert visitor.send("GET", f"/halt?name=Ada&token={visitor.token}", own).status == 405
    assert halt_of(shop) is None

    forwarded = {"Host": "localhost:8080", "Origin": "http://localhost:8080"}
    assert visitor.send("POST", "/halt", forwarded, form).status == 200
    assert halt_of(shop)


@pytest.mark.slow
def test_other_sites_may_link_to_it_but_not_load_or_frame_it(visitor: Visitor) -> None:
    foreign = {"Sec-Fetch-Site": "cross-site"}
    assert visitor.send("GET", "/", {**foreign, "Sec-Fetch-Dest": "document"}).status == 200
    assert visitor.send("GET", "/was-it-us", {**foreign, "Sec-Fetch-Dest": "image"}).status == 403
    for path in ("/", "/nothing", "/report"):
        policy = visitor.get(path).headers["content-security-policy"]
        assert policy.startswith("default-src 'none'; script-src 'self';")
        assert "frame-ancestors 'none'" in policy
        assert "unsafe" not in policy


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "author"),
    [
        ("", ANONYMOUS),
        ("  ", ANONYMOUS),
        (" Zoë\nLi ", "Zoë Li (console)"),
        ("x" * 41, f"{'x' * 39}… (console)"),
        ("Ada\x1b[2J", "Ada [2J (console)"),
        ("\u202eadA", "adA (console)"),
    ],
)
def test_no_name_blocks_a_stop(shop, visitor, name, author):
    assert visitor.post("/halt", name=name, reason="incident\x007 " + "x" * 5000).status == 200
    assert (halt_of(shop).author, halt_of(shop).reason) == (author, f"incident 7 {'x' * 188}…")


@pytest.mark.slow
def test_audit_marks_a_name_as_self_declared(shop, visitor):
    visitor.post("/halt", reason="incident 7")
    audit = " ".join(run_simian("audit", "--phase", "halted", cwd=shop.folder).stdout.split())
    assert "by Ada (console, self-declared name): incident 7" in audit


@pytest.mark.slow
def test_a_halt_is_lifted_only_with_console_start_and_a_reason(shop: Shop, visitor: Visitor) -> None:
    visitor.post("/halt")
    assert "Lift the halt" not in visitor.get().buttons
    refused = visitor.post("/resume", reason="it is over")
    assert (refused.status, "console: {start: true}" in refused.text) == (403, True)

    shop.configure(EVICT_PODS, more="console: {start: true}")
    with visiting(shop) as allowed:
        lift = allowed.get().buttons["Lift the halt"]
        assert "enter a reason" in allowed.post(lift).text
        assert halt_of(shop)
        assert "The halt has been lifted" in allowed.post(lift, reason="it is over").text
    assert halt_of(shop) is None


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["missing", "expired", "extended", "not ASCII", "of another fleet", "of another key"])
def test_pages_need_a_valid_secret(shop, visitor, kind):
    loaded = read_config(shop.config)
    config = shop.config.read_text()

    def issue_with(old, new):
        shop.config.write_text(config.replace(old, new))
        return issue_secret(read_config(shop.config), shop.clock.now())

    secrets = {
        "missing": "",
        "expired": issue_secret(loaded, shop.clock.now() - LIFETIME),
        "extended": "1" + issue_secret(loaded, shop.clock.now()),
        "not ASCII": "9999999999-%C3%BC",
        "of another fleet": issue_with("fleet: test", "fleet: other"),
        "of another key": issue_with(KEY, KEY[::-1]),
    }
    stranger = Visitor(visitor.url, renew=lambda: secrets[kind])
    for path in ("/", "/history", "/workload?id=shop/web", "/report?run=a"):
        page = stranger.get(path)
        assert page.status == 403
        assert list(page.buttons) == ["Stop everything"]
        assert "simian console" in page.text
    assert stranger.get("/live/").html == 'data: {"isLocked": true}\n\n'
    assert stranger.post("/revert-namespace?namespace=shop").status == 403


@pytest.mark.slow
def test_halt_without_a_secret_names_no_target(shop):
    shop.configure(CORDON_NODES)
    with shop.app() as app, running_agent(app), visiting(shop) as visitor:
        cordon(shop, app, "node-a")
        halted = Visitor(visitor.url).post("/halt")
    assert "Stopped 1 fault" in halted.text
    assert "node-a" not in halted.html
    assert halt_of(shop)


@pytest.mark.parametrize(
    ("html", "expected"),
    [
        ('<a href="/#halts">', '<a href="/?secret=S#halts">'),
        ('<button formaction="/game-day/order?day=a">', '<button formaction="/game-day/order?day=a&amp;secret=S">'),
        ('<form action="/history">', '<form action="/history?secret=S"><input type="hidden" name="secret" value="S">'),
    ],
)
def test_links_and_forms_carry_the_secret(html, expected):
    assert add_secret(html, "S") == expected


@pytest.mark.parametrize("address", ["https://other.example/", "//other/", "/\\other/", "/\t/other/", "#top"])
def test_other_sites_get_no_secret(address):
    assert "secret" not in add_secret(f'<a href="{address}">', "S")
