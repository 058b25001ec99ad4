"""Parity probes with a single request: selectors, patches and rejected requests."""

from functools import partial
from urllib.parse import quote

from tests.embedded.kubernetes_api import NODE, ProbedApi
from tests.embedded.parity import Json, Probe, Probes
from tools.cluster.build import IS_KUBERNETES_BUILT

probe = Probes()
BAD = [400, "BadRequest"]
MISSING = [404, "NotFound"]
CONFLICT = [409, "Conflict"]
MEDIA = [415, "UnsupportedMediaType"]
INVALID = [422, "Invalid"]

LABELS = {
    "a": {"app": "x", "tier": "front"},
    "b": {"app": "y", "rank": "7"},
    "c": {"tier": ""},
    "d": {"shop.example/part": "x", "rank": "12", "app": "in"},
}
ALL = ["a", "b", "c", "d"]
LABEL_SELECTORS: dict[str, Json] = {
    "": ALL,
    "app!=x": ["b", "c", "d"],
    "app,!tier": ["b", "d"],
    "app in ( x , y )": ["a", "b"],
    "app notin (x,y,in)": ["c"],
    "tier in (front,)": ["a", "c"],
    "shop.example/part=x": ["d"],
    "rank>7": ["d"],
    "app in (x": BAD,
    "app=x,": BAD,
    "app=x-": BAD,
    "app=" + "x" * 64: BAD,
}
LISTS: dict[str, Json] = {
    "leases?limit=9": ALL,
    "leases?limit=x": BAD,
    "leases?continue=nonsense": BAD,
    "leases?resourceVersion=0": ALL,
    "leases?resourceVersion=x": BAD,
    "leases?resourceVersion=1000000000000": [504, "Timeout"],
    "leases?resourceVersionMatch=Exact": INVALID,
    "leases?resourceVersion=1&resourceVersionMatch=Newest": INVALID,
    "leases?sendInitialEvents=true": INVALID,
    "leases?watch=true&labelSelector=a%20in%20(": BAD,
    "leases/nobody": MISSING,
    "/apis/coordination.k8s.io/v1/namespaces/nowhere/leases": [],
    "leases?fieldSelector=metadata.name=a,metadata.namespace!=elsewhere": ["a"],
    "leases?fieldSelector=metadata.name!=a": ["b", "c", "d"],
    "leases?labelSelector=app&fieldSelector=metadata.name!=a": ["b", "d"],
    "leases?fieldSelector=metadata.name=a\\,b": [],
    "leases?fieldSelector=metadata.name=a=b": BAD,
    "leases?fieldSelector=metadata.name": BAD,
    "leases?fieldSelector=spec.holderIdentity=me": BAD,
    f"pods?fieldSelector=spec.nodeName={NODE},status.phase=Running": ["on"],
    "pods?fieldSelector=spec.nodeName=,status.phase!=Running": ["off"],
    "pods?fieldSelector=spec.hostNetwork=false": ["off", "on"],
    "pods?fieldSelector=spec.priority=0": BAD,
    "/api/v1/nodes?fieldSelector=status.phase=x": BAD,
    "jobs?fieldSelector=status.successful=1": [],
    "events?fieldSelector=message=a": BAD,
}


@probe({**{f"leases?labelSelector={quote(text)}": found for text, found in LABEL_SELECTORS.items()}, **LISTS})
def the_objects_that_a_list_has(api: ProbedApi) -> Json:
    for name, labels in LABELS.items():
        api.make("leases", name, labels=labels)
    api.pod("on", NODE)
    api.pod("off")
    paths = [f"leases?labelSelector={quote(text)}" for text in LABEL_SELECTORS]
    return {path: api.ask("GET", path).summary for path in (*paths, *LISTS)}


