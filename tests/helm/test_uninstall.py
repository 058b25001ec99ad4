"""The ledger and its key outlive the release, until the command in the notes deletes them."""

import pytest

from tests.helm.chart import FULL, of_kind

GENERATED_KEY = {"key": {}}


@pytest.mark.parametrize("kind", ["PersistentVolumeClaim", "Secret"])
def test_helm_and_argo_cd_keep_it_by_default(helm, kind):
    (kept,) = of_kind(helm.template(GENERATED_KEY), kind)
    annotations = kept["metadata"]["annotations"]
    assert annotations["helm.sh/resource-policy"] == "keep"
    assert "Delete=false" in annotations["argocd.argoproj.io/sync-options"].split(",")


def test_notes_delete_both(helm):
    assert f"delete pvc/{FULL}-ledger secret/{FULL}-key" in helm.notes(GENERATED_KEY)


def test_notes_delete_only_the_key_of_a_postgresql_ledger(helm):
    notes = helm.notes({**GENERATED_KEY, "ledger": {"url": "postgresql://simian@db.example.com/simian"}})
    assert f"delete secret/{FULL}-key" in notes
