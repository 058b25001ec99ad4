"""The fixed text for each code in a namespace's summary."""

from collections.abc import Mapping

from simian_army.app.guard_tables import GUARD_TEXTS
from simian_army.results.fleet.summary_codes import CODE_TEXTS

TEXTS: Mapping[str, str] = {**GUARD_TEXTS, **CODE_TEXTS}


def code_text(code: str) -> str:
    """Return a code's fixed text. A newer agent may write codes that this version does not know."""
    return TEXTS.get(code, "this version does not know the code; upgrade simian-army on this machine")
