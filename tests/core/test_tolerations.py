"""Tolerations decide how long a pod may stay on a tainted node, as in the Kubernetes scheduler and taint manager."""

from typing import Any

import pytest

from simian_army.core.model.kubernetes.rules import FOREVER, tolerated_seconds

TAINT = {"key": "gpu", "value": "old", "effect": "NoExecute"}
ANY_VALUE = {"key": "gpu", "operator": "Exists"}


@pytest.mark.parametrize(
    ("tolerations", "seconds"),
    [
        (None, 0),
        ([{"operator": "Exists"}], FOREVER),
        ([ANY_VALUE], FOREVER),
        ([{"key": "gpu", "value": "old", "effect": "NoExecute"}], FOREVER),
        ([{"key": "gpu"}], 0),
        ([{"key": "disk", "operator": "Exists"}], 0),
        ([{**ANY_VALUE, "effect": "NoSchedule"}], 0),
        ([{"value": "old"}], 0),
        ([{**ANY_VALUE, "operator": "Lt"}], 0),
        ([ANY_VALUE, {**ANY_VALUE, "tolerationSeconds": 300}, {**ANY_VALUE, "tolerationSeconds": 60}], 60),
    ],
    ids=str,
)
def test_the_shortest_time_of_all_matching_tolerations_counts(
    tolerations: list[dict[str, Any]] | None, seconds: float
) -> None:
    assert tolerated_seconds(tolerations, TAINT) == seconds
