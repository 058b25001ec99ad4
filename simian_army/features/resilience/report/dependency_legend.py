"""Explain the headings and the words that a dependency table uses."""

from collections.abc import Mapping, Sequence

from simian_army.core.model.resilience.dependency_facts import DependencyFacts
from simian_army.features.resilience.registry import all_failures
from simian_army.features.resilience.workers.events import AFTER_FULL_OUTAGE, AFTER_SHORT_OUTAGE, BUSY, IDLE
from simian_army.results.resilience import dependency_table

_OTHER_COLUMNS = {
    dependency_table.AT_STARTUP: "The service starts while the dependency is down.",
    AFTER_SHORT_OUTAGE: "The dependency refuses connections briefly, as in a restart.",
    AFTER_FULL_OUTAGE: "The dependency refuses connections for the whole outage, and then returns.",
}

_WORDS = {
    IDLE: "The worker is waiting for a job when the failure begins.",
    BUSY: "The worker is running a job when the failure begins.",
    "resumes": "The worker completes a new job. The time is how much longer than usual that takes.",
    "stuck": "The worker stays alive, but completes no new job.",
    "works": "Requests get their usual status. A time is the longest wait.",
    "fails": "Requests get an error. A time is the longest wait.",
    "hangs": "A request got no response for as long as the test waited.",
    "stalls": "The route does not use the dependency, but is held up by requests that do.",
    "recovers": "New requests work again after the time shown.",
    "keeps failing": "Requests still get errors, although the dependency is healthy.",
    "serves": "The service starts, and accepts requests.",
    "waits": "The service does not become ready during the outage.",
    "exits": "The process ends, and has to be restarted.",
    "not used": "The route does not use the dependency.",
    "not measured": "The experiment did not run, or did not finish.",
    "n/a": "This failure was not simulated for this dependency.",
    "none": "No route was requested.",
    "optional": "Declared as a dependency that the service should work without.",
    "required": "Declared as a dependency that the service needs.",
}


def explain_columns(dependencies: Sequence[DependencyFacts]) -> Mapping[str, str]:
    """Return what happens to the dependency in each of the table's columns, by heading."""
    explained = (each for each in all_failures().values() if each.explanation)  # failures can share a column
    meanings = _OTHER_COLUMNS | {each.column.heading: each.explanation for each in explained if each.column}
    return {head.capitalize(): meanings[head] for head in dependency_table.heads(dependencies) if head in meanings}


def explain_words(dependencies: Sequence[DependencyFacts]) -> Mapping[str, str]:
    """Return the meaning of each word that occurs in the table's cells."""
    used = {entry.word or entry.text for row in dependency_table.entries(dependencies) for entry in row}
    return {word: meaning for word, meaning in _WORDS.items() if word in used}
