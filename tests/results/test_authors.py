"""A field manager is never shown as a user, and the end of a halt outside the ledger has no author."""

import pytest

from simian_army.core.events.event import EventFactory, Phase
from simian_army.core.events.payloads.fleet import HaltData
from simian_army.results.base.authors import author_of
from tests.engine.fakes import FakeClock

MANAGER = "an unknown user (field manager bob)"


@pytest.mark.parametrize(
    ("phase", "halt", "author"),
    [
        (Phase.HALTED, HaltData(), "ada"),
        (Phase.RESUMED, HaltData(), "ada"),
        (Phase.HALTED, HaltData(source="file", place="halt.txt", author="bob"), "bob"),
        (Phase.HALTED, HaltData(source="configmap", place="shop/halt", author=MANAGER), MANAGER),
        # as earlier releases stored them
        (Phase.HALTED, HaltData(source="configmap", place="shop/halt", author="bob"), MANAGER),
        (Phase.RESUMED, HaltData(source="configmap", place="shop/halt", author="bob"), ""),
    ],
)
def test_only_a_known_author_is_named(phase: Phase, halt: HaltData, author: str) -> None:
    assert author_of(EventFactory(FakeClock(), "ada").create(phase, payload=halt)) == author
