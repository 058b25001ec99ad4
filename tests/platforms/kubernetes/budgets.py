"""PodDisruptionBudgets and autoscalers for tests."""

from typing import Any

from tests.platforms.kubernetes.stub import Obj, meta, obj

SELECTOR = {"matchLabels": {"app": "web"}}


def budget(name: str = "web", *, generation: int = 1, spec: Obj | None = None, **status: Any) -> Obj:
    """A budget over 3 healthy pods of which 2 must stay."""
    counts = {"disruptionsAllowed": 1, "currentHealthy": 3, "desiredHealthy": 2, "observedGeneration": 1}
    head = meta(name, "shop", generation=generation)
    spec = {"selector": SELECTOR, **(spec or {})}
    return obj("policy/v1", "PodDisruptionBudget", head, spec=spec, status={**counts, **status})


def autoscaler(minimum: Any = 2, kind: str = "Deployment", target: str = "web") -> Obj:
    spec = {"minReplicas": minimum, "scaleTargetRef": {"kind": kind, "name": target}}
    return obj("autoscaling/v2", "HorizontalPodAutoscaler", meta("web", "shop"), spec=spec)
