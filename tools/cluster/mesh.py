"""Istio, Envoy Gateway and Gateway API resources on a real API server, without their controllers."""

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from functools import partial

import yaml

from simian_army.platforms.kubernetes.api.kinds import CRD, Kind, find_kind
from tools.cluster import build
from tools.cluster.api import Api, ApiSaidError, Obj
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until

DEFINED = ("VirtualService", "BackendTrafficPolicy", "HTTPRoute", "GRPCRoute")


def mesh_resources(cluster: Cluster) -> AbstractContextManager[None]:
    """Define these resources, and remove them with all of their objects in the end."""
    return custom_resources(cluster, [find_kind(name.lower()) for name in DEFINED])


def custom_resources(cluster: Cluster, kinds: Sequence[Kind]) -> AbstractContextManager[None]:
    """Define resources of other products, as these do, and remove them with all of their objects in the end."""
    everything = yaml.load_all(build.definitions().read_text(), yaml.CSafeLoader)
    names = {kind.name for kind in kinds}
    return defined(cluster.admin, [one for one in everything if one and one["spec"]["names"]["kind"] in names])


@contextmanager
def defined(api: Api, definitions: Sequence[Obj]) -> Iterator[None]:
    """Create CustomResourceDefinitions, and wait until they are served. On exit, delete them with their objects."""
    try:
        for definition in definitions:
            api.create(CRD.path(), definition)
        for spec in (definition["spec"] for definition in definitions):
            path = f"/apis/{spec['group']}/{spec['versions'][0]['name']}/{spec['names']['plural']}"
            until(f"{path} to be served", partial(_is_served, api, path))
        yield
    finally:
        _remove(api, [definition["metadata"]["name"] for definition in definitions])


def create_in(cluster: Cluster, namespace: str, obj: Obj, name: str = "") -> None:
    """Create an object in a namespace with the status that it has, as its controller would."""
    path = find_kind(obj["kind"].lower()).path(namespace)
    name = name or obj["metadata"]["name"]
    cluster.admin.create(path, {**obj, "metadata": {"name": name}})
    if "status" in obj:
        cluster.admin.patch(f"{path}/{name}/status", {"status": obj["status"]})


def _remove(api: Api, names: Sequence[str]) -> None:
    """Delete definitions with all of their objects, and wait until they are gone.

    The server deletes the objects in the background, and the definition last. Without the wait, the next test that
    creates the same definition would get the terminating one from ``Api.create``, which then disappears.
    """
    paths = [CRD.path(name=name) for name in names]
    for path in paths:
        api.delete(path)
    until(f"{', '.join(names)} to be deleted", lambda: not any(_is_served(api, path) for path in paths), 120)


def _is_served(api: Api, path: str) -> bool:
    try:
        api.get(path)
    except ApiSaidError:
        return False
    return True
