"""How `simian console` and the console in `simian run` start as processes, and stop on a signal."""

import gc
import os
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from types import AsyncGeneratorType
from urllib.parse import urlsplit

import pytest

from simian_army.app.context import read_config
from simian_army.cli.run import AgentProcess
from simian_army.console.pages import Pages
from simian_army.console.secret import issue_secret
from simian_army.core.util.clock import SystemClock
from tests.console.visitor import Visitor, visiting
from tests.stories.shop import CORDON_NODES, Shop
from tests.stories.team import terminal
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

FREE_PORTS = 'observe: {listen: ""}\nconsole: {listen: "127.0.0.1:0"}'


@contextmanager
def running(shop: Shop, log: Path, *words: str, **env: str) -> Iterator[Visitor]:
    """Start a command, and visit its console. At the end it must obey SIGTERM without an error."""
    command = [sys.executable, "-m", "simian_army", *words]
    with (
        log.open("w") as out,
        subprocess.Popen(command, cwd=shop.folder, stdout=out, stderr=out, env={**os.environ, **env}) as process,
    ):
        try:
            found = until(
                "its address",
                lambda: re.search(r"console (?:is|for \S+) at\s+(http://127.0.0.1:\d+/\S*)\s", log.read_text()),
                BUSY,
            )
            is_agent = "run" in words
            assert ("secret=" in log.read_text()) != is_agent
            secret = issue_secret(read_config(shop.config), SystemClock().now())
            yield Visitor(f"{found[1]}?secret={secret}" if is_agent else found[1])
            process.terminate()
            assert process.wait(BUSY) == 0
        finally:
            process.kill()
    assert "Traceback" not in log.read_text()


def watch(visitor: Visitor) -> HTTPConnection:
    """Open the stream of the page *now*, and wait for its first event."""
    connection = HTTPConnection(urlsplit(visitor.url).netloc, timeout=BUSY)
    connection.request("GET", visitor.link("/live/").removeprefix(visitor.url))
    stream = connection.sock.dup()  # the response would close it
    with closing(connection.getresponse()) as answer:
        assert answer.readline() == b"retry: 1000\n"
        assert b"secret=" in answer.readline()
    connection.sock = stream
    return connection


def blames_cordon(visitor: Visitor) -> bool:
    return "Yes. node-cordon" in visitor.get("/was-it-us", workload="shop/web").text


@pytest.mark.slow
@pytest.mark.real_date
def test_the_command_opens_the_browser_and_follows_its_configuration(shop: Shop) -> None:
    browser = shop.folder / "browser"
    browser.write_text(f'#!/bin/sh\n(ls -l "${{1#file://}}"; cat "${{1#file://}}") >> {shop.folder}/opened\n')
    browser.chmod(0o700)
    log = shop.folder / "log"
    opened = shop.folder / "opened"
    with running(shop, log, "console", "--port", "0", BROWSER=str(browser)) as visitor:
        assert visitor.post("/resume", reason="why not").status == 403
        shop.configure(CORDON_NODES, more="console: {start: true}")
        restarted = "(you can view, start and stop"
        until("it to begin anew", lambda: restarted in " ".join(log.read_text().split()), BUSY)
        assert "Already done" in visitor.post("/resume", reason="why not").text
        assert opened.read_text().count(visitor.printed) == 1
        assert opened.read_text().startswith("-rw-------")


@pytest.mark.slow
@pytest.mark.real_date
def test_an_agent_that_stands_by_serves_too_and_open_pages_keep_none_from_ending(shop: Shop) -> None:
    shop.configure(CORDON_NODES, more=FREE_PORTS)
    with ExitStack() as streams, running(shop, shop.folder / "first.log", "run") as leader:
        until("it to lead", lambda: "Running." in leader.get().text, BUSY)
        with (
            running(shop, shop.folder / "second.log", "run") as standby,
            terminal(shop.folder, "once", "nodes") as once,
        ):
            streams.enter_context(closing(watch(leader)))
            streams.enter_context(closing(watch(standby)))
            # The node is cordoned before the ledger confirms it, and until then the page reports "Unknown".
            until("the page to confirm the fault", lambda: blames_cordon(standby), BUSY)
            assert "Evidence: uncordoned" in standby.post("/halt").text
            once.process.wait(BUSY)


def test_it_ends_while_a_page_waits_for_a_reading(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    reading = threading.Event()
    over = threading.Event()
    with visiting(shop) as visitor:
        stream = watch(visitor)
        monkeypatch.setattr(Pages, "content", lambda *_: reading.set() or over.wait())
        assert reading.wait(BUSY)
    over.set()
    stream.close()


@pytest.mark.slow
def test_nothing_is_read_once_the_last_page_is_closed(visitor: Visitor) -> None:
    def streams() -> int:
        return sum(
            type(each) is AsyncGeneratorType and each.__name__ == "_changes" and bool(each.ag_frame)
            for each in gc.get_objects()
        )

    stream = watch(visitor)
    assert streams() == 1
    stream.close()
    until("the stream to end", lambda: not streams(), BUSY, 0.3)


def test_a_second_console_takes_a_free_port_and_a_missing_file_is_named(shop: Shop, visitor: Visitor) -> None:
    with visiting(shop, port=urlsplit(visitor.url).port or 0) as second:
        assert (second.url != visitor.url, second.get().status) == (True, 200)
    done = run_simian("console", "drill.yaml", cwd=shop.folder)
    assert (done.returncode, "drill.yaml does not exist" in done.stderr) == (2, True)


@pytest.mark.parametrize("is_terminal", [True, False])
def test_agent_logs_the_secret_only_to_a_terminal(shop, capsys, monkeypatch, is_terminal):
    monkeypatch.setattr(sys.stderr, "isatty", lambda: is_terminal)
    AgentProcess(read_config(shop.config), dry_run=False).on_console("http://127.0.0.1:9107/?secret=sesame")
    assert ("sesame" in capsys.readouterr().err) == is_terminal
