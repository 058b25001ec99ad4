"""Failing to write the halt file is reported as an error."""

import pytest

from simian_army.safety.halts.file import FileSource
from simian_army.safety.halts.sources import Unreadable


def test_a_failed_write_is_reported(tmp_path):
    (tmp_path / "file").touch()
    with pytest.raises(Unreadable):
        FileSource(tmp_path / "file" / "halt").write("enough")