DATA = {"one": "1", "two": "2"}
PATCHES: dict[str, tuple[Json, Json]] = {
    "add": ([{"op": "add", "path": "/data/three", "value": "3"}], {**DATA, "three": "3"}),
    "replace": ([{"op": "replace", "path": "/data/one", "value": "3"}], {**DATA, "one": "3"}),
    "remove": ([{"op": "remove", "path": "/data/one"}], {"two": "2"}),
    "move": ([{"op": "move", "from": "/data/one", "path": "/data/three"}], {"two": "2", "three": "1"}),
    "copy": ([{"op": "copy", "from": "/data/one", "path": "/data/three"}], {**DATA, "three": "1"}),
    "a slash in a name": ([{"op": "test", "path": "/metadata/annotations/a~1b", "value": "c"}], DATA),
    "test": ([{"op": "test", "path": "/data", "value": {"two": "2", "one": "1"}}], DATA),
    "test for absence": ([{"op": "test", "path": "/data/six", "value": None}], DATA),
    "a failed test after a change": (
        [{"op": "remove", "path": "/data/one"}, {"op": "test", "path": "/data/two", "value": "no"}],
        INVALID,
    ),
    "test of another type": ([{"op": "test", "path": "/data/one", "value": 1}], INVALID),
    "remove what is not there": ([{"op": "remove", "path": "/data/six"}], INVALID),
    "add below what is not there": ([{"op": "add", "path": "/metadata/labels/x", "value": "y"}], INVALID),
    "an unknown operation": ([{"op": "wish", "path": "/data/one", "value": "2"}], INVALID),
    "a path without a slash": ([{"op": "remove", "path": "data/one"}], INVALID),
    "a list of texts": (["remove"], BAD),
    "another name": ([{"op": "replace", "path": "/metadata/name", "value": "b"}], BAD),
    "another uid": ([{"op": "replace", "path": "/metadata/uid", "value": "b"}], INVALID),
    "another version": ([{"op": "replace", "path": "/metadata/resourceVersion", "value": "1"}], CONFLICT),
    "merge": ({"data": {"one": "3", "two": None, "six": None}}, {"one": "3"}),
    "merge a whole field": ({"data": None}, None),
    "merge an old version": ({"metadata": {"resourceVersion": "1"}, "data": {"one": "3"}}, CONFLICT),
    "merge another kind": ({"kind": "Secret"}, INVALID),
    "merge a bad label": ({"metadata": {"labels": {"a": "-"}}}, INVALID),
}


@probe({name: expected for name, (_, expected) in PATCHES.items()})
def the_data_after_a_patch_or_why_it_is_refused(api: ProbedApi) -> Json:
    return {name: patched(api, f"c{number}", PATCHES[name][0]) for number, name in enumerate(PATCHES)}


def patched(api: ProbedApi, name: str, change: Json) -> Json:
    """Patch a new ConfigMap; return its data, or the refusal, which changes nothing."""
    head = {"name": name, "annotations": {"a/b": "c"}}
    before = api.ask("POST", "configmaps", {"metadata": head, "data": DATA}).body
    answer = api.patch(f"configmaps/{name}", change)
    after = api.get(f"configmaps/{name}")
    assert after == (answer.body if answer.code == 200 else before)
    return after.get("data") if answer.code == 200 else answer.summary


def named(name: Json = "b", **more: Json) -> Json:
    """The body of an object with this metadata."""
    return {"metadata": {"name": name, **more}}


REFUSED: dict[str, tuple[Json, ...]] = {
    "another kind": ("POST", "configmaps", {"kind": "Secret", **named()}, BAD),
    "another API version": ("POST", "configmaps", {"kind": "ConfigMap", "apiVersion": "v2", **named()}, BAD),
    "no name": ("POST", "configmaps", {"metadata": {}}, INVALID),
    "a name with capitals": ("POST", "configmaps", named("Able"), INVALID),
    "a long name": ("POST", "configmaps", named("a" * 254), INVALID),
    "a name that is taken": ("POST", "configmaps", named("a"), [409, "AlreadyExists"]),
    "a taken name in a dry run": ("POST", "configmaps?dryRun=All", named("a"), [409, "AlreadyExists"]),
    "a bad label": ("POST", "configmaps", named(labels={"a/b/c": "d"}), INVALID),
    "a bad annotation": ("POST", "configmaps", named(annotations={"a b": ""}), INVALID),
    "another namespace": ("POST", "configmaps", named(namespace="kube-system"), BAD),
    "a missing namespace": ("POST", "/api/v1/namespaces/nowhere/configmaps", named(), MISSING),
    "no JSON": ("POST", "configmaps", b"{nonsense", BAD),
    "a list": ("POST", "configmaps", [1], BAD),
    "another media type": ("POST", "configmaps", named(), "text/plain", MEDIA),
    "a patch without its media type": ("PATCH", "configmaps/a", {}, "application/json", MEDIA),
    "a new object at its own path": ("POST", "configmaps/b", named(), [405, "MethodNotAllowed"]),
    "an unknown resource": ("POST", "wishes", named(), MISSING),
    "strict validation": ("POST", "configmaps?fieldValidation=Strict", {**named(), "wishes": 1}, BAD),
    "half a dry run": ("POST", "configmaps?dryRun=Some", named(), INVALID),
    "replace by another name": ("PUT", "configmaps/a", named(), BAD),
    "replace in another namespace": ("PUT", "configmaps/a", named("a", namespace="default"), BAD),
    "replace another object": ("PUT", "configmaps/a", named("a", uid="other"), CONFLICT),
    "replace what is not there": ("PUT", "configmaps/b", named(), MISSING),
    "replace a Lease of any version": ("PUT", "leases/a", named("a"), INVALID),
    "patch what is not there": ("PATCH", "configmaps/b", {}, MISSING),
    "merge a list": ("PATCH", "configmaps/a", b"[]", "application/merge-patch+json", BAD),
    "patch a collection": ("PATCH", "configmaps", {}, [405, "MethodNotAllowed"]),
    "evict nobody": ("POST", "pods/b/eviction", {"kind": "Eviction", "apiVersion": "policy/v1", **named()}, MISSING),
    "delete another object": ("DELETE", "configmaps/a", {"preconditions": {"uid": "other"}}, CONFLICT),
    "delete an old version": ("DELETE", "configmaps/a", {"preconditions": {"resourceVersion": "1"}}, CONFLICT),
    "delete by a bad selector": ("DELETE", "configmaps?labelSelector=a%20in%20(", None, BAD),
    "a pod without containers": ("POST", "pods", {**named(), "spec": {}}, INVALID),
}


