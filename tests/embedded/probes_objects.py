"""Parity probes with several requests: pagination, watches, resource versions, dry runs and controllers."""

import base64
import json
from urllib.parse import quote, unquote

from tests.embedded.kubernetes_api import ProbedApi
from tests.embedded.parity import Json, Probes
from tests.platforms.kubernetes.grounds import is_ready, wait_until

probe = Probes()
forgotten = Probes()
"""Only the embedded server can be told to forget old versions; a real one does so after five minutes."""
EXPIRED = [410, "Expired"]


def make_five_leases(api: ProbedApi) -> None:
    for name in "abcde":
        api.make("leases", name, labels={"odd": str(name in "ace")})


def next_page(api: ProbedApi, page: Json, query: str = "limit=2") -> Json:
    return api.get(f"leases?{query}&continue={quote(page['metadata']['continue'])}")


def names(page: Json) -> list[str]:
    return [item["metadata"]["name"] for item in page["items"]]


@probe([["a", "b"], 3, ["c", "d"], ["e"], "old"])
def pages_are_of_one_moment_whatever_happens_between_them(api: ProbedApi) -> Json:
    make_five_leases(api)
    api.patch("leases/e", {"metadata": {"labels": {"is": "old"}}})
    first = api.get("leases?limit=2")
    api.ask("DELETE", "leases/d")
    api.make("leases", "cc")
    api.patch("leases/e", {"metadata": {"labels": {"is": "new"}}})
    second = next_page(api, first)
    third = next_page(api, second)
    assert len({page["metadata"]["resourceVersion"] for page in (first, second, third)}) == 1
    assert "continue" not in third["metadata"]
    token = quote(first["metadata"]["continue"])
    assert api.ask("GET", f"leases?limit=2&resourceVersion=1&continue={token}").summary == [400, "BadRequest"]
    label = third["items"][0]["metadata"]["labels"]["is"]
    return [names(first), first["metadata"]["remainingItemCount"], names(second), names(third), label]


@probe([["a", "c"], False, ["e"], False])
def pages_with_a_selector_are_full_and_not_counted(api: ProbedApi) -> Json:
    make_five_leases(api)
    query = "limit=2&labelSelector=odd=True"
    first = api.get(f"leases?{query}")
    second = next_page(api, first, query)
    return [names(first), "remainingItemCount" in first["metadata"], names(second), "continue" in second["metadata"]]


@forgotten([EXPIRED, ["c", "cc"], EXPIRED])
def an_expired_list_has_a_token_to_go_on_from(api: ProbedApi) -> Json:
    make_five_leases(api)
    token = unquote(api.get("leases?limit=2")["metadata"]["continue"])
    inside = json.loads(base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)))
    old = base64.urlsafe_b64encode(json.dumps({**inside, "rv": 2}).encode()).decode().rstrip("=")
    api.make("leases", "cc")
    api.forget()
    answer = api.ask("GET", f"leases?limit=2&continue={old}")
    exact = api.ask("GET", "leases?resourceVersionMatch=Exact&resourceVersion=2")
    return [answer.summary, names(next_page(api, answer.body)), exact.summary]


@probe([["a"], ["ADDED", "MODIFIED", "MODIFIED", "DELETED"], ["ADDED", "DELETED"], [], ["BOOKMARK"]])
def what_changed_since_a_version(api: ProbedApi) -> Json:
    api.make("leases", "a")
    version = api.get("leases")["metadata"]["resourceVersion"]
    api.make("leases", "b")
    for value in ("yes", None):
        api.patch("leases/b", {"metadata": {"labels": {"on": value}}})
    api.ask("DELETE", "leases/b")
    since = f"leases?resourceVersion={version}"
    return [
        names(api.get(f"{since}&resourceVersionMatch=Exact")),
        api.watch(f"{since}&fieldSelector=metadata.name=b", 4),
        api.watch(f"{since}&labelSelector=on=yes", 2),
        api.watch(f"{since}&labelSelector=on=no&timeoutSeconds=1", 1),
        # a bookmark comes 2 s before the end, or not at all if the server was busy then
        api.watch(f"{since}&labelSelector=on=no&timeoutSeconds=5&allowWatchBookmarks=true", 1),
    ]


