"""``secret-fault`` stores the original value only in a backup Secret, and never loses it."""

import copy
from base64 import b64encode
from dataclasses import replace
from typing import Any

import pytest

from simian_army.core.model.entities import Target
from simian_army.core.model.targets import annotation_key
from simian_army.core.util.errors import Conflict, Forbidden, PlatformError, Unknown
from simian_army.faults.kubernetes.secret_fault import secret_backup
from tests.faults.fake_port import FakePort

VALUE = "canary-7f3a"
ENCODED = b64encode(VALUE.encode()).decode()
BACKUP = "simian-army-kept-run-1-u1"
KEY = {"key": "a"}


@pytest.fixture
def port() -> FakePort:
    return FakePort("secret", type="Opaque", data={"a": ENCODED, "b": "Yg=="})


def test_the_value_is_in_a_backup_until_the_revert(port: FakePort) -> None:
    kind, fault, mark = port.inject("secret-fault", KEY)
    (backup,) = port.nearby["secret"]
    assert (backup["data"], backup["immutable"]) == ({"value": ENCODED}, True)
    assert backup["metadata"]["ownerReferences"][0]["uid"] == "u1"
    assert kind.revert(fault, mark).holds
    assert port.obj["data"]["a"] == ENCODED
    assert port.acts == [("create", BACKUP), ("patch", "u1"), ("patch", "u1"), ("delete", BACKUP)]


def test_the_digest_differs_for_each_secret_and_key(port: FakePort) -> None:
    target = port.target()
    places = [(target, "a"), (target, "b"), (replace(target, id="u2"), "a")]
    assert len({secret_backup.digest(secret, key, VALUE) for secret, key in places}) == 3


@pytest.mark.parametrize("forged", [{}, {"value": "Zm9yZ2Vk"}], ids=["deleted", "forged"])
def test_without_its_backup_the_fault_waits_for_somebody_to_correct_the_value(port: FakePort, forged: Any) -> None:
    kind, fault, mark = port.inject("secret-fault", KEY)
    port.nearby["secret"][0]["data"] = forged
    held = copy.deepcopy(port.obj)
    result = kind.revert(fault, mark)
    assert not result.holds
    assert f"Secret shop/{BACKUP}" in result.detail and "restore data.a manually" in result.detail
    assert port.obj == held
    port.obj["data"]["a"] = "Ynkg"
    assert kind.revert(fault, mark).holds
    assert port.obj["data"]["a"] == "Ynkg"


def test_the_backup_stays_if_somebody_removed_the_mark(port: FakePort) -> None:
    kind, fault, mark = port.inject("secret-fault", KEY)
    port.obj["metadata"].update(labels={}, annotations={})
    result = kind.revert(fault, mark)
    assert (result.holds, f"The original value is in the Secret shop/{BACKUP}" in result.detail) == (False, True)
    assert port.nearby["secret"]


def test_without_a_backup_nothing_is_changed_and_one_that_cannot_be_deleted_is_an_unknown_result(
    port: FakePort,
) -> None:
    kind, fault, mark = port.prepare("secret-fault", KEY)
    port.errors["create"] = Forbidden("no")
    with pytest.raises(Forbidden):
        kind.inject(fault, mark)
    assert port.acts == []
    port.before_patch = [port.touch]
    port.errors["delete"] = PlatformError("away")
    with pytest.raises(Unknown, match="could not be deleted: away"):
        kind.inject(fault, mark)
    assert kind.revert(fault, mark).holds
    assert port.nearby["secret"] == []


def test_no_error_names_a_value(port: FakePort) -> None:
    kind, fault, mark = port.prepare("secret-fault", KEY)
    port.obj["data"]["a"] = b64encode(f"{VALUE}-new".encode()).decode()
    with pytest.raises(Conflict) as conflict:
        kind.inject(fault, mark)
    assert VALUE not in str(conflict.value) and ENCODED[:8] not in str(conflict.value)


@pytest.mark.parametrize("source", ["--all/a", "token/$(reboot)", "token/a\n"])
def test_what_tenants_write_on_a_backup_gets_into_no_printed_command(port: FakePort, source: str) -> None:
    labels = {annotation_key(secret_backup.SOURCE_ANNOTATION): source}
    port.pods = [Target("kubernetes", "secret", "u2", BACKUP, "shop", "", None, labels)]
    (text,) = secret_backup.LeftoverBackups(port, "fleet").find()
    assert "patch secret NAME -n shop" in text
