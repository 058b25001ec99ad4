"""Chart values that protect the metrics with a token."""

from typing import Any

TOKEN = {"name": "simian-metrics", "key": "token"}


def values(**monitoring: Any) -> dict[str, Any]:
    """Return values with a token for the metrics, from a Secret."""
    return {
        "config": {"observe": {"token": "${env:METRICS_TOKEN}"}},
        "env": [{"name": "METRICS_TOKEN", "valueFrom": {"secretKeyRef": TOKEN}}],
        "monitoring": monitoring,
    }