@probe([200, [409, "Conflict"], {"is": "new"}, None, True, True])
def a_replace_needs_the_present_version(api: ProbedApi) -> Json:
    old = api.make("configmaps", "a", labels={"a": "b"}, data={"is": "old"})
    answers = [api.ask("PUT", "configmaps/a", {**old, "data": {"is": word}}).summary for word in ("new", "stale")]
    new = api.ask("PUT", "configmaps/a", {"metadata": {"name": "a"}, "data": {"is": "new"}}).body
    again = api.ask("PUT", "configmaps/a", new).body
    same_object = new["metadata"]["uid"] == old["metadata"]["uid"]
    unchanged = again["metadata"]["resourceVersion"] == new["metadata"]["resourceVersion"]
    return [*answers, new["data"], new["metadata"].get("labels"), same_object, unchanged]


@probe([True, True, True, 7])
def a_new_object_gets_its_uid_time_and_name_from_the_server(api: ProbedApi) -> Json:
    time = "2001-01-01T00:00:00Z"
    claims = {"generateName": "a-", "uid": "mine", "creationTimestamp": time, "deletionTimestamp": time}
    found = api.ask("POST", "configmaps", {"metadata": claims}).body["metadata"]
    is_new = found["creationTimestamp"] != time and "deletionTimestamp" not in found
    return [len(found["uid"]) == 36, is_new, found["name"].startswith("a-"), len(found["name"])]


@probe([[201, 200, 200, 200, 200], [404, "NotFound"]])
def a_dry_run_changes_nothing(api: ProbedApi) -> Json:
    before = api.make("configmaps", "a", data={"is": "old"})
    new = {"metadata": {"name": "a"}, "data": {"is": "new"}}
    answers = [
        api.ask("POST", "configmaps?dryRun=All", {"metadata": {"name": "b"}}),
        api.ask("PUT", "configmaps/a?dryRun=All", new),
        api.ask("PATCH", "configmaps/a?dryRun=All", {"data": {"is": "new"}}),
        api.ask("DELETE", "configmaps/a?dryRun=All"),
        api.ask("DELETE", "configmaps/a", {"dryRun": ["All"]}),
    ]
    assert [answer.body["data"]["is"] for answer in answers[1:3]] == ["new", "new"], "as if it were stored"
    assert api.ask("DELETE", "configmaps?dryRun=All&labelSelector=!x").code == 200
    assert api.get("configmaps/a") == before
    return [[answer.summary for answer in answers], api.ask("GET", "configmaps/b").summary]


@probe([[422, "Invalid"], 200])
def only_the_image_of_a_pod_can_be_changed(api: ProbedApi) -> Json:
    api.pod("a")
    change = {"op": "replace", "value": "other"}
    return [api.patch("pods/a", [{**change, "path": f"/spec/containers/0/{key}"}]).summary for key in ("name", "image")]


@probe([2, 1])
def endpoints_and_pods_follow_the_scale_of_a_deployment(api: ProbedApi) -> Json:
    api.deploy("web", 2)
    ports = [{"port": 80, "targetPort": 80}]
    spec = {"selector": {"app": "web"}, "ports": ports}
    api.ask("POST", "services", {"metadata": {"name": "web"}, "spec": spec})

    def ready_endpoints() -> int:
        slices = api.get("endpointslices?labelSelector=kubernetes.io/service-name%3Dweb")["items"]
        endpoints = [endpoint for found in slices for endpoint in found.get("endpoints") or ()]
        return sum(bool(endpoint.get("conditions", {}).get("ready")) for endpoint in endpoints)

    wait_until(lambda: ready_endpoints() == 2)
    replicas = api.get("deployments/web/scale")["spec"]["replicas"]
    api.patch("deployments/web/scale", {"spec": {"replicas": 1}})
    wait_until(lambda: ready_endpoints() == 1)
    return [replicas, len(api.ready_pods("web", 1))]


def spec_of(app: str, **more: Json) -> Json:
    containers = [{"name": "app", "image": "example.invalid/app:1"}]
    spec = {"containers": containers, "terminationGracePeriodSeconds": 1}
    template = {"metadata": {"labels": {"app": app}}, "spec": spec}
    return {"selector": {"matchLabels": {"app": app}}, "template": template, **more}


