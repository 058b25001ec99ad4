"""The file-based lease, with a corrupt, deleted or replaced file."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from simian_army.agent.leader.file import FileLeaseStore
from simian_army.agent.leader.lease import RenewedLease
from simian_army.core.util.errors import NotLeader
from tests.agent.leader.contender import CLOCK


def lease(folder: Path) -> RenewedLease:
    return RenewedLease(FileLeaseStore(folder / "simian.db.lock", "me@here", CLOCK), CLOCK, 15.0, 0.2)


def test_garbage_in_the_file_keeps_nobody_from_leading(tmp_path: Path) -> None:
    for text in ("", "[1]", "\x00\xff", '{"actor": 1}'):
        mine = lease(tmp_path)
        (tmp_path / "simian.db.lock").write_text(text)
        assert isinstance(mine.holder(), dict)
        mine.acquire()
        assert mine.holder()["actor"] == "me@here"
        mine.release()


def test_the_leader_is_known_while_it_renews(tmp_path: Path) -> None:
    (file := tmp_path / "simian.db.lock").write_text(json.dumps({"actor": "a long name " * 20}))
    mine = FileLeaseStore(file, "me@here", CLOCK)
    mine.acquire()
    with ThreadPoolExecutor() as pool:
        renewing = pool.submit(lambda: [mine.renew() for _ in range(3000)])
        seen = set()
        while not seen or not renewing.done():
            seen.add(mine.holder().get("actor"))
    mine.release()
    assert seen == {"me@here"}


@pytest.mark.parametrize("replaced", [False, True])
def test_a_file_that_is_deleted_or_replaced_is_noticed_before_another_can_lock_the_new_one(
    tmp_path: Path, replaced: bool
) -> None:
    mine = lease(tmp_path)
    yours = lease(tmp_path)
    mine.acquire()
    (tmp_path / "simian.db.lock").unlink()
    if replaced:
        (tmp_path / "simian.db.lock").touch()
    assert mine.seconds_left() == 0.0
    yours.acquire()
    assert yours.seconds_left() > 0.0
    assert not mine.try_acquire()
    mine.renew()
    assert mine.seconds_left() == 0.0
    yours.release()
    assert mine.try_acquire()
    mine.release()


def test_a_folder_that_cannot_be_written_is_told_with_its_fix(tmp_path: Path) -> None:
    mine = RenewedLease(FileLeaseStore(tmp_path / "no" / "simian.db.lock", "me@here", CLOCK), CLOCK, 15.0, 2.0)
    with pytest.raises(NotLeader, match="No such file or directory; give this user write permission"):
        mine.acquire()
