"""Build the binaries that tests need. If a build fails, the test is skipped, or fails in CI."""

from __future__ import annotations

from pathlib import Path

from tests.cluster.policy import needs
from tools.cluster import build


def helm() -> Path:
    """Return the Helm binary, building it on first use."""
    try:
        return build.helm()
    except build.CannotBuildError as error:
        needs(f"Helm cannot be built: {error}")
