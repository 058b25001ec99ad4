"""Headers from a Secret reach the application, and their values pass through nothing but the sidecar."""

import json

import pytest

from simian_army.core.model.resilience.names import SECRET_HEADERS, SIDECAR, STARTUP
from simian_army.core.util.errors import Refused
from simian_army.features.resilience.harness.main import add_secret_headers
from simian_army.features.resilience.harness.messages import HEADER_FOLDER, decode_spec
from tests.features.resilience.objects import web
from tests.features.resilience.scripted_app import App
from tests.features.resilience.simulation import World

LOGIN = "Authorization=login/token"


def annotated(text):
    return web(metadata={"annotations": {SECRET_HEADERS: text, "simian-army/request": "/account"}})


def mount_secrets(pod, secrets, folder):
    """Write the files that the kubelet would, and return the sidecar's spec once it has read them."""
    container = pod["spec"]["initContainers"][0]
    mounted = [each["name"] for each in container["volumeMounts"] if each["mountPath"] == HEADER_FOLDER]
    for volume in (each for each in pod["spec"]["volumes"] if each["name"] in mounted):
        for source in (each["secret"] for each in volume["projected"]["sources"]):
            for item in (each for each in source["items"] if each["key"] in secrets.get(source["name"], ())):
                (folder / item["path"]).write_bytes(secrets[source["name"]][item["key"]])
    spec = next(each["value"] for each in container["env"] if each["name"] == "SPEC")
    return add_secret_headers(decode_spec(spec), str(folder))


@pytest.mark.parametrize(
    ("cluster", "params"),
    [(annotated(LOGIN), {}), (web(), {"attended": True, "request": "/account", "secret_headers": [LOGIN]})],
    ids=["scheduled", "option"],
)
def test_only_the_sidecar_gets_the_secret(cluster, params, tmp_path):
    pod = cluster.first_pod(**params)
    (request,) = mount_secrets(pod, {"login": {"token": b"Bearer s3cret\n"}}, tmp_path).requests
    assert request.endswith("\r\nAuthorization: Bearer s3cret\r\n\r\n")
    assert SIDECAR not in json.dumps(pod["spec"]["containers"])


@pytest.mark.parametrize(
    ("params", "value"),
    [
        ({"headers": {"authorization": "literal"}}, "literal"),
        ({"secret_headers": ["authorization=login/other"]}, "other"),
        ({"headers": {"Authorization": "literal"}, "secret_headers": [LOGIN]}, "token"),
    ],
)
def test_option_replaces_the_annotated_header(params, value, tmp_path):
    secrets = {"login": {"token": b"token", "other": b"other"}}
    (request,) = mount_secrets(annotated(LOGIN).first_pod(**params), secrets, tmp_path).requests
    assert [line for line in request.splitlines() if line.startswith("Auth")] == [f"Authorization: {value}"]


def test_pod_template_cannot_name_a_secret():
    cluster = web()
    cluster.objects[1]["spec"]["template"]["metadata"]["annotations"] = {SECRET_HEADERS: LOGIN}
    assert [each["name"] for each in cluster.first_pod(request="/account")["spec"]["volumes"]] == [SIDECAR]


@pytest.mark.parametrize(
    "keys", [{}, {"token": b""}, {"token": b"a\r\nX: b"}, {"token": b"\xff"}, {"token": b"a" * 20_000}]
)
def test_unusable_value_is_not_sent(keys, tmp_path):
    spec = mount_secrets(annotated(LOGIN).first_pod(), {"login": keys}, tmp_path)
    assert (spec.secret_headers, "Authorization" in spec.requests[0]) == (["Authorization"], False)


def test_missing_header_is_not_tested():
    world = World(App())
    world.secret_headers = ["Authorization"]
    (test,) = world.run(STARTUP)
    assert (test.result, "Authorization" in test.evidence) == ("not tested", True)


@pytest.mark.parametrize("text", ["Authorization=s3cret", "A=other/login/s3cret", "../A=login/s3cret", "A=s3cret/.."])
def test_invalid_annotation_is_refused_without_quoting_it(text):
    with pytest.raises(Refused, match=SECRET_HEADERS) as refusal:
        annotated(text).plan()
    assert "s3cret" not in str(refusal.value)


def test_admission_error_masks_literal_values():
    def reject(pod):
        raise Refused(f"denied: {json.dumps(pod['spec']['initContainers'][0]['env'])}")

    cluster = web()
    cluster.webhook = reject
    with pytest.raises(Refused, match="Token") as refusal:
        cluster.first_pod(request="/account", headers={"Token": 's3cret"$1'})
    assert "s3cret" not in str(refusal.value)
