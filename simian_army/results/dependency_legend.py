"""Explain the headings and the words that a dependency table uses."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from simian_army.core.resilience import DependencyFacts
from simian_army.resilience.registry import all_failures
from simian_army.results import dependency_table

_WORDS = {
    "works": "Requests get their usual status. A time is the longest wait.",
    "fails": "Requests get an error. A time is the longest wait.",
    "hangs": "A request got no response for as long as the test waited.",
    "stalls": "The route does not use the dependency, but is held up by requests that do.",
    "recovers": "New requests work again after the time shown.",
    "keeps failing": "Requests still get errors, although the dependency is healthy.",
    "serves": "The service starts, and accepts requests.",
    "waits": "The service does not become ready during the outage.",
    "exits": "The process ends.",
    "not used": "The route does not use the dependency.",
    "not measured": "The experiment did not run, or did not finish.",
    "n/a": "This failure was not simulated for this dependency.",
    "none": "No route was requested.",
    "optional": "Declared as a dependency that the service should work without.",
    "required": "Declared as a dependency that the service needs.",
}


def explain_columns(dependencies: Sequence[DependencyFacts]) -> Mapping[str, str]:
    """Return what happens to the dependency in each of the table's columns, by heading."""
    meanings = {each.column.heading: each.explanation for each in all_failures().values() if each.column}
    meanings[dependency_table.AT_STARTUP] = "The service starts while the dependency is down."
    return {head.capitalize(): meanings[head] for head in dependency_table.heads(dependencies) if meanings.get(head)}


def explain_words(dependencies: Sequence[DependencyFacts]) -> Mapping[str, str]:
    """Return the meaning of each word that occurs in the table's cells."""
    used = {entry.word or entry.text for row in dependency_table.entries(dependencies) for entry in row}
    return {word: meaning for word, meaning in _WORDS.items() if word in used}
