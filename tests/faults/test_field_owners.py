"""A fault returns each field to its previous managers, so that their next release does not conflict."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.faults.kubernetes.common.field_owners import OUR_MANAGER, Owner, owners_of, restore_owners
from tests.faults.fake_port import FakePort

PATH = ("spec", "replicas")
HELM = ("helm", "Apply", "", "apps/v1")
AUTOSCALER = ("kube-controller-manager", "Update", "scale", "apps/v1")
OURS = (OUR_MANAGER, "Update", "", "apps/v1")
UNREADABLE = {"manager": "odd", "fieldsV1": None}


def entry(owner: Owner, *fields: str) -> dict[str, Any]:
    """The entry in ``managedFields`` of a manager that owns these fields of the spec."""
    manager, operation, subresource, version = owner
    owned = {"f:spec": {f"f:{name}": {} for name in fields}} if fields else {"f:metadata": {"f:labels": {".": {}}}}
    made = {"manager": manager, "operation": operation, "apiVersion": version, "fieldsV1": owned, "time": "t"}
    return {**made, **({"subresource": subresource} if subresource else {})}


def deployment(*entries: dict[str, Any]) -> FakePort:
    return FakePort("deployment", {"managedFields": list(entries)}, spec={"replicas": 4})


OWNERS = st.sampled_from([HELM, AUTOSCALER, ("kubectl", "Update", "", "apps/v1"), (OUR_MANAGER, "Apply", "", "v1")])
FIELDS = st.sets(st.sampled_from(["replicas", "paused", "template"]))


@pytest.mark.slow
@given(st.dictionaries(OWNERS, FIELDS, max_size=4), st.sampled_from([(), ("other",)]))
def test_whoever_owned_the_field_owns_it_again_and_nobody_else(
    managers: dict[Owner, set[str]], our_other_fields: tuple[str, ...]
) -> None:
    owners = owners_of(deployment(*(entry(owner, *fields) for owner, fields in managers.items())).obj, PATH)
    # the API server takes the field from all of them when we write it, and drops entries that are empty then
    left = [entry(owner, *(fields - {"replicas"})) for owner, fields in managers.items() if fields != {"replicas"}]
    port = deployment(*left, UNREADABLE, entry(OURS, "replicas", *our_other_fields))
    assert restore_owners(port, port.target(), PATH, owners) == ""
    assert set(owners_of(port.obj, PATH)) == set(owners)
    entries = port.obj["metadata"]["managedFields"]
    ours = [found for found in entries if (found["manager"], found.get("operation")) == OURS[:2]]
    assert ours == ([entry(OURS, *our_other_fields)] if our_other_fields else [])
    assert UNREADABLE in entries


def test_an_object_is_left_alone_if_the_field_is_not_ours_and_tried_ten_times_if_its_managers_keep_changing() -> None:
    port = deployment(entry(HELM, "replicas"))
    assert restore_owners(port, port.target(), PATH, [HELM]) == ""
    assert port.acts == []
    port = deployment(entry(OURS, "replicas"))
    port.before_patch = [lambda: port.obj["metadata"]["managedFields"].append(entry(HELM, "paused"))] * 10
    assert (
        "could not restore the field managers of spec.replicas: all 10 attempts failed with a conflict"
        in restore_owners(port, port.target(), PATH, [HELM])
    )


def test_a_field_without_an_owner_has_none_during_the_fault_and_afterwards() -> None:
    port = deployment()

    def own_field() -> None:
        port.obj["metadata"]["managedFields"] = [entry(OURS, "replicas")]

    kind, fault, mark = port.prepare("scale-down", {"to": 1})
    for act in (kind.inject, kind.revert):
        port.before_patch = [own_field]
        act(fault, mark)
        assert not port.obj["metadata"].get("managedFields")
