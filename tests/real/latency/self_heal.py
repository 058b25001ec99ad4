"""A controller that restores a Service's selector with server-side apply, as a GitOps tool's self-heal does."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tools.cluster.api import Api, Obj
from tools.cluster.plane import CORE

INTERVAL = 0.5
"""Seconds between two comparisons."""
REACTION = 5.0
"""Seconds until a change is undone, which is about halfway to the agent's first eviction.

If it were undone sooner, the periodic check of the effect would end the fault, and hide a missing check before evictions.
"""


@contextmanager
def self_heal(api: Api, namespace: str, name: str) -> Iterator[list[Obj]]:
    """Keep a Service's selector as it is now. Yields a list that collects each selector that was overwritten."""
    path = f"{CORE}/namespaces/{namespace}/services/{name}"
    desired = api.get(path)["spec"]["selector"]
    manifest = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"selector": desired}}
    overwritten: list[Obj] = []
    stop = threading.Event()

    def apply() -> None:
        headers = {"Content-Type": "application/apply-patch+yaml"}
        api.raw("PATCH", f"{path}?fieldManager=argocd-controller&force=true", manifest, headers)

    def reconcile() -> None:
        while not stop.wait(INTERVAL):
            selector = api.get(path)["spec"]["selector"]
            if selector != desired:
                stop.wait(REACTION)
                apply()
                overwritten.append(selector)

    apply()
    with ThreadPoolExecutor(1) as pool:
        controller = pool.submit(reconcile)
        try:
            yield overwritten
        finally:
            stop.set()
        controller.result()
