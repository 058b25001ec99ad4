"""Parity probes for server-side apply."""

from tests.embedded.kubernetes_api import Answer, ProbedApi
from tests.embedded.parity import Json, Probes
from tests.embedded.probes_requests import BAD, CONFLICT, INVALID, MEDIA, MISSING

probe = Probes()
APPLY = "application/apply-patch+yaml"
CONFIGMAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}


def apply(api: ProbedApi, data: Json, query: str = "fieldManager=ann", **fields: Json) -> Answer:
    return api.ask("PATCH", f"configmaps/a?{query}", {**CONFIGMAP, "data": data, **fields}, APPLY)


@probe([201, 200, {"x": "2"}])
def an_apply_creates_and_then_updates(api: ProbedApi) -> Json:
    return [apply(api, {"x": "1"}).code, apply(api, {"x": "2"}).code, api.get("configmaps/a")["data"]]


@probe(True)
def an_unchanged_apply_keeps_the_resource_version(api: ProbedApi) -> Json:
    return apply(api, {"x": "1"}).body == apply(api, {"x": "1"}).body


@probe([["ann", "Apply", {"f:data": {"f:x": {}}, "f:metadata": {"f:labels": {"f:app": {}}}}]])
def an_apply_records_its_manager(api: ProbedApi) -> Json:
    created = apply(api, {"x": "1"}, metadata={"name": "a", "labels": {"app": "web"}}).body
    return [[entry["manager"], entry["operation"], entry["fieldsV1"]] for entry in created["metadata"]["managedFields"]]


@probe({"kept": "1", "shared": "1", "patched": "1"})
def an_apply_removes_only_the_fields_that_it_alone_owned(api: ProbedApi) -> Json:
    apply(api, {"kept": "1", "dropped": "1", "shared": "1"})
    apply(api, {"shared": "1"}, "fieldManager=bob")
    api.patch("configmaps/a", {"data": {"patched": "1"}})
    return apply(api, {"kept": "1"}).body["data"]


@probe([CONFLICT, 200, CONFLICT])
def a_forced_apply_takes_a_field_from_another_manager(api: ProbedApi) -> Json:
    apply(api, {"x": "1"})
    unforced = apply(api, {"x": "2"}, "fieldManager=bob")
    forced = apply(api, {"x": "2"}, "fieldManager=bob&force=true")
    return [unforced.summary, forced.summary, apply(api, {"x": "1"}).summary]


@probe([CONFLICT, {"x": "1"}])
def a_patch_takes_a_field_from_its_manager(api: ProbedApi) -> Json:
    apply(api, {"x": "1"})
    api.patch("configmaps/a", {"data": {"x": "2"}})
    return [apply(api, {"x": "1"}).summary, apply(api, {"x": "1"}, "fieldManager=ann&force=true").body["data"]]


@probe(CONFLICT)
def an_apply_conflicts_with_the_creator_of_a_field(api: ProbedApi) -> Json:
    api.make("configmaps", "a", data={"x": "1"})
    return apply(api, {"x": "2"}).summary


@probe([201, MISSING])
def a_dry_run_of_an_apply_creates_nothing(api: ProbedApi) -> Json:
    return [apply(api, {"x": "1"}, "fieldManager=ann&dryRun=All").code, api.ask("GET", "configmaps/a").summary]


@probe({"no manager": INVALID, "no kind": BAD, "other name": BAD, "managers": BAD, "no namespace": MISSING})
def an_invalid_apply(api: ProbedApi) -> Json:
    elsewhere = "/api/v1/namespaces/absent/configmaps/a?fieldManager=ann"
    return {
        "no manager": apply(api, {}, "force=true").summary,
        "no kind": api.ask("PATCH", "configmaps/a?fieldManager=ann", {"metadata": {"name": "a"}}, APPLY).summary,
        "other name": apply(api, {}, metadata={"name": "b"}).summary,
        "managers": apply(api, {}, metadata={"name": "a", "managedFields": [{"manager": "bob"}]}).summary,
        "no namespace": api.ask("PATCH", elsewhere, CONFIGMAP, APPLY).summary,
    }


@probe(MEDIA, real=201, why="server-side apply takes JSON, and only the data, labels, annotations and `immutable`")
def an_apply_of_another_kind(api: ProbedApi) -> Json:
    return api.ask("PATCH", "secrets/a?fieldManager=ann", {**CONFIGMAP, "kind": "Secret"}, APPLY).summary