@probe({name: expected for name, (*_, expected) in REFUSED.items()})
def why_a_write_is_refused(api: ProbedApi) -> Json:
    before = [api.make(kind, "a") for kind in ("configmaps", "leases")]
    answers = {name: api.ask(*request).summary for name, (*request, _) in REFUSED.items()}
    assert [api.get("configmaps/a"), api.get("leases/a")] == before
    return answers


DIFFERENCES: dict[str, tuple[tuple[Json, ...], Json, Json]] = {
    "an unknown query parameter is rejected, never ignored": (
        ("POST", "configmaps?favourite=cheese", named()),
        BAD,
        201,
    ),
    "it describes the problem where a real server returns 500": (("GET", "configmaps/a?resourceVersion=x"), BAD, 500),
    "it returns a conflict where a real server returns 500": (
        ("PUT", "configmaps/a", named("a", resourceVersion="x")),
        CONFLICT,
        500,
    ),
    "names are checked less strictly, by one rule for all kinds": (
        ("POST", "services", {**named("a.b"), "spec": {"ports": [{"port": 1}]}}),
        201,
        INVALID,
    ),
    "a field of the wrong type is rejected as invalid (422), not as a bad request (400)": (
        ("POST", "configmaps", named(labels={"a": 1})),
        INVALID,
        BAD,
    ),
    "some fields of the wrong type are accepted": (
        ("POST", "leases", {**named(), "spec": {"leaseDurationSeconds": "long"}}),
        201,
        BAD,
    ),
    "a PUT never creates an object": (("PUT", "leases/b", named()), MISSING, 201),
    "an unknown path returns a Status, not plain text": (("GET", "/apis/no.such/v1/x"), MISSING, 404),
    "JSON patches that RFC 6902 does not allow are rejected": (
        ("PATCH", "configmaps/a", [{"op": "replace", "path": "/data/six", "value": "6"}]),
        INVALID,
        200,
    ),
    "a strategic merge patch is rejected if it contains a list": (
        ("PATCH", "configmaps/a", {"metadata": {"finalizers": []}}, "application/strategic-merge-patch+json"),
        MEDIA,
        200,
    ),
    "the only propagation policy is Background": (
        ("DELETE", "configmaps/a", {"propagationPolicy": "Orphan"}),
        BAD,
        200,
    ),
}
"""Requests that the two servers answer differently: the reason, the request, our answer and that of a real server."""

NEWER_ANSWERS = {
    "it describes the problem where a real server returns 500": INVALID,
    "an unknown path returns a Status, not plain text": MISSING,
}
"""Where Kubernetes 1.38 differs from 1.34. Any version that is built from source must give these answers."""


def ask_about_a_configmap(api: ProbedApi, request: tuple[Json, ...]) -> Json:
    api.make("configmaps", "a", data=DATA)
    return api.ask(*request).summary


for reason, (request, ours, real) in DIFFERENCES.items():
    answer = NEWER_ANSWERS.get(reason, real) if IS_KUBERNETES_BUILT else real
    probe[reason] = Probe(partial(ask_about_a_configmap, request=request), ours, answer, reason)


@probe({"pods": ["po"], "services": ["svc"], "namespaces": ["ns"], "secrets": None})
def the_short_names_that_kubectl_takes(api: ProbedApi) -> Json:
    found = {resource["name"]: resource.get("shortNames") for resource in api.get("/api/v1")["resources"]}
    return {name: found[name] for name in ("pods", "services", "namespaces", "secrets")}


@probe(BAD, real=[], why="an unknown query parameter is rejected, never ignored")
def a_query_parameter_that_is_given_twice(api: ProbedApi) -> Json:
    return api.ask("GET", "leases?labelSelector=a&labelSelector=b").summary


@probe(True, real=False, why="unknown fields are kept")
def an_unknown_field(api: ProbedApi) -> Json:
    return "wishes" in api.make("configmaps", "a", wishes=1)


@probe(False, real=True, why="only a server-side apply records its field manager")
def who_manages_a_field(api: ProbedApi) -> Json:
    return "managedFields" in api.make("configmaps", "a", data=DATA)["metadata"]
