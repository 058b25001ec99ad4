"""Recognise the Helm hooks that run only once. A chart may also install an ordinary Deployment as a hook."""

from collections.abc import Mapping

_HELM_HOOK = "helm.sh/hook"
_TEST_EVENTS = {"test", "test-success"}
_DELETED_ON_SUCCESS = {
    "helm.sh/hook-delete-policy": "hook-succeeded",
    "argocd.argoproj.io/hook-delete-policy": "HookSucceeded",
}


def runs_once(kind: str, annotations: object) -> bool:
    """Return whether an object is a hook that does not keep running. ``kind`` is a ``Target.kind``."""
    if not isinstance(annotations, Mapping) or _HELM_HOOK not in annotations:
        return False
    is_test = _items(annotations[_HELM_HOOK]) <= _TEST_EVENTS
    return kind == "pod" or is_test or is_deleted_on_success(annotations)  # Helm waits for a pod to finish


def is_deleted_on_success(annotations: object) -> bool:
    """Return whether Helm or Argo CD deletes a hook as soon as it has succeeded."""
    if not isinstance(annotations, Mapping):
        return False
    return any(policy in _items(annotations.get(key)) for key, policy in _DELETED_ON_SUCCESS.items())


def _items(annotation: object) -> set[str]:
    return {item.strip() for item in str(annotation).split(",")}
