"""The ledger guide's steps work as written, with real databases and a real shell."""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.core.events.event import Phase
from tests.docs.guides import blocks
from tests.real.cluster import debian
from tests.stories.shop import DONE, EVICT_PODS, KEY, Shop, events, open_shop, running_agent
from tools.cluster.postgres import PASSWORD, Postgres, find_binaries
from tools.cluster.waiting import BUSY, PATIENT, until
from tools.command import run_simian

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.fixture
def shop(tmp_path: Path, postgres: Postgres, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    with open_shop(tmp_path) as shop:
        use_postgres(shop, postgres, monkeypatch)
        assert run_simian("once", "pods", cwd=shop.folder).returncode == DONE
        yield shop


def use_postgres(shop: Shop, postgres: Postgres, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the shop a database with its own user, and read its password and key from files."""
    name = postgres.database().rpartition("/")[2]
    postgres.run(f"CREATE ROLE {name} LOGIN PASSWORD '{PASSWORD}'", f"ALTER DATABASE {name} OWNER TO {name}")
    is_settled = "SELECT now() - pg_postmaster_start_time() > interval '15 s'"
    until("the server to grant the leader's lock", lambda: postgres.run(is_settled)[0][0], BUSY)
    url = f"postgresql://{name}:${{file:db-password}}@127.0.0.1:{postgres.port}/{name}"
    config = shop.configure(EVICT_PODS, more=f"ledger: '{url}'")
    config.write_text(config.read_text().replace(KEY, "${file:simian.key}"))
    (shop.folder / "simian.key").write_text(KEY)
    (shop.folder / "db-password").write_text(PASSWORD)
    login = {"HOST": "127.0.0.1", "PORT": postgres.port, "USER": name, "DATABASE": name, "PASSWORD": PASSWORD}
    for variable, value in login.items():
        monkeypatch.setenv(f"PG{variable}", str(value))
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{find_binaries()}:{os.environ['PATH']}")


def block_with(words: str) -> str:
    (block,) = [block for block in blocks("guides/ledger.md", "sh") if words in block]
    return block


def follow(shop: Shop, words: str) -> str:
    """Run the guide's block of commands that contains these words, and return its output."""
    return run_block(shop, block_with(words))


def run_block(shop: Shop, block: str) -> str:
    done = subprocess.run(
        ["bash", "-ec", block], cwd=shop.folder, capture_output=True, text=True, timeout=PATIENT, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_change_the_password(shop: Shop) -> None:
    follow(shop, "ALTER ROLE")
    (shop.folder / "db-password").write_text(PASSWORD)
    assert "authentication failed" in run_simian("audit", cwd=shop.folder).stderr


def test_restore_a_backup_under_a_running_agent(shop: Shop) -> None:
    follow(shop, "pg_dump")
    with shop.app() as app, running_agent(app):
        printed = follow(shop, "pg_restore")
        assert "recorded loss" in printed
        assert len(events(app, Phase.INJECTED)) == 1
        until("the agent's next term", lambda: not events(app, Phase.CONFIGURED)[-1].data["by_command"], BUSY)
        assert run_simian("once", "pods", cwd=shop.folder).returncode == DONE


def test_back_up_and_restore_sqlite_under_a_running_agent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    debian.install(("sqlite3",), lambda: shutil.which("sqlite3") is not None)
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{os.environ['PATH']}")
    restore = re.sub(r"pg_restore .*\n", block_with(".restore"), block_with("pg_restore"))
    with open_shop(tmp_path) as shop:
        shop.configure(EVICT_PODS)
        with shop.app() as app, running_agent(app):
            assert run_simian("once", "pods", cwd=shop.folder).returncode == DONE
            follow(shop, "'.backup")
            assert "recorded loss" in run_block(shop, restore)
            assert len(events(app, Phase.INJECTED)) == 1


def test_rotate_the_key(shop: Shop) -> None:
    follow(shop, 'halt --reason "rotating')
    follow(shop, "mv simian.key")
    with shop.app() as app, running_agent(app):
        printed = follow(shop, "--phase rotated")
        assert "the fleet key was rotated" in printed
        assert run_simian("once", "pods", cwd=shop.folder).returncode == DONE
        assert len(events(app, Phase.INJECTED)) == 2
