"""The order of the ledger's rows decides whether a withdrawal or a run's first fault came first."""

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.request_notes import WITHDRAW, WITHDRAWN, note_key
from simian_army.core.util.values import replace
from tests.ledger.places import note, opened

REQUEST = 7
FIRED = note(Phase.FIRED, "run", data={"request": REQUEST})
WITHDRAWAL = replace(note(Phase.REQUESTED, ""), key=note_key(WITHDRAW, REQUEST))
PENDING = note(Phase.PENDING, "run", "web-1")


@pytest.mark.parametrize(
    ("earlier", "denials"),
    [
        pytest.param([FIRED], [], id="not withdrawn"),
        pytest.param([WITHDRAWAL, FIRED], [WITHDRAWN], id="during the search"),
        pytest.param([FIRED, WITHDRAWAL, PENDING], [WITHDRAWN], id="just before the approval request"),
        pytest.param([FIRED, PENDING, WITHDRAWAL], [], id="too late"),
    ],
)
def test_intent_is_denied_after_a_timely_withdrawal(place, earlier, denials):
    with opened(place) as ledger:
        ledger.append(*earlier)
        stored, denied = ledger.reserve(note(Phase.INTENDED, "run", "web-1"), lambda *_: [])
    assert (list(denied), stored is None) == (denials, bool(denials))
