"""The explanation of a result, which every output renders: what happened, why, what users saw and what to do next."""

from collections.abc import Iterator
from typing import Any

from msgspec import to_builtins

from simian_army.core.evidence.causes import CauseCode, cause_words
from simian_army.core.util.values import Value, replace

UNKNOWN = "The cause is unknown."


class Advice(Value):
    """A suggested next step, with its command if there is one."""

    text: str
    command: str = ""


class Explanation(Value):
    """Explains a result. Each fact belongs in exactly one field, and every text consists of full sentences.

    - ``headline``: what happened, in one short sentence.
    - ``cause``: why the run failed, or why it proved nothing. ``cause_code``: a failure's ``CauseCode``. If that is
      ``UNKNOWN``, the text only says what was observed.
    - ``users``: what the measured requests showed, or that none were measured.
    - ``notes``: other facts that no reader may miss, such as a preemption or a retest that closed a failure.
    - ``next``: what to do, most urgent first.
    - ``details``: everything else. Outputs show these only with ``--verbose``, or below the fold.
    """

    headline: str
    cause: str = ""
    users: str = ""
    next: tuple[Advice, ...] = ()
    details: tuple[str, ...] = ()
    cause_code: str = ""
    notes: tuple[str, ...] = ()

    def __str__(self) -> str:
        return " ".join((self.headline, *(text for _, text in self.rows())))

    @property
    def short_cause(self) -> str:
        """The recognised cause in a word or two, such as ``no room``; empty if there is none."""
        return "" if self.cause_code == CauseCode.UNKNOWN else cause_words(self.cause_code)

    @property
    def observation(self) -> str:
        """The observed facts, for an output that has no ``short_cause`` to show. The headline is the last resort."""
        return self.cause if self._is_observation else self.headline

    @property
    def _is_observation(self) -> bool:
        return self.cause_code == CauseCode.UNKNOWN and self.cause not in ("", UNKNOWN)

    @property
    def with_cause(self) -> str:
        """The headline and the labelled cause, for an output that has only one line."""
        if self.cause in ("", UNKNOWN):
            return self.headline
        label, text = next(self.rows())
        return f"{self.headline} {label.capitalize()}: {text}"

    def rows(self) -> Iterator[tuple[str, str]]:
        """Yield the label and the text of each line between the headline and the next steps."""
        if self.cause:
            yield "observed" if self._is_observation else "cause", self.cause
        if self.users:
            yield "users", self.users
        for note in self.notes:
            yield "note", note

    def with_notes(self, *notes: str) -> Explanation:
        """Return a copy with these notes too, leaving out empty and repeated ones."""
        return replace(self, notes=tuple(dict.fromkeys(filter(None, (*self.notes, *notes)))))

    def as_json(self) -> dict[str, Any]:
        """Return the explanation as it appears in ``--json`` output."""
        data: dict[str, Any] = to_builtins(self)
        return data
