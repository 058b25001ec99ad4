"""Lazy values are computed only once, on first access."""

from typing import Any, cast

import pytest

from simian_army.core.fault_options import FaultKinds
from simian_army.core.util.values import LazyMapping


def test_each_value_is_made_once_when_it_is_looked_up() -> None:
    made = list[str]()

    def make(name: str) -> str | None:
        made.append(name)
        return None if name == "broken" else name.upper()

    kinds = LazyMapping(("evict", "broken", "cordon"), make)
    assert ("evict" in kinds, kinds["evict"], kinds.get("unheard-of")) == (True, "EVICT", None)
    assert made == ["evict"]
    assert dict(kinds) == {"evict": "EVICT", "cordon": "CORDON"}
    assert (len(kinds), made) == (2, ["evict", "broken", "cordon"])


def test_a_process_that_reverts_for_long_finds_broken_options_at_its_start() -> None:
    class Broken:
        @property
        def revert_all(self) -> object:
            raise OSError("no disk")

    kinds = FaultKinds(cast(Any, LazyMapping(["theirs"], lambda _name: Broken())))
    with pytest.raises(OSError, match="no disk"):
        kinds.load_all()
