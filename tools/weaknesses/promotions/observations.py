"""Store each service's outcome in a real promotion as a JSON file, with the versions that were observed."""

import hashlib
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct

from tools.weaknesses.catalogue import IMAGES
from tools.weaknesses.promotions.catalogue import Service
from tools.weaknesses.promotions.reference import WriteResults, observe_promotion
from tools.weaknesses.reference import store

OBSERVATIONS = Path(__file__).with_name("observations")


class Observation(Struct, frozen=True):
    """An outcome, with the versions of the service's software and a digest of its code and settings."""

    versions: dict[str, str]
    definition: str
    outcome: WriteResults


def load_observations() -> dict[str, Observation]:
    """Return the stored observations by the name of their service."""
    return {file.stem: store.read(file, Observation) for file in sorted(OBSERVATIONS.glob("*.json"))}


def refresh(services: Sequence[Service], folder: Path) -> str:
    """Observe services that share a server, replace their stored observations, and return a line for each."""
    outcomes = observe_promotion(services, folder)
    for service in services:
        observation = Observation(_versions(service), _definition(service), outcomes[service.name])
        store.write(OBSERVATIONS / f"{service.name}.json", observation)
    return "".join(f"\n    {name}: {outcome}" for name, outcome in outcomes.items())


def find_outdated(services: Sequence[Service]) -> list[str]:
    """Install the services' software, and return the names of those whose observation is missing or does not match."""
    stored = {name: (real.versions, real.definition) for name, real in load_observations().items()}
    return [
        service.name for service in services if stored.get(service.name) != (_versions(service), _definition(service))
    ]


def _versions(service: Service) -> dict[str, str]:
    return {**service.install().versions, **IMAGES[service.server].versions()}


def _definition(service: Service) -> str:
    code = [file.read_text() for file in sorted(service.folder.iterdir()) if file.is_file()]
    return hashlib.sha256(repr((service, code)).encode()).hexdigest()[:12]
