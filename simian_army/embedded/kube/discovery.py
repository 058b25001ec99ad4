"""Serve the embedded Kubernetes API server's discovery endpoints: version, API groups and resources."""

from typing import Any

from simian_army.embedded.kube.resources import REVIEW, RULES_REVIEW, Catalogue, Resource

type Json = dict[str, Any]
VERSION = {"major": "1", "minor": "36", "gitVersion": "v1.36.0+simian-embedded", "platform": "embedded"}
READ_VERBS = ["get", "list", "watch"]
WRITE_VERBS = ["create", "delete", "deletecollection", "patch", "update"]
IN_ALL = ("pods", "services", "daemonsets", "deployments", "replicasets", "statefulsets", "jobs", "cronjobs")
"""The resources listed by ``kubectl get all``."""


def discovered(path: str, kinds: Catalogue) -> Json | str | None:
    """Return the response for a discovery path, or None for other paths."""
    steps = path.strip("/").split("/")
    if steps in (["readyz"], ["livez"], ["healthz"]):
        return "ok"
    if steps == ["version"]:
        return dict(VERSION)
    if steps == ["api"]:
        return {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []}
    if steps == ["apis"]:
        return {"kind": "APIGroupList", "apiVersion": "v1", "groups": [_group(name, kinds) for name in _groups(kinds)]}
    if len(steps) == 2 and steps[0] == "apis" and steps[1] in _groups(kinds):
        return {"kind": "APIGroup", "apiVersion": "v1", **_group(steps[1], kinds)}
    group, version = ("", steps[1]) if steps[0] == "api" and len(steps) == 2 else ("/".join(steps[1:2]), steps[-1])
    served = [r for r in kinds.all() if (r.group, r.version) == (group, version)]
    if not served or steps not in (["api", version], ["apis", group, version]):
        return None
    rows = [row for resource in served for row in _rows(resource)]
    name = f"{group}/{version}" if group else version
    return {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": name, "resources": rows}


def _groups(kinds: Catalogue) -> list[str]:
    return list(dict.fromkeys(r.group for r in kinds.all() if r.group))


def _group(name: str, kinds: Catalogue) -> Json:
    versions = dict.fromkeys(r.version for r in kinds.all() if r.group == name)
    listed = [{"groupVersion": f"{name}/{version}", "version": version} for version in versions]
    return {"name": name, "versions": listed, "preferredVersion": listed[0]}


def _rows(resource: Resource) -> list[Json]:
    verbs = ["create"] if resource in (REVIEW, RULES_REVIEW) else [*READ_VERBS, *WRITE_VERBS]
    row = {"name": resource.plural, "singularName": resource.kind.lower(), "namespaced": resource.namespaced}
    short = {"shortNames": list(resource.short)} if resource.short else {}
    categories = {"categories": ["all"]} if resource.plural in IN_ALL else {}
    rows: list[Json] = [{**row, **short, **categories, "kind": resource.kind, "verbs": sorted(verbs)}]
    for name, exists, kind in (
        ("status", resource.status, resource.kind),
        ("scale", resource.scale, "Scale"),
        ("eviction", resource.id == "pods", "Eviction"),
    ):
        if exists:
            subresource_verbs = ["create"] if name == "eviction" else ["get", "patch", "update"]
            rows.append({**row, "name": f"{resource.plural}/{name}", "kind": kind, "verbs": subresource_verbs})
    return rows