@probe([["0", "1"], 0])
def the_revisions_of_a_statefulset_that_replaces_only_deleted_pods(api: ProbedApi) -> Json:
    strategy = {"type": "OnDelete"}
    api.make("statefulsets", "db", spec=spec_of("db", replicas=2, serviceName="db", updateStrategy=strategy))
    ordinals = [pod["metadata"]["labels"]["apps.kubernetes.io/pod-index"] for pod in api.ready_pods("db", 2)]

    def updated_pods(*, revisions: int) -> int:
        def has_revisions() -> bool:
            found = api.get("statefulsets/db")
            status = found.get("status", {})
            seen = status.get("observedGeneration") == found["metadata"]["generation"]
            return seen and len({status.get("currentRevision"), status.get("updateRevision")}) == revisions

        wait_until(has_revisions)
        return int(api.get("statefulsets/db")["status"].get("updatedReplicas", 0))

    wait_until(lambda: updated_pods(revisions=1) == 2)
    api.patch("statefulsets/db", {"spec": {"template": {"metadata": {"annotations": {"new": "yes"}}}}})
    return [sorted(ordinals), updated_pods(revisions=2)]


@probe(True)
def a_daemonset_wants_a_pod_on_each_node(api: ProbedApi) -> Json:
    api.make("daemonsets", "logs", spec=spec_of("logs"))

    def is_complete() -> bool:
        status = api.get("daemonsets/logs").get("status", {})
        counts = {status.get(f"{word}NumberScheduled") for word in ("desired", "current", "updated")}
        return counts == {status.get("numberReady")} and status["numberReady"] > 0

    wait_until(is_complete)
    return True


@probe([True, True])
def what_is_deleted_takes_along_what_it_owns_or_contains(api: ProbedApi) -> Json:
    api.deploy("web", 1)
    api.ask("DELETE", "deployments/web", {"propagationPolicy": "Background"})
    wait_until(lambda: not api.get("replicasets")["items"] + api.pods())
    api.make("configmaps", "a")
    api.ask("DELETE", f"/api/v1/namespaces/{api.scope}")
    return [api.until_gone(f"/api/v1/namespaces/{api.scope}"), api.until_gone("configmaps/a")]


TOLERATIONS: Json = {
    "none": [],
    "other": [{"key": "example.com/out", "value": "y", "effect": "NoExecute"}],
    "all": [{"operator": "Exists"}],
    "key": [{"key": "example.com/out", "operator": "Exists"}],
    "equal": [{"key": "example.com/out", "value": "x"}],
}


@probe(["all", "equal", "key", "late"])
def the_pods_that_stay_on_a_node_with_a_taint(api: ProbedApi) -> Json:
    node = api.node()
    for pod, tolerations in TOLERATIONS.items():
        api.pod(pod, node, tolerations=tolerations)
    taint = {"key": "example.com/out", "value": "x", "effect": "NoExecute"}
    api.patch(f"/api/v1/nodes/{node}", {"spec": {"taints": [taint]}})
    api.until_gone("pods/none")
    api.until_gone("pods/other")
    api.pod("late", tolerations=TOLERATIONS["key"], nodeSelector={"kubernetes.io/hostname": node})
    wait_until(lambda: is_ready(api.get("pods/late")))
    return [pod["metadata"]["name"] for pod in api.pods() if is_ready(pod)]


@probe([201, [422, "Invalid"], [422, "Invalid"], [422, "Invalid"], 201, ["new"], ["new"]])
def an_event_is_beside_its_object_and_says_who_reports_it(api: ProbedApi) -> Json:
    def create(name: str, namespace: str = api.scope, **more: Json) -> Json:
        involved = {"kind": "Pod", "name": "a", "namespace": namespace}
        return api.ask("POST", "events", {"metadata": {"name": name}, "involvedObject": involved, **more}).summary

    told = {"eventTime": "2026-03-04T12:00:00.000000Z", "reason": "Tried", "action": "Try", "message": "m" * 1024}
    told |= {"reportingComponent": "simian-army", "reportingInstance": "a"}
    return [
        create("old"),
        create("elsewhere", "default"),
        create("nobody", **{**told, "reportingComponent": ""}),
        create("long", **{**told, "message": "m" * 1025}),
        create("new", **told),
        api.ask("GET", "events?fieldSelector=reportingComponent=simian-army").summary,
        api.ask("GET", "events?fieldSelector=source=simian-army").summary,
    ]
