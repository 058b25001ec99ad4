"""The stored observations: one JSON file per service, with the versions and the definition that were observed."""

import hashlib
import json
import threading
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path

import msgspec

from tools.cluster import build
from tools.weaknesses.catalogue import IMAGES, runtimes
from tools.weaknesses.manifests import deployment
from tools.weaknesses.reference.facts import Observation
from tools.weaknesses.services import Service

OBSERVATIONS = Path(__file__).with_name("observations")
_SOURCES = Path(__file__).parents[1]
_WIDTH = 120
_decoding = threading.Lock()  # msgspec crashes if one thread uses a type while another inspects it


def load_observations(folder: Path = OBSERVATIONS) -> dict[str, Observation]:
    """Return the observations by the name of their service."""
    return {file.stem: read(file, Observation) for file in sorted(folder.glob("*.json"))}


def read[T](file: Path, kind: type[T]) -> T:
    """Return a value that ``write`` has stored."""
    with _decoding:
        return msgspec.json.decode(file.read_bytes(), type=kind)  # noqa: TID251 - may not import simian_army


def write(file: Path, value: object) -> None:
    """Store a value as readable JSON. An interruption leaves no partial file."""
    file.parent.mkdir(parents=True, exist_ok=True)
    partial = file.with_suffix(".partial")
    partial.write_text(_format(msgspec.to_builtins(value)) + "\n")
    partial.replace(file)


def current_versions(service: Service) -> dict[str, str]:
    """Return the versions of the software in a service and in its servers."""
    return {name: version for runtime in sorted(runtimes(service)) for name, version in _versions(runtime).items()}


def current_definition(service: Service) -> str:
    """Return a digest of a service's manifests and routes, and of the code in its image that we wrote or built."""
    settings = service.routes, service.dependencies, service.secret, service.config_map, service.files, service.warm_up
    described = deployment("service", service, {}), settings, _own_code(service.runtime)
    return hashlib.sha256(msgspec.json.encode(described, order="sorted")).hexdigest()[:12]


def differences(stored: Observation, versions: Mapping[str, str], definition: str) -> Iterator[str]:
    """Describe how today's service differs from the one that was observed."""
    for name in sorted({*stored.versions, *versions}):
        if (before := stored.versions.get(name, "absent")) != (now := versions.get(name, "absent")):
            yield f"{name} was {before} and is now {now}"
    if stored.definition != definition:
        yield "its definition has changed"


@cache
def _versions(runtime: str) -> Mapping[str, str]:
    return IMAGES[runtime].versions()


@cache
def _own_code(runtime: str) -> list[str]:
    """Identify our files by their contents, and builds by their folder in the cache, whose name is a digest."""
    files, config = IMAGES[runtime].contents()
    found = {repr(config.get("Cmd"))}
    sources = f"{_SOURCES}/"
    builds = f"{build.cache()}/"
    for file in (str(each) for each in files.values() if isinstance(each, Path)):  # strings are much faster here
        if file.startswith(sources):
            found.add(hashlib.sha256(Path(file).read_bytes()).hexdigest())
        elif file.startswith(builds):
            found.add("/".join(file.removeprefix(builds).split("/")[:2]))
    return sorted(found)


def _format(value: object, indent: str = "", taken: int = 0) -> str:
    """Return JSON in which whatever fits is on one line, so that a changed fact is a small diff."""
    line = json.dumps(value)
    inner = f"{indent}  "
    if len(indent) + taken + len(line) < _WIDTH or not isinstance(value, dict | list):
        return line
    if isinstance(value, list):
        return "[\n" + ",\n".join(inner + _format(each, inner) for each in value) + f"\n{indent}]"
    members = (f"{inner}{json.dumps(key)}: {_format(each, inner, len(key) + 4)}" for key, each in value.items())
    return "{\n" + ",\n".join(members) + f"\n{indent}}}"
