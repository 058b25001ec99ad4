"""Describe the JSON that commands print by its keys, types and enumerated values, and compare two such descriptions.

After a release, `python -m tests.released.json_output` rewrites the snapshot, `json_output.json`.
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from tests.loopback import only_loopback
from tests.released.json_sessions import Output, run_sessions
from tests.released.snapshot import JSON_OUTPUT

ENUMERATED = frozenset(
    {
        *("cause", "end", "event", "expect", "fault", "for", "guard", "kind", "order", "outcome", "phase", "platform"),
        *("result", "retest", "role", "rule", "severity", "source", "stage", "state", "status", "strikes"),
        *("target_kind", "use", "verdict", "was", "what"),
    }
)
"""The keys whose strings come from a fixed set. Other strings are names or messages, which may change."""
ONE_DOCUMENT = "one document"
TYPES = {dict: "object", list: "array", str: "string", bool: "boolean", int: "number", float: "number"}

Description = Mapping[str, Sequence[str]]
"""The facts about each output, such as ``taken: number`` or ``verdict.result = passed``."""


def describe(outputs: Iterable[Output]) -> Description:
    """Return the facts about each output. Outputs with the same name are combined."""
    facts = defaultdict[str, set[str]](set)
    for output in outputs:
        facts[output.name].update(_facts(output))
    return {name: sorted(known) for name, known in facts.items()}


def differences(released: Description, today: Description) -> list[str]:
    """Return one line for each released fact that is missing today. Additions are compatible."""
    return [f"{name}: {fact}" for name, facts in released.items() for fact in facts if fact not in today.get(name, ())]


def _facts(output: Output) -> Iterator[str]:
    yield f"exit code {output.exit_code}"
    if len(output.documents) == 1:
        yield ONE_DOCUMENT
    for document in output.documents:
        for key, value in document.items():
            # the data of an event depends on its name
            yield from _walk(f"data({document['event']})" if key == "data" else key, value)


def _walk(path: str, value: Any) -> Iterator[str]:
    if isinstance(value, str) and path.rpartition(".")[2] in ENUMERATED and len(value.split()) <= 2:
        yield f"{path} = {value}"
    else:
        yield f"{path}: {TYPES.get(type(value), 'null')}"
    for key, inner in value.items() if isinstance(value, dict) else ():
        yield from _walk(f"{path}.{key}", inner)
    for item in value if isinstance(value, list) else ():
        yield from _walk(f"{path}[]", item)


def _record(repeats: int = 5) -> None:
    """Record the facts that hold in every repetition. The others depend on timing or on random ids."""
    descriptions = []
    for _ in range(repeats):
        with TemporaryDirectory() as folder, only_loopback():
            descriptions.append(describe(run_sessions(Path(folder))))
    stable = {name: sorted(set.intersection(*(set(each[name]) for each in descriptions))) for name in descriptions[0]}
    JSON_OUTPUT.write_text(json.dumps(stable, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    _record()
