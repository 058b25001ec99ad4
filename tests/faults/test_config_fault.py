"""The values that config-fault, dns-fault and secret-fault set."""

from base64 import b64encode
from typing import Any

import pytest

from simian_army.core.model.entities import Json, Selector
from simian_army.core.util.errors import Refused
from tests.faults.fake_port import FakePort


def new_value(name: str, params: Json, **fields: Any) -> Any:
    """Return the value that a fault would set."""
    _, fault, _ = FakePort(name.replace("-fault", "").replace("config", "configmap"), **fields).prepare(name, params)
    return (fault.undo or {})["after"]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("db.example", "X"),
        ("db:5432", "X:5432"),
        ("postgres://u:p@db.shop.svc:5432/shop?a=b.c", "postgres://u:p@X:5432/shop?a=b.c"),
        ("http://api/v1 and http://b.example.", "http://X/v1 and http://X"),
        ("a.example, b.example", "X, X"),
        ("url: https://a.example/x.html\nfile: conf.d/app.yaml\n", "url: https://X/x.html\nfile: conf.d/app.yaml\n"),
    ],
)
def test_change_dns_replaces_every_host_name_with_one_that_does_not_exist(before: str, after: str) -> None:
    changed = new_value("config-fault", {"key": "a", "change": "dns"}, data={"a": before})
    assert changed == after.replace("X", "simian-army.invalid")


@pytest.mark.parametrize("value", ["http://10.0.0.1:80", "a: b", "12:30", "", "two words."])
def test_change_dns_refuses_a_value_without_a_host_name(value: str) -> None:
    with pytest.raises(Refused, match="`change: dns` requires a value that contains a URL"):
        new_value("config-fault", {"key": "a", "change": "dns"}, data={"a": value})


def test_binary_values_are_given_as_text_and_secrets_get_what_their_type_allows() -> None:
    assert new_value("config-fault", {"key": "a", "value": "wrong"}, binaryData={"a": "AAEC"}) == "d3Jvbmc="
    for kind, key, params, after in (
        ("dockerconfigjson", ".dockerconfigjson", {}, b"{}"),
        ("ssh-auth", "ssh-privatekey", {"value": "other"}, b"other"),
        ("basic-auth", "password", {}, b""),
    ):
        data = {key: b64encode(b'{"auths": {}}').decode()}
        changed = new_value("secret-fault", {"key": key, **params}, type=f"kubernetes.io/{kind}", data=data)
        assert changed == b64encode(after).decode()


def test_dns_fault_affects_every_pod_of_the_namespace() -> None:
    service = FakePort("service", spec={"type": "ExternalName", "externalName": "db.example"})
    kind, fault, _ = service.prepare("dns-fault")
    assert kind.blast_radius(fault) == Selector("pod", ("shop",))
    assert (fault.undo or {})["to"] == "simian-army.invalid"
